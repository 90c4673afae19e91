//! The data folder of a node: its files, its free space, and its check and recovery while the node is stopped.

#[cfg(not(holdfast_sim))]
pub(crate) mod data_folder;
pub mod disk;
#[cfg(not(holdfast_sim))]
pub mod folder_check;
#[cfg(not(holdfast_sim))]
pub mod recovery;
pub mod release;
