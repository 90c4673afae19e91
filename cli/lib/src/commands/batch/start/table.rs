//! Finds the header and the delimiter of a CSV file, and splits its rows into cells.

use std::cmp::Reverse;

use holdfast_proto::names;

use super::plan::quoted;

const DELIMITERS: [u8; 4] = *b",;\t|";
/// The header has to be among this many lines.
const HEADER_LINES_MAX: usize = 100;

pub(super) struct Table {
    pub header: Record,
    pub delimiter: u8,
    /// Empty rows and repetitions of the header are left out.
    pub records: Vec<Record>,
    /// What was skipped, for the preview.
    pub notes: Vec<String>,
}

pub(super) struct Record {
    /// The line on which the record begins, from 1.
    pub line: usize,
    /// They have no spaces at their ends.
    pub cells: Vec<String>,
}

impl Record {
    pub(super) fn cell(&self, index: usize) -> &str {
        self.cells.get(index).map_or("", String::as_str)
    }
}

/// A line that may be the header.
struct Candidate<'a> {
    line: usize,
    /// The text from this line on.
    text: &'a str,
    delimiter: u8,
    cells: Vec<String>,
}

/// The form in which names of columns are compared: `Order ID`, `order_id` and `orderId` are the same.
pub(super) fn folded(name: &str) -> String {
    let name = names::normalize(name).to_lowercase();
    let letters: String = name.chars().filter(|c| c.is_alphanumeric()).collect();
    if letters.is_empty() { name } else { letters }
}

impl Table {
    /// The header is the line with the id column that names most of these fields.
    pub(super) fn read(text: &str, id_column: &str, fields: &[&str]) -> Result<Self, String> {
        let header = find_header(text, id_column, fields)?;
        let mut notes = Vec::new();
        let above = text[..text.len() - header.text.len()].lines();
        let mut titles = above.filter(|line| declared_delimiter(line).is_none());
        if let Some(title) = titles.find(|line| line.contains(char::is_alphanumeric)) {
            notes.push(format!(
                "The header is in line {}; the lines above it are skipped, such as {}",
                header.line,
                quoted(title)
            ));
        }
        let delimiter = header.delimiter;
        let mut records = split(&header)?.into_iter();
        let header = records.next().ok_or("it has no header")?;
        let (repeats, records): (Vec<Record>, _) =
            records.partition(|record| record.cells == header.cells);
        if let Some(repeat) = repeats.first() {
            let line = repeat.line;
            notes.push(format!("Line {line} repeats the header, and is skipped"));
        }
        Ok(Self {
            header,
            delimiter,
            records,
            notes,
        })
    }
}

/// Reads a line such as `sep=;`, with which a file tells Excel its delimiter.
fn declared_delimiter(line: &str) -> Option<u8> {
    let line = line.trim_matches('"').to_ascii_lowercase();
    let delimiter = line.strip_prefix("sep=")?.bytes().next()?;
    delimiter.is_ascii().then_some(delimiter)
}

fn find_header<'a>(
    text: &'a str,
    id_column: &str,
    fields: &[&str],
) -> Result<Candidate<'a>, String> {
    let id = folded(id_column);
    let fields: Vec<String> = fields.iter().map(|field| folded(field)).collect();
    let rank = |candidate: &Candidate<'_>| {
        let names: Vec<String> = candidate.cells.iter().map(|cell| folded(cell)).collect();
        let known = fields.iter().filter(|field| names.contains(field)).count();
        let line = Reverse(candidate.line);
        (names.contains(&id), known, line, names.len())
    };
    let best = candidates(text).into_iter().max_by_key(rank);
    let best = best.ok_or("it is empty")?;
    if best.cells.iter().any(|cell| folded(cell) == id) {
        return Ok(best);
    }
    let names: Vec<String> = best.cells.iter().map(|cell| quoted(cell)).collect();
    Err(format!(
        "it has no column {} for the ids of the runs: line {} has {}; name the column with --id-column, or add a header",
        quoted(id_column),
        best.line,
        names.join(", ")
    ))
}

