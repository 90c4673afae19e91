//! Parses a trace of `strace`: what a process did to the files in one folder.
//!
//! The trace has to be made with `strace -f -ttt -T -y -xx`. The result has the calls in order.
//! Calls are ordered by their end. A sync also has its beginning, because it surely covers only
//! what was done before it began. A call that this parser does not know is an error: an image
//! without its effect would be wrong.

use std::collections::HashMap;

/// Something that was done to a file or folder. Paths are relative to the traced folder, whose own
/// path is empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Call {
    Open {
        path: String,
        fd: i64,
        flags: OpenFlags,
    },
    Write {
        fd: i64,
        /// `None`: at the position of the descriptor.
        offset: Option<u64>,
        bytes: Vec<u8>,
    },
    /// Sets the length of a file.
    Truncate {
        fd: i64,
        len: u64,
    },
    /// Reserves space. If there is a `len`, the file is at least this long afterwards.
    Allocate {
        fd: i64,
        len: Option<u64>,
    },
    Rename {
        from: String,
        to: String,
    },
    Link {
        from: String,
        to: String,
    },
    Unlink {
        path: String,
    },
    Mkdir {
        path: String,
    },
    Rmdir {
        path: String,
    },
    Sync {
        fd: i64,
        /// How many calls had ended when the sync began.
        began: usize,
    },
    /// The process started again: its files remain, its descriptors do not.
    Restart,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OpenFlags {
    pub creates: bool,
    pub truncates: bool,
    pub appends: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Event {
    /// When the call had ended, in seconds of the wall clock.
    pub at: f64,
    pub call: Call,
}

#[derive(Debug, thiserror::Error)]
#[error("cannot parse line {line} of the trace ({why}): {text}")]
pub struct BadTrace {
    /// Lines are numbered from 1.
    pub line: usize,
    pub why: String,
    /// The beginning of the line.
    pub text: String,
}

/// A call as text, complete or interrupted by other threads.
struct CallText {
    began_at: f64,
    text: String,
    /// How many calls had ended when this one began.
    ended_before: usize,
}

/// Parses the traces of one process, which may have been restarted several times.
#[derive(Debug)]
pub struct Reader {
    folder: String,
    events: Vec<Event>,
}

impl Reader {
    /// Calls outside `folder`, an absolute path, are left out.
    pub fn new(folder: &str) -> Self {
        Self {
            folder: folder.trim_end_matches('/').to_owned(),
            events: Vec::new(),
        }
    }

    /// Adds the trace of the process from one start to its end.
    pub fn read(&mut self, text: &str) -> Result<(), BadTrace> {
        let at = self.events.last().map_or(0.0, |event| event.at);
        self.events.push(Event {
            at,
            call: Call::Restart,
        });
        let mut interrupted: HashMap<&str, CallText> = HashMap::new();
        for (number, line) in (1..).zip(text.lines()) {
            let parsed = self.read_line(line, &mut interrupted);
            parsed.map_err(|why| BadTrace {
                line: number,
                why,
                text: line.chars().take(160).collect(),
            })?;
        }
        Ok(())
    }

    /// Parses `PID TIME CALL`. If a call is interrupted, its end is on a later line with the same
    /// process id.
    fn read_line<'t>(
        &mut self,
        line: &'t str,
        interrupted: &mut HashMap<&'t str, CallText>,
    ) -> Result<(), String> {
        let (pid, rest) = line.split_once(' ').ok_or("no process id")?;
        let (at, rest) = rest.trim_start().split_once(' ').ok_or("no time")?;
        let began_at: f64 = at.parse().map_err(|_| "no time")?;
        if rest.starts_with("+++") || rest.starts_with("---") {
            return Ok(()); // the end of a process, or a signal
        }
        let begun = |text: &str| CallText {
            began_at,
            text: text.to_owned(),
            ended_before: self.events.len(),
        };
        let call = if let Some(beginning) = rest.strip_suffix(" <unfinished ...>") {
            interrupted.insert(pid, begun(beginning));
            return Ok(());
        } else if let Some(resumed) = rest.strip_prefix("<... ") {
            let end = resumed.split_once(" resumed>");
            let (_, end) = end.ok_or("a resumed call without its end")?;
            let call = interrupted.remove(pid);
            let mut call = call.ok_or("a call was resumed that had not begun")?;
            call.text.push_str(end);
            call
        } else {
            begun(rest)
        };
        if let Some(parsed) = self.parse(&call)? {
            self.events.push(Event {
                at: call.began_at + duration(&call.text)?,
                call: parsed,
            });
        }
        Ok(())
    }

    pub fn events(self) -> Vec<Event> {
        self.events
    }

    /// Returns `None` if the call failed or concerns another folder.
    fn parse(&self, call: &CallText) -> Result<Option<Call>, String> {
        let (name, rest) = call.text.split_once('(').ok_or("no call")?;
        let (text, result) = rest.rsplit_once(") = ").ok_or("no result")?;
        let result = result.split([' ', '<']).next().unwrap_or_default();
        if result == "?" {
            // The process ended during this call. Done or not, it was the last one and was never
            // synced.
            return Ok(None);
        }
        let result: i64 = result.parse().map_err(|_| "no result")?;
        if result < 0 {
            return Ok(None);
        }
        let args = Arguments::parse(text)?;
        match name {
            "openat" => self.parse_open(&args, result),
            "rename" | "renameat" | "renameat2" | "link" | "linkat" => {
                self.parse_rename(name, &args)
            }
            "unlink" | "unlinkat" | "mkdir" | "mkdirat" | "rmdir" => self.parse_path(name, &args),
            "write" | "pwrite64" | "writev" | "pwritev" => {
                self.parse_write(name, text, &args, result)
            }
            "fsync" | "fdatasync" => Ok(self.descriptor(&args)?.map(|fd| Call::Sync {
                fd,
                began: call.ended_before,
            })),
            "ftruncate" | "fallocate" => self.parse_length(name, &args),
            // `sync_file_range` starts to write data out, but it guarantees nothing.
            "sync_file_range" | "close" => Ok(None),
            other => Err(format!("unknown call {other}")),
        }
    }

    fn parse_open(&self, args: &Arguments, fd: i64) -> Result<Option<Call>, String> {
        let flags = args.text(2)?;
        let flags = OpenFlags {
            creates: flags.contains("O_CREAT"),
            truncates: flags.contains("O_TRUNC"),
            appends: flags.contains("O_APPEND"),
        };
        let path = self.relative(&args.bytes(1)?);
        Ok(path.map(|path| Call::Open { path, fd, flags }))
    }

    fn parse_rename(&self, name: &str, args: &Arguments) -> Result<Option<Call>, String> {
        let (from, to) = if name.contains("at") { (1, 3) } else { (0, 1) };
        let from = self.relative(&args.bytes(from)?);
        let to = self.relative(&args.bytes(to)?);
        match (from, to) {
            (Some(from), Some(to)) if name.starts_with("link") => Ok(Some(Call::Link { from, to })),
            (Some(from), Some(to)) => Ok(Some(Call::Rename { from, to })),
            (None, None) => Ok(None),
            _ => Err("a file was moved into or out of the folder".into()),
        }
    }

    fn parse_path(&self, name: &str, args: &Arguments) -> Result<Option<Call>, String> {
        let path = args.bytes(usize::from(name.ends_with("at")))?;
        let Some(path) = self.relative(&path) else {
            return Ok(None);
        };
        let is_folder = name == "rmdir" || args.last().contains("AT_REMOVEDIR");
        Ok(Some(match name {
            "mkdir" | "mkdirat" => Call::Mkdir { path },
            _ if is_folder => Call::Rmdir { path },
            _ => Call::Unlink { path },
        }))
    }

    fn parse_write(
        &self,
        name: &str,
        text: &str,
        args: &Arguments,
        written: i64,
    ) -> Result<Option<Call>, String> {
        let Some(fd) = self.descriptor(args)? else {
            return Ok(None);
        };
        let mut bytes = if name.ends_with('v') {
            vectored_bytes(text)?
        } else {
            args.bytes(1)?
        };
        let written = usize::try_from(written).map_err(|_| "the result is too large")?;
        if bytes.len() < written {
            return Err("the bytes are truncated; use a larger -s".into());
        }
        bytes.truncate(written);
        let offset = match name {
            "pwrite64" => Some(args.number(3)?),
            "pwritev" => Some(args.last().parse().map_err(|_| "not a number")?),
            _ => None,
        };
        Ok(Some(Call::Write { fd, offset, bytes }))
    }

    fn parse_length(&self, name: &str, args: &Arguments) -> Result<Option<Call>, String> {
        let Some(fd) = self.descriptor(args)? else {
            return Ok(None);
        };
        if name == "ftruncate" {
            let len = args.number(1)?;
            return Ok(Some(Call::Truncate { fd, len }));
        }
        let flags = args.text(1)?;
        if flags.contains("PUNCH") || flags.contains("ZERO") || flags.contains("COLLAPSE") {
            return Err("fallocate changes the content of a file".into());
        }
        let len = args.number(2)? + args.number(3)?;
        let len = (!flags.contains("KEEP_SIZE")).then_some(len);
        Ok(Some(Call::Allocate { fd, len }))
    }

    /// The descriptor in the first argument, if its file is in the folder.
    fn descriptor(&self, args: &Arguments) -> Result<Option<i64>, String> {
        let (fd, path) = descriptor_with_path(args.text(0)?)?;
        Ok(self.relative(&path).map(|_| fd))
    }

    /// The path relative to the folder, if it is in the folder.
    fn relative(&self, path: &[u8]) -> Option<String> {
        let path = std::str::from_utf8(path).ok()?;
        let path = path.strip_suffix(" (deleted)").unwrap_or(path);
        let path = path.strip_prefix(&self.folder)?;
        if path.is_empty() {
            return Some(String::new());
        }
        path.strip_prefix('/')
            .map(|path| path.trim_end_matches('/').to_owned())
    }
}

