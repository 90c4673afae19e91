//! The part of the command line that does not need the server: most commands, their settings and their output.
//!
//! It is a crate of its own, so that it compiles at the same time as `holdfast-node`. The program is in `cli/src`.

mod archive;
mod client_command;
pub mod commands;
mod json;
#[cfg(feature = "server")]
pub mod local_cluster;
pub mod output;
pub mod overview;
pub mod parse;
pub mod progress;
pub mod runtime;
pub mod settings;
pub mod signals;
pub mod terminal;
pub mod time;
pub mod words;

pub use client_command::ClientCommand;
