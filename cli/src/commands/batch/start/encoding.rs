//! Turns the bytes of a file into text, or says how to save the file.

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use super::plan::quoted;

const SAVE_AS_CSV: &str = "save the sheet as \"CSV UTF-8\"";

/// The first bytes of files that are given by mistake, and what to do with them.
const OTHER_FORMATS: [(&[u8], &str, &str); 6] = [
    (
        b"PK\x03\x04",
        "a workbook (.xlsx, .ods) or a ZIP archive",
        SAVE_AS_CSV,
    ),
    (b"\xd0\xcf\x11\xe0", "an Excel workbook", SAVE_AS_CSV),
    (b"%PDF-", "a PDF document", SAVE_AS_CSV),
    (b"\x1f\x8b", "compressed with gzip", "unpack it first"),
    (b"\xff\xfe\0\0", "UTF-32", "save it as UTF-8"),
    (b"\0\0\xfe\xff", "UTF-32", "save it as UTF-8"),
];

/// Parses the name of an encoding, such as `windows-1252`.
pub(super) fn by_name(name: &str) -> Result<&'static Encoding, String> {
    let encoding = Encoding::for_label_no_replacement(name.as_bytes());
    encoding.ok_or_else(|| {
        "expected a name such as windows-1252, windows-1250, macintosh or shift_jis".to_owned()
    })
}

/// Returns the text of a file, in which all lines end with `\n`. `named` counts only if the file does not show its
/// encoding itself.
pub(super) fn decode(bytes: &[u8], named: Option<&'static Encoding>) -> Result<String, String> {
    let mut formats = OTHER_FORMATS.iter();
    if let Some((_, format, fix)) = formats.find(|(start, ..)| bytes.starts_with(start)) {
        return Err(format!("it is {format}; {fix}"));
    }
    let (encoding, bytes) = match Encoding::for_bom(bytes) {
        Some((encoding, mark_bytes)) => (encoding, &bytes[mark_bytes..]),
        None => (evident(bytes).or(named).unwrap_or(UTF_8), bytes),
    };
    let Some(text) = encoding.decode_without_bom_handling_and_without_replacement(bytes) else {
        return Err(explain_invalid(bytes, encoding));
    };
    // Some programs of Windows end a file with Ctrl-Z.
    let text = with_line_feeds(text.trim_end_matches('\u{1a}'));
    match text.split('\n').position(|line| line.contains('\0')) {
        None => Ok(text),
        Some(index) => Err(format!(
            "line {} has a zero byte, so this is not a text; {SAVE_AS_CSV}",
            index + 1
        )),
    }
}

/// The encoding that a file without a byte order mark evidently has.
fn evident(bytes: &[u8]) -> Option<&'static Encoding> {
    match bytes {
        // In UTF-16, one of the two bytes of an ASCII character is zero.
        [1..=0xff, 0, ..] => Some(UTF_16LE),
        [0, 1..=0xff, ..] => Some(UTF_16BE),
        _ if !bytes.is_ascii() && std::str::from_utf8(bytes).is_ok() => Some(UTF_8),
        _ => None,
    }
}

fn with_line_feeds(text: &str) -> String {
    // A program that writes CRLF to a text stream of Windows gets two carriage returns.
    let text = text.replace("\r\r\n", "\n").replace("\r\n", "\n");
    text.replace('\r', "\n")
}

/// All bytes are valid in Windows-1252 and in its relatives, so only a person can tell which of them a file has.
fn explain_invalid(bytes: &[u8], encoding: &'static Encoding) -> String {
    if encoding != UTF_8 {
        let name = encoding.name();
        return format!("it is not valid {name}; {SAVE_AS_CSV}");
    }
    let (before, rest) = bytes.split_at(Encoding::utf8_valid_up_to(bytes));
    let before = with_line_feeds(&String::from_utf8_lossy(before));
    let line = before.split('\n').count();
    let is_boundary = |c: char| "\r\n,;\t\"".contains(c);
    let (after, _) = WINDOWS_1252.decode_without_bom_handling(rest);
    let start = before.rsplit(is_boundary).next().unwrap_or_default();
    let end = after.split(is_boundary).next().unwrap_or_default();
    let value = quoted(&format!("{start}{end}"));
    if !before.is_ascii() {
        return format!(
            "line {line} is not UTF-8 at {value}, although the lines before it are; save all of the file as UTF-8"
        );
    }
    format!(
        "line {line} is not UTF-8; if {value} is right, add --encoding windows-1252; otherwise name another encoding, or {SAVE_AS_CSV}"
    )
}