/// How long a call took, in seconds: `<0.000010>` at its end.
fn duration(text: &str) -> Result<f64, String> {
    const MISSING: &str = "no duration; trace with -T";
    let (_, duration) = text.rsplit_once('<').ok_or(MISSING)?;
    let duration = duration.strip_suffix('>').ok_or(MISSING)?;
    duration.parse().map_err(|_| MISSING.into())
}

/// The arguments of a call, as text.
struct Arguments(Vec<String>);

impl Arguments {
    /// Splits at commas outside quotes. All strings are in hexadecimal, so they contain no quotes.
    fn parse(text: &str) -> Result<Self, String> {
        let (mut args, mut arg, mut is_quoted) = (Vec::new(), String::new(), false);
        for c in text.chars() {
            match c {
                '"' => is_quoted = !is_quoted,
                ',' if !is_quoted => {
                    args.push(std::mem::take(&mut arg).trim().to_owned());
                    continue;
                }
                _ => {}
            }
            arg.push(c);
        }
        if is_quoted {
            return Err("a string without its end".into());
        }
        args.push(arg.trim().to_owned());
        Ok(Self(args))
    }

    fn text(&self, number: usize) -> Result<&str, String> {
        let arg = self.0.get(number).map(String::as_str);
        arg.ok_or_else(|| "an argument is missing".to_owned())
    }

