//! Turns the bytes of a file into text, or says how to save the file.

use encoding_rs::{DecoderResult, Encoding, UTF_8};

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

/// Returns the text of a file, in which all lines end with `\n`. A byte order mark overrules `named`.
pub(super) fn decode(bytes: &[u8], named: Option<&'static Encoding>) -> Result<String, String> {
    let mut formats = OTHER_FORMATS.iter();
    if let Some((_, format, fix)) = formats.find(|(start, ..)| bytes.starts_with(start)) {
        return Err(format!("it is {format}; {fix}"));
    }
    let mut decoder = named.unwrap_or(UTF_8).new_decoder();
    let bytes_max = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(bytes_max.ok_or("it is too large")?);
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    if result != DecoderResult::InputEmpty {
        return Err(explain_invalid(&text, decoder.encoding()));
    }
    // Some programs of Windows end a file with Ctrl-Z.
    let text = with_line_feeds(text.trim_end_matches('\u{1a}'));
    match text.split('\n').position(|line| line.contains('\0')) {
        None => Ok(text),
        Some(index) => Err(format!(
            "line {} has a zero byte; if the file is UTF-16, add --encoding utf-16le or --encoding utf-16be; otherwise {SAVE_AS_CSV}",
            index + 1
        )),
    }
}

fn with_line_feeds(text: &str) -> String {
    // A program that writes CRLF to a text stream of Windows gets two carriage returns.
    let text = text.replace("\r\r\n", "\n").replace("\r\n", "\n");
    text.replace('\r', "\n")
}

/// Names the place behind `valid`, the part of the file that could be decoded.
fn explain_invalid(valid: &str, encoding: &'static Encoding) -> String {
    let valid = with_line_feeds(valid);
    let line = valid.split('\n').count();
    let place = match valid.rsplit(['\n', ',', ';', '\t', '"']).next() {
        None | Some("") => "at the start of a value".to_owned(),
        Some(start) => format!("after {}", quoted(start)),
    };
    format!(
        "line {line} is not valid {} {place}; if the whole file has another encoding, name it as in --encoding windows-1252; otherwise {SAVE_AS_CSV}",
        encoding.name()
    )
}
