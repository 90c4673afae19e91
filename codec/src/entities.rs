//! Declares the stored messages of entities, of the requests that workflows send, and of named keys.

use holdfast_scheduler::{
    entry::{
        Commit, EntityRepair, EntitySpec, HandledRequest, RepairEntity, RequestSpec,
        SettleOutgoing, StateChange,
    },
    ids::{Name, Version},
    values::{
        entity::{Entity, StoredState, Sweep},
        named_key::NamedKey,
        outgoing::{OutgoingKey, OutgoingRequest},
    },
};

message! {
    EntitySpec { 1 => handlers, 2 => idle_timeout, 3 => remember_ids }
    Commit { 1 => requests, _ => state, 5 => layout }
    HandledRequest { 1 => id, _ => reply, 4 => name, 5 => input, 6 => arrived, 7 => sends, 8 => traceback }
    RepairEntity { 1 => run, _ => repair, 4 => reason, 5 => request }
    RequestSpec { 1 => run, 2 => workflow, 3 => name, 4 => send_after, 5 => permitted, 6 => only_starts, 7 => this_try }
    SettleOutgoing { 1 => sender, _ => reply, 4 => key, 5 => is_dead_letter, 6 => origin }
    OutgoingKey { 1 => due, (2, 3) => ticket }
    Entity {
        1 => state,
        2 => first_row,
        3 => first_operation,
        4 => idle_since,
        5 => idle_timeout,
        6 => remember_ids,
        7 => last_batch,
        8 => is_ending,
        9 => next_cut,
        10 => requests_since_cut,
        11 => jumped,
        12 => retries,
        13 => has_used_key,
        14 => layout,
    }
    StoredState { 1 => revision, 2 => parts }
    Sweep { 1 => workflow, 2 => version, 3 => after }
    NamedKey { 1 => name, 2 => round }
    OutgoingRequest { 1 => sender, 2 => spec, 3 => input, 4 => source, 5 => undo_attempt, 6 => withdraw_at, 7 => tenant, 8 => parent }
}

message! {
    (Name, Version, EntitySpec) as (name, version, spec) { 1 => name, 2 => version, 3 => spec }
}

one_of! {
    StateChange { 2 => Whole(state), 3 => Patch(patch), 4 => Delete {} }
    EntityRepair { 2 => ReplaceState { 1 => state, 2 => revision }, 3 => RefuseRequest(id) }
}
