//! Typed names of workflows, steps, signals, requests, streams and views, as constants that programs share.

use std::marker::PhantomData;

use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;

use crate::{Entity, Handler, debug::show_fields};

/// Types that can be recorded as JSON. Inputs, outputs, signals and views need this trait, which all types with
/// `Serialize` and `Deserialize` implement.
pub trait Data: Serialize + DeserializeOwned + Send + 'static {}
impl<T: Serialize + DeserializeOwned + Send + 'static> Data for T {}

/// The name of a workflow, with the types of its input and output.
///
/// ```
/// use holdfast::Workflow;
/// /// Takes an order number, and returns a parcel number.
/// pub const ORDER: Workflow<u64, String> = Workflow::new("order");
/// assert_eq!((ORDER.version(2).name(), ORDER.version(2).number()), ("order", 2));
/// ```
pub struct Workflow<I, O> {
    name: &'static str,
    version: u32,
    types: PhantomData<fn(I) -> O>,
}

/// The name of a step, with the types of its input and output.
///
/// ```
/// use holdfast::{Step, Undo};
/// pub const CHARGE: Step<u64, String> = Step::new("charge-payment");
/// pub const REFUND: Step<Undo<u64, String>, ()> = Step::new("refund-payment");
/// ```
pub struct Step<I, O> {
    name: &'static str,
    types: PhantomData<fn(I) -> O>,
}

/// The name of a signal, with the type of its payload.
///
/// ```
/// use holdfast::Signal;
/// pub const APPROVED: Signal<bool> = Signal::new("approved");
/// ```
pub struct Signal<T> {
    name: &'static str,
    types: PhantomData<fn() -> T>,
}

/// The name of a request, with the types of its input and its reply. Callers send it with
/// [`Run::request`](crate::Run::request), and the workflow function gets it from [`Cx::receive`](crate::Cx::receive).
///
/// ```
/// use holdfast::Request;
/// /// Takes a product, and returns the number of items in the cart.
/// pub const ADD: Request<String, usize> = Request::new("add");
/// ```
pub struct Request<I, O> {
    name: &'static str,
    types: PhantomData<fn(I) -> O>,
}

/// The name of a stream, with the type of its pieces. Steps add pieces with [`StepCx::emit`](crate::StepCx::emit), and
/// clients follow them with [`Run::read`](crate::Run::read).
///
/// ```
/// use holdfast::Stream;
/// pub const TOKENS: Stream<String> = Stream::new("tokens");
/// ```
pub struct Stream<T> {
    name: &'static str,
    types: PhantomData<fn() -> T>,
}

/// The name of a view: a value that a run publishes with [`Cx::publish`](crate::Cx::publish), and that clients read
/// with [`Run::view`](crate::Run::view).
///
/// ```
/// use holdfast::View;
/// pub const STAGE: View<String> = View::new("stage");
/// ```
pub struct View<T> {
    name: &'static str,
    types: PhantomData<fn() -> T>,
}

/// Which names nodes accept. This must not become stricter: a program has to compile with later releases.
pub(crate) const NAME_RULE: &str =
    "a name has 1 to 120 characters: letters without accents, digits and . _ - : @ /";

pub(crate) const fn is_valid_name(name: &str) -> bool {
    let mut rest = name.as_bytes();
    while let [first, others @ ..] = rest {
        if !(first.is_ascii_alphanumeric()
            || matches!(first, b'.' | b'_' | b'-' | b':' | b'@' | b'/'))
        {
            return false;
        }
        rest = others;
    }
    !name.is_empty() && name.len() <= 120
}

impl<I, O> Workflow<I, O> {
    /// Version 1 of the workflow with this name.
    ///
    /// # Panics
    /// No node accepts the name. For a constant, the compiler reports this.
    #[track_caller]
    pub const fn new(name: &'static str) -> Self {
        assert!(is_valid_name(name), "{}", NAME_RULE);
        Self {
            name,
            version: 1,
            types: PhantomData,
        }
    }

    /// Another version of the workflow, to register its code with [`Worker::workflow`](crate::Worker::workflow).
    ///
    /// A start ignores the version: new runs take the current one, which `holdfast deploy set` changes.
    #[must_use]
    pub const fn version(self, version: u32) -> Self {
        Self {
            name: self.name,
            version,
            types: PhantomData,
        }
    }

    /// The name of the workflow.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// The number of the version.
    pub const fn number(&self) -> u32 {
        self.version
    }
}

macro_rules! named {
    ($($t:ident<$($g:ident),*>),*) => { $(
        impl<$($g),*> $t<$($g),*> {
            /// Creates the constant.
            ///
            /// # Panics
            /// No node accepts the name. For a constant, the compiler reports this.
            #[track_caller]
            pub const fn new(name: &'static str) -> Self {
                assert!(is_valid_name(name), "{}", NAME_RULE);
                Self { name, types: PhantomData }
            }
            /// The name itself.
            pub const fn name(&self) -> &'static str {
                self.name
            }
        }
    )* };
}
// A derived `Copy` would require that the types of inputs and outputs are `Copy` as well.
macro_rules! copy {
    ($($t:ident<$($g:ident),*>),*) => { $(
        impl<$($g),*> Copy for $t<$($g),*> {}
        impl<$($g),*> Clone for $t<$($g),*> {
            fn clone(&self) -> Self {
                *self
            }
        }
    )* };
}
named!(Step<I, O>, Signal<T>, Request<I, O>, Stream<T>);

