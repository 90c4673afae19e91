//! Commands that change the whole partition: its leader, its clock, its keys and its settings.

pub mod become_leader;
pub mod change_keys;
pub mod jump_clock;
pub mod set_setting;
