//! `IntoId`: the values that can be the ID of a request or a signal.

/// A string, a UUID or an integer, whose text is an ID. So `17` and `"17"` are the same ID.
///
/// The compiler infers `Kind`. It only keeps the implementations for strings and for integers apart.
pub trait IntoId<Kind> {
    /// Returns the text.
    fn into_id(self) -> String;
}

impl<T: Into<String>> IntoId<String> for T {
    fn into_id(self) -> String {
        self.into()
    }
}

macro_rules! integer_ids {
    ($($integer:ty),*) => {$(
        impl IntoId<i128> for $integer {
            fn into_id(self) -> String {
                self.to_string()
            }
        }
    )*};
}

integer_ids!(
    u8, u16, u32, u64, u128, usize, i8, i16, i32, i64, i128, isize
);
