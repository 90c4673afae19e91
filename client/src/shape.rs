//! Determines which JSON a type can read, by offering sample values to its `Deserialize`.
//!
//! The search has two phases. In the first, samples are offered until the type has read a whole value. Each refusal
//! tells what to offer next: a field that is missing, another text, or nothing. In the second, each place in the value
//! is offered a wrong value. If the type accepts it, nothing is known about that place.
//!
//! Invariant: the shape accepts all JSON that the type can read. A place that is not understood accepts everything.

mod formats;
mod offer;
mod sample;
mod tag;

use std::{
    any::TypeId,
    cell::Cell,
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
};

use holdfast_proto::shape::Shape;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use offer::{Context, Offer};
use sample::{Phase, Reason, Refusal, SampleNode};

/// The number of requests after which the search gives up. A type with a hundred fields makes about ten thousand.
const REQUESTS_MAX: usize = 50_000;

/// The shape of a type. If the type panics or reads no sample value, only the tags of its enums are known.
pub(crate) fn of<T: DeserializeOwned>() -> Shape {
    explore(&read::<T>, |root| root.shape()).unwrap_or_default()
}

/// The shape of the input of a workflow, which also declares the formats of its texts.
pub(crate) fn of_input<T: DeserializeOwned>() -> Shape {
    let describe = |root: &mut SampleNode| {
        let checked = root.shape();
        formats::find(&read::<T>, root);
        Shape {
            declared: Some(Box::new(root.shape())),
            ..checked
        }
    };
    explore(&read::<T>, describe).unwrap_or_default()
}

/// The text of the shape of a type. Workflow functions need it for each of their calls, so the search is made once.
pub(crate) fn text_of<T: DeserializeOwned + 'static>() -> String {
    static TEXTS: Mutex<BTreeMap<TypeId, String>> = Mutex::new(BTreeMap::new());
    let id = TypeId::of::<T>();
    let known = TEXTS.lock().get(&id).cloned();
    known.unwrap_or_else(|| {
        let text = of::<T>().text();
        TEXTS.lock().insert(id, text.clone());
        text
    })
}

/// Offers a value to the type.
type Read<'a> = &'a dyn Fn(&mut SampleNode, &Context<'_>) -> Result<(), Refusal>;

fn read<T: DeserializeOwned>(place: &mut SampleNode, context: &Context<'_>) -> Result<(), Refusal> {
    let read = || T::deserialize(Offer { place, context }).map(drop);
    catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(|_| Err(Reason::Other.into()))
}

fn explore(read: Read<'_>, describe: fn(&mut SampleNode) -> Shape) -> Option<Shape> {
    // A type may panic at a sample that it never gets from users. That must not end the process.
    if cfg!(panic = "abort") {
        return None;
    }
    let (mut root, requests) = (SampleNode::default(), Cell::new(0));
    if find_samples(read, &mut root, &requests).is_none() {
        return (requests.get() <= REQUESTS_MAX).then(|| root.shape_of_tags());
    }
    test_places(read, &mut root, &requests);
    (requests.get() <= REQUESTS_MAX).then(|| describe(&mut root))
}

/// Offers samples until the type has read a whole value. None: no sample fits.
fn find_samples(read: Read<'_>, root: &mut SampleNode, requests: &Cell<usize>) -> Option<()> {
    let learning = Context::new(requests, REQUESTS_MAX, Phase::Learning);
    while let Err(refusal) = read(root, &learning) {
        let refusal = root.try_next_sample(refusal, Phase::Learning);
        if requests.get() > REQUESTS_MAX {
            return None;
        }
        if !refusal.has_new_sample {
            // A required field that no sample fits is left out. What is known of the other fields still holds.
            let Reason::MissingField(_) = refusal.reason else {
                return None;
            };
            break;
        }
    }
    Some(())
}

/// Offers a wrong value in each place, and notes where the type accepts it.
fn test_places(read: Read<'_>, root: &mut SampleNode, requests: &Cell<usize>) {
    let testing = Context::new(requests, REQUESTS_MAX, Phase::Testing);
    for nth in 0.. {
        let Some(place) = root.nth(nth) else {
            return;
        };
        place.offers_wrong_value = true;
        let answer = read(root, &testing);
        let is_refused = answer
            .is_err_and(|refusal| matches!(refusal.reason, Reason::WrongValue | Reason::WrongType));
        if let Some(place) = root.nth(nth) {
            place.offers_wrong_value = false;
            place.accepts_anything |= !is_refused;
        }
        test_variants(read, root, nth, &testing);
    }
}

/// Offers an unknown name to an enum. If it refuses that, offers the name of each variant.
fn test_variants(
    read: Read<'_>,
    root: &mut SampleNode,
    nth: usize,
    testing: &Context<'_>,
) -> Option<()> {
    let names = Some(root.nth(nth)?.names).filter(|names| !names.is_empty())?;
    let mut offer = |name| {
        root.nth(nth)?.offered_name = Some(name);
        let refusal = read(root, testing).err();
        root.nth(nth)?.offered_name = None;
        refusal.map(|refusal| refusal.reason)
    };
    offer(tag::UNKNOWN_WORD).filter(|reason| matches!(reason, Reason::UnknownVariant(_)))?;
    let is_clear =
        |reason: &Reason| matches!(reason, Reason::UnitVariant | Reason::VariantWithValue);
    let answers = names.iter().map(|name| offer(name).filter(is_clear));
    root.nth(nth)?.answers = answers.collect::<Option<_>>()?;
    Some(())
}

#[cfg(test)]
mod tests;
