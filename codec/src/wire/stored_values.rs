//! Finds the stored values that the code of a workflow has yet to read, so that a worker can try them before a deploy.

use bytes::Bytes;
use holdfast_proto::v1;
use holdfast_scheduler::{
    commands::starts::open_input,
    entry::RequestSpec,
    ids::{BatchPlace, Name, RunId},
    large_payload,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    values::{outgoing::OutgoingKey, run::VersionRow, schedule::ScheduledTime},
};

/// The rows that are read for one batch.
const ROWS_MAX: usize = 256;
/// A batch ends with the value that exceeds this.
const BYTES_MAX: usize = 512 * 1024;

pub struct StoredValue {
    /// As in `v1::UnreadableValue`, like the next field.
    kind: &'static str,
    owner: String,
    role: Role,
    payload: Bytes,
}

enum Role {
    Input,
    Signal(Name),
    Request(Name),
}

impl StoredValue {
    /// What lets a worker with this version read the value. `None` for a request to a workflow function, which names the
    /// type only when it receives one.
    pub fn drive(&self, version: &VersionRow, number: u32) -> Option<v1::Drive> {
        let mut checked = v1::CheckedValue {
            number,
            signal: String::new(),
        };
        let mut drive = v1::Drive {
            run: self.owner.clone(),
            workflow: version.name.to_string(),
            version: version.version.0,
            generation: 1,
            input: self.payload.clone(),
            ..v1::Drive::default()
        };
        match &self.role {
            Role::Input => {}
            Role::Signal(name) => checked.signal = name.to_string(),
            Role::Request(name) => {
                version.entity.as_ref()?;
                let request = v1::ReceivedRequest {
                    name: name.to_string(),
                    request_id: "deploy-check".to_owned(),
                    input: std::mem::replace(&mut drive.input, Bytes::from_static(b"null")),
                    traceparent: String::new(),
                };
                drive.entity = Some(v1::EntityDrive {
                    requests: vec![request],
                    ..v1::EntityDrive::default()
                });
            }
        }
        drive.checked_value = Some(checked);
        Some(drive)
    }

    pub fn unreadable(&self, reason: v1::Failure) -> v1::UnreadableValue {
        v1::UnreadableValue {
            kind: self.kind.to_owned(),
            owner: self.owner.clone(),
            name: match &self.role {
                Role::Input => String::new(),
                Role::Signal(name) | Role::Request(name) => name.to_string(),
            },
            reason: Some(reason),
            also_now: false,
        }
    }
}

/// For each kind of row with such values, a key before all others. They are in the order of `Key`.
fn beginnings() -> [Key; 6] {
    let (run, name) = (|| RunId::from_stored(""), || Name::from_stored(""));
    [
        Key::Run(run()),
        Key::Signal(run(), name(), (0, 0)),
        Key::Schedule(name()),
        Key::OpenRequest(run(), 0),
        Key::Outgoing(OutgoingKey::default()),
        Key::DeadLetter(run(), BatchPlace(0)),
    ]
}

/// Reads the next values of a workflow. Also returns the last key that was read, if there may be more.
pub fn read_next<R: ReadRows + ?Sized>(
    rows: &R,
    workflow: &Name,
    after: Option<&Key>,
) -> Result<(Vec<StoredValue>, Option<Key>), Fault> {
    let later_kinds = beginnings().into_iter().filter(|first| Some(first) > after);
    let mut found = Vec::new();
    for start in after.cloned().into_iter().chain(later_kinds) {
        if found.len() < ROWS_MAX {
            rows.scan(
                &KeyRange::after(start, PrefixDepth::Kind),
                &mut |key, row| {
                    found.push((key, row));
                    found.len() < ROWS_MAX
                },
            )?;
        }
    }
    let (mut values, mut bytes) = (Vec::new(), 0);
    for (count, (key, row)) in (1..).zip(found) {
        if let Some(value) = value_in(rows, workflow, &key, &row)? {
            bytes += large_payload::whole_size(&value.payload);
            values.push(value);
        }
        if count == ROWS_MAX || bytes >= BYTES_MAX {
            return Ok((values, Some(key)));
        }
    }
    Ok((values, None))
}

/// A request that does not name its workflow is recognized only if its run is in this partition.
fn is_for<R: ReadRows + ?Sized>(
    rows: &R,
    workflow: &Name,
    request: &RequestSpec,
) -> Result<bool, Fault> {
    Ok(match &request.workflow {
        Some(named) => named == workflow,
        None => rows
            .run(&request.run)?
            .is_some_and(|run| run.workflow == *workflow),
    })
}

fn value_in<R: ReadRows + ?Sized>(
    rows: &R,
    workflow: &Name,
    key: &Key,
    row: &Row,
) -> Result<Option<StoredValue>, Fault> {
    let own_run = |id| Ok::<_, Fault>(rows.run(id)?.filter(|run| run.workflow == *workflow));
    let value = |kind, owner: &str, role, payload: &Bytes| {
        Some(StoredValue {
            kind,
            owner: owner.to_owned(),
            role,
            payload: payload.clone(),
        })
    };
    Ok(match (key, row) {
        (_, Row::Run(run))
            if run.workflow == *workflow
                && run.entity.is_none()
                && run.journal.next_operation.0 == 0 =>
        {
            let input = open_input::current(rows, run)?;
            value("run_input", run.id.as_str(), Role::Input, &input)
        }
        (Key::Signal(id, name, _), Row::Signal(signal)) if own_run(id)?.is_some() => value(
            "signal",
            id.as_str(),
            Role::Signal(name.clone()),
            &signal.payload,
        ),
        (Key::Schedule(name), Row::Schedule(schedule))
            if schedule.spec.start.workflow == *workflow =>
        {
            let now = ScheduledTime {
                at: rows.partition()?.unwrap_or_default().clock,
                offset_min: 0,
            };
            value(
                "schedule_input",
                name.as_str(),
                Role::Input,
                &schedule.start_of(now).input,
            )
        }
        (Key::OpenRequest(id, number), Row::OpenRequest(request)) => own_run(id)?.and_then(|run| {
            let open = run
                .open_requests
                .get(*number)
                .filter(|open| open.is_queued())?;
            value(
                "queued_request",
                id.as_str(),
                Role::Request(open.name.clone()),
                &request.input,
            )
        }),
        (_, Row::Outgoing(request)) if is_for(rows, workflow, &request.spec)? => {
            let spec = &request.spec;
            let (kind, role) = if spec.only_starts {
                ("run_input", Role::Input)
            } else {
                ("delayed_request", Role::Request(spec.name.clone()))
            };
            value(kind, spec.run.as_str(), role, &request.input)
        }
        (Key::DeadLetter(id, _), Row::DeadLetter(letter)) if letter.workflow == *workflow => value(
            "dead_letter",
            id.as_str(),
            Role::Request(letter.name.clone()),
            &letter.input,
        ),
        _ => None,
    })
}