impl<T> View<T> {
    /// Creates the constant. If nodes do not accept the name, runs leave out the view, and have a warning.
    pub const fn new(name: &'static str) -> Self {
        Self {
            name,
            types: PhantomData,
        }
    }

    /// The name itself.
    pub const fn name(&self) -> &'static str {
        self.name
    }
}

copy!(Entity<S>, Handler<S, I, O>, Workflow<I, O>, Step<I, O>, Signal<T>, Request<I, O>, Stream<T>, View<T>);
show_fields!(Workflow<I, O>, |workflow| name: workflow.name, version: workflow.version);
show_fields!(Step<I, O>, |step| name: step.name);
show_fields!(Signal<T>, |signal| name: signal.name);
show_fields!(Request<I, O>, |request| name: request.name);
show_fields!(Stream<T>, |stream| name: stream.name);
show_fields!(View<T>, |view| name: view.name);

/// The input of an undo step, which reverses another step. See [`Call::undo`](crate::Call::undo).
///
/// ```
/// # use holdfast::{StepCx, StepResult, Undo};
/// # struct Shop;
/// # impl Shop { async fn refund(&self, _key: &str) -> std::io::Result<()> { Ok(()) } }
/// async fn refund(cx: StepCx, undo: Undo<u64, String>) -> StepResult<()> {
///     // The key finds the payment even if the answer of the payment provider was lost.
///     Ok(cx.app::<Shop>().refund(&undo.key).await?)
/// }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(deserialize = "I: Deserialize<'de>, O: DeserializeOwned"))]
pub struct Undo<I, O> {
    /// The input of the step to undo.
    pub input: I,
    /// The output of that step. `None` if the step did not complete, or if its output is not of this type: use `key`
    /// then. [`StepCx::output_of_step`](crate::StepCx::output_of_step) tells these cases apart.
    #[serde(default, deserialize_with = "if_readable")]
    pub output: Option<O>,
    /// The idempotency key of that step.
    pub key: String,
}

/// Reads an output of another type as `None`, so that an undo runs even if an older version of its step recorded the
/// output.
fn if_readable<'de, D: Deserializer<'de>, O: DeserializeOwned>(
    deserializer: D,
) -> Result<Option<O>, D::Error> {
    let output: Option<Box<RawValue>> = Option::deserialize(deserializer)?;
    Ok(output.and_then(|output| crate::marks::read(output.get().as_bytes()).ok()))
}

/// The input of a probe, which finds out whether a step took effect. See [`Call::reconcile`](crate::Call::reconcile).
///
/// ```
/// # use holdfast::{Found, Probe, StepCx, StepResult};
/// # struct Shop;
/// # impl Shop { async fn find(&self, _key: &str) -> std::io::Result<Option<String>> { Ok(None) } }
/// async fn find_charge(cx: StepCx, probe: Probe<u64>) -> StepResult<Found<String>> {
///     let charge = cx.app::<Shop>().find(&probe.key).await?;
///     Ok(charge.map_or(Found::Absent, Found::Done))
/// }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe<I> {
    /// The input of the step in question.
    pub input: I,
    /// The idempotency key of that step.
    pub key: String,
}

/// The answer of a [`Probe`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Found<O> {
    /// The step took effect. This becomes its output.
    Done(O),
    /// The step had no effect. It runs again.
    Absent,
    /// The probe cannot tell. The run pauses until a person decides.
    Unsure,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(feature = "testing")]
    #[test]
    fn the_rules_for_names_are_those_of_nodes() {
        use holdfast_scheduler::ids::Name;
        let text = "x".repeat(121);
        let (too_long, longest) = (text.as_str(), &text[1..]);
        let ascii: Vec<String> = (0..=127u8).map(|byte| char::from(byte).into()).collect();
        let ascii = ascii.iter().map(String::as_str);
        for name in ascii.chain([too_long, longest, "", "charge card", "prüfen", "mail/eu"]) {
            assert_eq!(is_valid_name(name), Name::new(name).is_ok(), "{name:?}");
        }
    }

    #[test]
    fn an_undo_is_readable_even_if_the_output_of_its_step_is_not() {
        let undo = |output: &str| -> Undo<u64, f64> {
            serde_json::from_str(&format!(r#"{{"input":420,"output":{output},"key":"k"}}"#))
                .unwrap()
        };
        assert_eq!(undo("1.5").output, Some(1.5));
        assert_eq!(undo("null").output, None);
        let unreadable = undo(r#"{"of":"another type"}"#);
        assert_eq!((unreadable.input, unreadable.output), (420, None));
        assert_eq!(unreadable.key, "k");
    }
}
