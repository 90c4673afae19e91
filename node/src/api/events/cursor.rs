//! The ID of an event: the position of its reader in each partition.

use std::collections::BTreeMap;

use crate::events::EventPosition;

/// The position of a reader in each partition.
pub(super) type Cursor = BTreeMap<u32, EventPosition>;

/// Formats a cursor as `GROUP:INDEX.NUMBER,…`. As in the positions of responses, the number 0
/// stands for the whole entry.
pub(super) fn cursor_text(cursor: &Cursor) -> String {
    let texts = cursor.iter().map(|(group, position)| {
        let number = match position.number {
            u32::MAX => 0,
            number => number,
        };
        format!("{group}:{}.{number}", position.index)
    });
    texts.collect::<Vec<_>>().join(",")
}

/// Parses the ID of an event, or a position of a response.
pub fn parse_cursor(text: &str) -> Option<Cursor> {
    let positions = text.split(',').map(|part| {
        let (group, rest) = part.trim().split_once(':')?;
        let (index, number) = rest.split_once('.')?;
        let position = EventPosition {
            index: index.parse().ok()?,
            number: match number.parse().ok()? {
                0 => u32::MAX,
                number => number,
            },
        };
        Some((group.parse().ok()?, position))
    });
    positions.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_id_is_parsed_as_it_was_formatted_and_so_is_a_position_of_a_response() {
        let cursor = parse_cursor("1:532.3, 2:88.0").unwrap();
        assert_eq!(cursor[&2], EventPosition::after_entry(88));
        assert_eq!(cursor_text(&cursor), "1:532.3,2:88.0");
        for invalid in ["", "532", "1:532", "one:1.0"] {
            assert_eq!(parse_cursor(invalid), None, "{invalid}");
        }
    }
}
