//! Expressions whose types the compiler infers from the traits that the release implements.
//!
//! One more implementation can make such an expression ambiguous, so that programs do not compile any more.

use holdfast::{Client, Runs};

/// `as_ref` returns a `&str`, because no other reference becomes an `Attribute`.
pub fn runs_of(client: &Client, customer: String) -> Runs {
    client.runs().attribute("customer", customer.as_ref())
}