/// The first lines, split at each possible delimiter.
fn candidates(text: &str) -> Vec<Candidate<'_>> {
    let declared = text.lines().next().and_then(declared_delimiter);
    let delimiters = declared.map_or(DELIMITERS.to_vec(), |declared| vec![declared]);
    let (mut candidates, mut rest) = (Vec::new(), text);
    for (line, content) in (1..=HEADER_LINES_MAX).zip(text.split_inclusive('\n')) {
        if !content.trim().is_empty() && declared_delimiter(content).is_none() {
            for delimiter in delimiters.iter().copied() {
                let first = reader(rest, delimiter).into_records().flatten().next();
                candidates.push(Candidate {
                    line,
                    text: rest,
                    delimiter,
                    cells: first.as_ref().map_or_default(cells_of),
                });
            }
        }
        rest = &rest[content.len()..];
    }
    candidates
}

fn reader(text: &str, delimiter: u8) -> csv::Reader<&[u8]> {
    csv::ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes())
}

fn cells_of(record: &csv::StringRecord) -> Vec<String> {
    // Files that were joined have a byte order mark in the middle.
    let is_blank = |c: char| c.is_whitespace() || matches!(c, '\u{200b}' | '\u{feff}');
    let cells = record.iter().map(|cell| cell.trim_matches(is_blank));
    cells.map(|cell| without_formula(cell).to_owned()).collect()
}

/// Exports write `="007"`, so that a spreadsheet keeps the zeros.
fn without_formula(cell: &str) -> &str {
    let text = cell.strip_prefix("=\"");
    let text = text.and_then(|rest| rest.strip_suffix('"'));
    text.filter(|text| !text.contains('"')).unwrap_or(cell)
}

/// The header, and all records below it that are not empty.
fn split(header: &Candidate<'_>) -> Result<Vec<Record>, String> {
    let text = with_strict_quotes(header)?;
    let (mut records, mut line, mut counted) = (Vec::new(), header.line, 0);
    for record in reader(&text, header.delimiter).into_records() {
        let record = record.map_err(|cause| cause.to_string())?;
        // The position of a record is before the empty lines that the reader has skipped.
        let position = record.position().map_or(0, csv::Position::byte);
        let position = usize::try_from(position).unwrap_or(counted);
        let start = text.len() - text[position..].trim_start_matches('\n').len();
        line += text[counted..start].matches('\n').count();
        counted = start;
        let cells = cells_of(&record);
        if cells.iter().any(|cell| !cell.is_empty()) {
            records.push(Record { line, cells });
        }
    }
    Ok(records)
}

/// Refuses quotes that do not enclose a whole cell, and removes the spaces before those that do. The reader accepts any
/// text: after a quote that is not closed, it would take all further rows for a part of one cell.
fn with_strict_quotes(header: &Candidate<'_>) -> Result<String, String> {
    let delimiter = char::from(header.delimiter);
    let is_end = |c: char| c == delimiter || c == '\n';
    let is_space = |c: char| (c.is_whitespace() || c == '\u{feff}') && !is_end(c);
    let (mut strict, mut rest) = (String::with_capacity(header.text.len()), header.text);
    while !rest.is_empty() {
        let cell = rest.trim_start_matches(is_space);
        let mut quoted_bytes = 0;
        if cell.starts_with('"') {
            let closed = quoted_length(cell).filter(|length| {
                let after = cell[*length..].trim_start_matches(is_space);
                after.is_empty() || after.starts_with(is_end)
            });
            quoted_bytes = closed.ok_or_else(|| {
                format!(
                    "line {}: the quote at the start of {} is not closed at the end of its cell; remove it, or put the cell in quotes and double those within it",
                    header.line + strict.matches('\n').count(),
                    quoted(cell.split(is_end).next().unwrap_or_default())
                )
            })?;
        }
        let end = cell[quoted_bytes..].find(is_end);
        let end = end.map_or(cell.len(), |end| quoted_bytes + end + 1);
        strict.push_str(&cell[..end]);
        rest = &cell[end..];
    }
    Ok(strict)
}

/// The length of the quoted text at the start of a cell, including its quotes.
fn quoted_length(cell: &str) -> Option<usize> {
    let mut length = 1;
    loop {
        length += cell[length..].find('"')? + 1;
        if !cell[length..].starts_with('"') {
            return Some(length);
        }
        length += 1;
    }
}
