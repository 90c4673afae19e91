//! The input of a run that has collected items.
//!
//! Plain items form a JSON array. Nodes cannot join what a codec has encoded, so a list with such an item has a header,
//! and then each item after its size. Clients and workers decode the items, and join them again. Both forms are stored.

/// It begins with a zero byte, like everything else that needs a codec.
const HEADER: &[u8] = b"\0holdfast list\0";

/// Whether a codec has encoded this item. No JSON begins with a zero byte.
pub fn is_encoded(item: &[u8]) -> bool {
    item.first() == Some(&0)
}

pub fn join<T: AsRef<[u8]>>(items: &[T]) -> Vec<u8> {
    let items: Vec<&[u8]> = items.iter().map(AsRef::as_ref).collect();
    if !items.iter().copied().any(is_encoded) {
        return [b"[", &items.join(&b',')[..], b"]"].concat();
    }
    let mut list = HEADER.to_vec();
    for item in items {
        let size = u32::try_from(item.len()).expect("an item is a payload of limited size");
        list.extend(size.to_be_bytes());
        list.extend(item);
    }
    list
}

/// The items of a list that needs a codec. `None` for any other payload.
pub fn split(payload: &[u8]) -> Option<Vec<&[u8]>> {
    let mut rest = payload.strip_prefix(HEADER)?;
    let mut items = Vec::new();
    while !rest.is_empty() {
        let (size, after_size) = rest.split_first_chunk()?;
        let (item, after_item) = after_size.split_at_checked(u32::from_be_bytes(*size) as usize)?;
        items.push(item);
        rest = after_item;
    }
    Some(items)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_items_form_a_json_array_with_their_bytes() {
        assert_eq!(join(&["1.50", r#"{"a": 2}"#]), br#"[1.50,{"a": 2}]"#);
        assert_eq!(split(b"[1]"), None);
    }

    #[test]
    fn a_list_with_an_encoded_item_keeps_its_stored_form_and_splits_again() {
        let items: [&[u8]; 2] = [b"7", b"\0,]"];
        let list = join(&items);
        assert_eq!(list, b"\0holdfast list\0\0\0\0\x017\0\0\0\x03\0,]");
        assert_eq!(split(&list).unwrap(), items);
        assert_eq!(split(&list[..list.len() - 1]), None);
    }
}
