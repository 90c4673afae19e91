//! Recognizes decimals, dates, times and UUIDs of any crate by the texts that their types read and refuse.

use std::cell::Cell;

use holdfast_proto::shape::Format;

use super::{
    REQUESTS_MAX, Read,
    offer::Context,
    sample::{Phase, Reason, Requested, SampleNode},
};

/// Each format with a text that has it, and with a similar one that does not.
const SAMPLES: [(Format, &str, &str); 6] = [
    (Format::Decimal, "12.50", "1.2.5"),
    (Format::Date, "2026-03-01", "2026-33-01"),
    (
        Format::LocalDateTime,
        "2026-03-01T09:30:00",
        "2026-33-01T09:30:00",
    ),
    (
        Format::DateTime,
        "2026-03-01T09:30:00Z",
        "2026-33-01T09:30:00Z",
    ),
    (Format::Time, "09:30:00", "09:90:00"),
    (
        Format::Uuid,
        "67e55044-10b1-426f-9247-bb680e5fe0c8",
        "67e5504-410b1-426f-9247-bb680e5fe0cx",
    ),
];

/// Notes the formats of all places that the shape describes.
pub(super) fn find(read: Read<'_>, root: &mut SampleNode) {
    let mut nth = 0;
    while let Some(place) = root.nth(nth) {
        // A type that reads its first sample, which is empty, reads any text.
        let may_have_format =
            matches!(place.requested, Some(Requested::Text | Requested::Anything));
        if may_have_format && place.sample > 0 {
            let formats = formats_of(|text| reads_text(read, root, nth, text));
            if let Some(place) = root.nth(nth) {
                (place.formats, place.offered_text) = (formats, None);
            }
        }
        nth += 1;
    }
}

fn formats_of(mut reads: impl FnMut(&'static str) -> bool) -> Vec<Format> {
    // A type that reads local spellings itself may take a point for a separator of thousands.
    if reads("12,50") {
        return Vec::new();
    }
    let fitting = SAMPLES
        .into_iter()
        .filter(|&(_, right, wrong)| reads(right) && !reads(wrong));
    let formats: Vec<Format> = fitting.map(|(format, ..)| format).collect();
    // Some types for a time of day also take it from a date with a time.
    if formats.contains(&Format::Time) {
        return vec![Format::Time];
    }
    formats
}

fn reads_text(read: Read<'_>, root: &mut SampleNode, nth: usize, text: &'static str) -> bool {
    if let Some(place) = root.nth(nth) {
        place.offered_text = Some(text);
    }
    let requests = Cell::new(0);
    let refusal = read(root, &Context::new(&requests, REQUESTS_MAX, Phase::Testing)).err();
    // A required field that no sample fits is missed only after all others have been read.
    refusal.is_none_or(|refusal| matches!(refusal.reason, Reason::MissingField(_)))
}