    fn last(&self) -> &str {
        self.0.last().map_or("", String::as_str)
    }

    fn bytes(&self, number: usize) -> Result<Vec<u8>, String> {
        quoted_bytes(self.text(number)?)
    }

    fn number(&self, number: usize) -> Result<u64, String> {
        let text = self.text(number)?;
        text.parse().map_err(|_| "not a number".to_owned())
    }
}

/// The bytes of `[{iov_base="\x61", iov_len=1}, …]`.
fn vectored_bytes(text: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    for part in text.split("iov_base=").skip(1) {
        let (quoted, _) = part
            .split_once(", iov_len")
            .ok_or("a buffer without its length")?;
        bytes.extend(quoted_bytes(quoted)?);
    }
    Ok(bytes)
}

/// The bytes of `"\x61\x62"`.
fn quoted_bytes(text: &str) -> Result<Vec<u8>, String> {
    let hex = text
        .strip_prefix('"')
        .and_then(|text| text.strip_suffix('"'))
        .ok_or("not a string, or a truncated one; use a larger -s")?;
    hex_bytes(hex)
}

/// Number and path of a descriptor: `7<\x2f\x74>`.
fn descriptor_with_path(text: &str) -> Result<(i64, Vec<u8>), String> {
    let (fd, path) = text
        .split_once('<')
        .ok_or("a descriptor without its path")?;
    let fd = fd.parse().map_err(|_| "not a descriptor")?;
    let path = path.strip_suffix('>').ok_or("a path without its end")?;
    // `strace` marks a deleted file with plain letters after its path.
    let (path, is_deleted) = match path.split_once("(deleted)") {
        Some((path, _)) => (path.trim_end_matches(['>', ' ']), true),
        None => (path, false),
    };
    let mut path = hex_bytes(path)?;
    if is_deleted {
        path.extend_from_slice(b" (deleted)");
    }
    Ok((fd, path))
}

fn hex_bytes(text: &str) -> Result<Vec<u8>, String> {
    const NOT_HEX: &str = "bytes that are not in hexadecimal";
    let text = text.as_bytes();
    if !text.len().is_multiple_of(4) {
        return Err(NOT_HEX.into());
    }
    let digit = |digit: u8| char::from(digit).to_digit(16).ok_or(NOT_HEX);
    let byte = |escape: &[u8; 4]| -> Result<u8, String> {
        if &escape[..2] != b"\\x" {
            return Err(NOT_HEX.into());
        }
        let value = digit(escape[2])? * 16 + digit(escape[3])?;
        u8::try_from(value).map_err(|_| NOT_HEX.into())
    };
    text.as_chunks().0.iter().map(byte).collect()
}
