//! The commands that need the server, or the definition of the whole command line.
//!
//! All others are in `cli/lib`.

#[cfg(feature = "server")]
pub mod backup;
#[cfg(feature = "server")]
pub mod bench;
pub mod completions;
#[cfg(feature = "server")]
pub mod dev;
pub mod doctor;
pub mod help;
pub mod man;
#[cfg(feature = "server")]
pub mod recover;
#[cfg(feature = "server")]
pub mod restore;
#[cfg(feature = "server")]
pub mod serve;
#[cfg(feature = "server")]
pub mod serve_folder;
