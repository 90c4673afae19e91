//! `SetSetting`: stores or removes a setting of the whole cluster.
//!
//! The core interprets only those of `trouble`.

use crate::{
    apply_context::ApplyContext,
    bounds,
    entry::SetSetting,
    levels,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Row, Rows},
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &SetSetting,
) -> Result<Reply, Fault> {
    if command.value.len() > bounds::SETTING_BYTES_MAX {
        return Ok(Rejected::TooLarge {
            what: format!("setting {}", command.name),
            size: command.value.len() as u64,
            max: bounds::SETTING_BYTES_MAX as u64,
            advice: "give a shorter value".to_owned(),
        }
        .into());
    }
    if command.partitions > 0 && context.level >= levels::TROUBLE_WORKFLOWS {
        context.put(Key::PartitionCount, Row::Count(command.partitions));
    }
    let key = Key::Setting(command.name.clone());
    if command.value.is_empty() {
        context.delete(key);
    } else {
        context.put(key, Row::Bytes(command.value.clone().into()));
    }
    Ok(Reply::Done)
}
