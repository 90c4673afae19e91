//! `part!`: declares a part of a run, whose fields all code can read, and only its own file can change.

/// `Deref` shows the fields, and there is no `DerefMut`.
macro_rules! part {
    ($part:ident($fields:ident)) => {
        #[derive(Debug, Clone, Default, PartialEq, Eq)]
        pub struct $part($fields);

        impl std::ops::Deref for $part {
            type Target = $fields;

            #[inline]
            fn deref(&self) -> &$fields {
                &self.0
            }
        }

        impl $crate::values::run::RunPart for $part {
            #[inline]
            fn from_stored(fields: $fields) -> Self {
                Self(fields)
            }
        }
    };
}
pub(super) use part;

/// The ways around the methods of a part, which are for `codec` and for tests.
pub trait RunPart: std::ops::Deref<Target: Clone> + Sized {
    /// Takes the fields as they are, without a check.
    fn from_stored(fields: Self::Target) -> Self;

    /// Lets tests give a run a state that would take long to reach, or that no command writes.
    fn forge(&mut self, change: impl FnOnce(&mut Self::Target)) {
        let mut fields = (**self).clone();
        change(&mut fields);
        *self = Self::from_stored(fields);
    }
}
