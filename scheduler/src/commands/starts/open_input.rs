//! The input of a run that waits for further starts or notices.
//!
//! The command that grants the first lease on the run also closes its input. So an event that comes in this moment is
//! either in the input that the worker gets, or belongs to the next run. From then on, the input is like any other.

use bytes::Bytes;

use crate::{
    apply_context::ApplyContext,
    bounds, collected,
    commands::calls::store_part,
    ids::RunId,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::Timestamp,
    values::{
        run::{Mode, ResumeState, Run},
        start_overlap::OpenInput,
    },
};

/// The input of a new run that waits for more.
pub fn open<R: Rows>(context: &ApplyContext<'_, R>) -> OpenInput {
    OpenInput {
        incarnation: context.incarnation(),
        ..OpenInput::default()
    }
}

/// Whether the input of a run may still change.
///
/// After a restore it may not: the run may have begun in the lost entries. Other systems would then know the
/// idempotency keys of its steps, and ignore whatever was added since.
pub fn can_change<R: Rows>(context: &ApplyContext<'_, R>, run: &Run) -> bool {
    let input = run.open_input.as_ref();
    input.is_some_and(|input| input.incarnation == context.incarnation())
        && !run.is_ending()
        && !matches!(run.mode, Mode::Quarantined { .. })
}

/// Whether the list of a run has room for an item of this size.
pub fn has_room(run: &Run, max_items: u32, item_bytes: usize) -> bool {
    run.open_input.as_ref().is_some_and(|input| {
        input.items < max_items.min(bounds::COLLECTED_ITEMS_MAX)
            && input.item_bytes + item_bytes as u64 <= bounds::COLLECTED_BYTES_MAX
    })
}

/// Counts a further item, and returns its number.
pub fn count_item(run: &mut Run, item: &[u8]) -> u32 {
    let input = run
        .open_input
        .as_mut()
        .expect("only an open input gets items");
    input.item_bytes += item.len() as u64;
    input.items += 1;
    input.items - 1
}

/// Sets the time at which a run with an open input begins, also if it is paused. Its timeout counts from then.
pub fn wait_until(run: &mut Run, until: Timestamp, now: Timestamp) {
    let Some(input) = &mut run.open_input else {
        return;
    };
    input.until = until;
    run.time_limit.count_from(until.max(now));
    let at = match run.resume_state() {
        ResumeState::Scheduled { at } => (until > now).then_some(until.min(at)),
        ResumeState::Live if until > now => Some(until),
        ResumeState::Live | ResumeState::Undoing { .. } => return,
    };
    run.driver.stop_waiting();
    if let Mode::Paused { resume_state, .. } | Mode::Quarantined { resume_state, .. } =
        &mut run.mode
    {
        *resume_state = at.map_or(ResumeState::Live, |at| ResumeState::Scheduled { at });
    } else if let Some(at) = at {
        run.mode = Mode::Scheduled { at };
    } else {
        run.mode = Mode::Live;
        run.wake(now);
    }
}

/// Fixes the input of a run that begins or ends. Its items become one list.
pub fn close<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> Result<(), Fault> {
    if let Some(items) = items_of(context, run)? {
        let list = store_part::store_whole(context, &run.id, join(&items));
        context.put(Key::Input(run.id.clone(), run.generation), Row::Bytes(list));
        for item in items {
            context.delete(item.key);
        }
    }
    run.open_input = None;
    Ok(())
}

/// The input that an open run would get if it began now.
pub fn current<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<Bytes, Fault> {
    match items_of(rows, run)? {
        Some(items) => Ok(join(&items)),
        None => Ok(rows.input(&run.id, run.generation)?.unwrap_or_default()),
    }
}

struct Item {
    key: Key,
    number: u32,
    value: Bytes,
}

fn join(items: &[Item]) -> Bytes {
    let values: Vec<&Bytes> = items.iter().map(|item| &item.value).collect();
    collected::join(&values).into()
}

/// The items in the order of their arrival. `None` unless the run is collecting.
fn items_of<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<Option<Vec<Item>>, Fault> {
    let Some(input) = run.open_input.as_ref().filter(|input| input.items > 0) else {
        return Ok(None);
    };
    let first = match input.notices_of {
        Some(_) => Key::Notice(run.id.clone(), RunId::from_stored(""), 0),
        None => Key::Item(run.id.clone(), 0),
    };
    let mut items = Vec::new();
    rows.scan(
        &KeyRange::starting_at(first, PrefixDepth::One),
        &mut |key, row| {
            if let (&(Key::Item(_, number) | Key::Notice(.., number)), Row::Bytes(value)) =
                (&key, row)
            {
                items.push(Item { key, number, value });
            }
            true
        },
    )?;
    items.sort_by_key(|item| item.number);
    Ok(Some(items))
}
