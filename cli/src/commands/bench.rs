//! Does for `holdfast bench` what needs the server: it writes the data folders of nodes.

use std::path::Path;

use holdfast_cli_lib::{
    commands::bench::{Copies, NewRun, Storage},
    output::Failure,
};
use holdfast_node::backup::{self, BackupLocation, Progress, Wanted};

pub const STORAGE: Storage = Storage {
    restore: |from, data| Box::pin(restore(from, data)),
    add_copies,
};

async fn restore(from: &Path, data: &Path) -> Result<(), Failure> {
    let repository = super::backup::open(&BackupLocation::Folder(from.to_owned()))?;
    let (wanted, progress) = (Wanted::default(), Progress::default());
    let restored = backup::restore(&repository, &wanted, data, &progress).await;
    restored.map(drop).map_err(Failure::error)
}

fn add_copies(data: &Path, all: Vec<Copies>) -> Result<(), Failure> {
    let convert = |copies: Copies| backup::Copies {
        original: copies.original,
        numbers: copies.numbers,
        run: Box::new(move |number| {
            let NewRun { id, input } = (copies.run)(number);
            backup::NewRun { id, input }
        }),
    };
    let all: Vec<_> = all.into_iter().map(convert).collect();
    backup::add_copies(data, &all).map_err(Failure::error)
}
