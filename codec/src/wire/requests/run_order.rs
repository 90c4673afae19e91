//! Checks the serial key and the priority that a start has.

use holdfast_scheduler::{
    bounds::PRIORITY_MAX,
    entry::RunOrder,
    ids::{Priority, SerialKey},
};

use super::{Checked, invalid, name_from_data};

/// An empty key is refused. It would come from a variable that is not set, and the runs would not
/// wait for each other.
pub(super) fn run_order(serial_key: Option<&str>, priority: i32) -> Checked<RunOrder> {
    if !(-PRIORITY_MAX..=PRIORITY_MAX).contains(&priority) {
        let why = format!("{priority} is not between -{PRIORITY_MAX} and {PRIORITY_MAX}");
        return Err(invalid("priority", why));
    }
    let serial_key = serial_key.map(|key| name_from_data("serial_key", "a serial key", key));
    Ok(RunOrder {
        serial_key: serial_key
            .transpose()?
            .map(|key| SerialKey::from_stored(&key)),
        priority: Priority(priority),
    })
}
