//! What the core knows of `once`, with which a step in Python or TypeScript commits once in a database.

/// The value that such a step saves before it writes. It tells its undo that the step has to have a row.
pub const MARK: &[u8] = br#""holdfast.once""#;
