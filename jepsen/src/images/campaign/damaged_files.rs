//! Damages each file of a recorded disk, and checks that a node notices.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use parking_lot::Mutex;
use serde::Serialize;

use super::{Campaign, KEPT_MAX, Scope, WrongDisk, in_parallel, missing_runs, open};
use crate::images::build::disk_after;
use crate::images::damage::{self, DamageOutcome, FileDamage};
use crate::images::disk::Disk;
use crate::images::opener::{DiskContent, OpenResult, Opener};
use crate::images::serve::{ServeResult, serve_blocking};

/// The results of damage to files.
#[derive(Debug, Default, Clone, Serialize)]
pub struct DamageResults {
    /// The number of disks for each outcome, by kind of file and damage.
    pub outcomes: BTreeMap<String, BTreeMap<String, usize>>,
    /// By kind of file, damage and outcome: the messages without their numbers, and how often each
    /// occurred.
    pub reasons: BTreeMap<String, BTreeMap<String, usize>>,
    /// Whole nodes on damaged disks: how many served all runs, and how many ended with a reason.
    pub served: (usize, usize),
    /// Damage that went unnoticed.
    pub wrong: Vec<WrongDisk>,
}

impl Campaign {
    /// Damages each file of the disk as it was at the last watermark. What the node wrote after
    /// that may be lost anyway.
    pub fn damage(&self, scope: &Scope) -> io::Result<DamageResults> {
        let watermarks = self.history.watermarks();
        let last = watermarks.last().map(|mark| mark.at + 1);
        let disk = disk_after(&self.history, last.unwrap_or(self.history.changes.len()));
        let node = self.recording.node;
        let mut opener = Opener::new(&scope.program, node);
        let undamaged = match open(scope, &mut opener, &disk, "reference")? {
            OpenResult::Opened(content) => content,
            other => {
                let problem = format!("the undamaged disk does not open: {other:?}");
                return Err(io::Error::other(problem));
            }
        };
        drop(opener);
        let mut tasks = Vec::new();
        for (path, content) in disk.files() {
            let len = content.len();
            let damage = damage::choose(len, scope.truncations, scope.flips, len as u64);
            tasks.extend(damage.into_iter().map(|damage| (path.to_owned(), damage)));
        }
        let (mut results, opened) = damage_all(scope, node, &disk, &undamaged, &tasks)?;
        if self.recording.nodes == 1 {
            self.serve_damaged(scope, &disk, &opened, &mut results)?;
        }
        Ok(results)
    }

    /// Starts a whole node on damaged disks that open. It has to serve all runs, or to end and say
    /// why.
    fn serve_damaged(
        &self,
        scope: &Scope,
        disk: &Disk,
        opened: &[(String, FileDamage)],
        results: &mut DamageResults,
    ) -> io::Result<()> {
        let runs: Vec<&str> = self.acks.iter().map(|ack| ack.run.as_str()).collect();
        let files = files_of(disk);
        for (path, damage) in opened {
            let folder = scope.scratch.join("serve-damaged");
            write_damaged(&folder.join("n1"), &files, path, damage)?;
            let served = serve_blocking(&scope.program, &folder, &runs)?;
            std::fs::remove_dir_all(&folder)?;
            match served {
                ServeResult::Complete => results.served.0 += 1,
                ServeResult::Ended(_) => results.served.1 += 1,
                ServeResult::Missing(runs) => results.wrong.push(WrongDisk {
                    image: format!("served {path} {damage:?}"),
                    what: missing_runs(&runs),
                    kept: None,
                }),
            }
        }
        Ok(())
    }
}

/// Damages and opens a disk for each task. Also returns the damage after which a disk opens, a few
/// for each outcome.
fn damage_all(
    scope: &Scope,
    node: u64,
    disk: &Disk,
    undamaged: &DiskContent,
    tasks: &[(String, FileDamage)],
) -> io::Result<(DamageResults, Vec<(String, FileDamage)>)> {
    let files = files_of(disk);
    let results = Mutex::new((DamageResults::default(), Vec::new()));
    let damage_some = |tasks: &[(String, FileDamage)]| -> io::Result<()> {
        let mut opener = Opener::new(&scope.program, node);
        for (path, damage) in tasks {
            let name = format!("{}-{damage:?}", path.replace('/', "-"));
            let name = name.replace([' ', '{', '}', ':', ','], "");
            let folder = scope.scratch.join(&name);
            write_damaged(&folder, &files, path, damage)?;
            let result = opener.open(&folder)?;
            std::fs::remove_dir_all(&folder)?;
            let (outcome, what) = damage::outcome(undamaged, &result);
            let (results, opened) = &mut *results.lock();
            let count = results.count(path, damage, outcome, &what);
            let opens = outcome != DamageOutcome::Refused && result != OpenResult::TimedOut;
            if opens && count <= scope.served {
                opened.push((path.clone(), damage.clone()));
            }
            if outcome == DamageOutcome::Unnoticed {
                let is_kept = results.wrong.len() < KEPT_MAX;
                let kept = scope.kept.join(&name);
                if is_kept {
                    write_damaged(&kept, &files, path, damage)?;
                }
                results.wrong.push(WrongDisk {
                    image: format!("{path} {damage:?}"),
                    what,
                    kept: is_kept.then_some(kept),
                });
            }
        }
        Ok(())
    };
    in_parallel(scope.jobs, tasks, &damage_some)?;
    Ok(results.into_inner())
}

impl DamageResults {
    /// Counts an outcome. Returns how often it occurred for this kind of file and damage.
    fn count(
        &mut self,
        path: &str,
        damage: &FileDamage,
        outcome: DamageOutcome,
        reason: &str,
    ) -> usize {
        let damage = match damage {
            FileDamage::CutAt(_) => "truncated",
            FileDamage::Flip { .. } => "flipped",
            FileDamage::Gone => "gone",
        };
        let kind = format!("{} {damage}", kind_of_file(path));
        if !reason.is_empty() {
            let reasons = self.reasons.entry(format!("{kind} {outcome:?}"));
            let count = reasons.or_default().entry(without_numbers(reason));
            *count.or_default() += 1;
        }
        let outcomes = self.outcomes.entry(kind).or_default();
        let count = outcomes.entry(format!("{outcome:?}")).or_default();
        *count += 1;
        *count
    }
}

/// Replaces numbers and paths, so that equal reasons can be counted.
fn without_numbers(text: &str) -> String {
    let words = text.split_whitespace().map(|word| {
        let is_variable = word.contains('/') || word.bytes().any(|byte| byte.is_ascii_digit());
        if is_variable { "…" } else { word }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// The name of a file without its number, for example `log/*.sst`.
fn kind_of_file(path: &str) -> String {
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let kind = match name.rsplit_once('.') {
        Some((_, extension)) => format!("*.{extension}"),
        None => name.split('-').next().unwrap_or(name).to_owned(),
    };
    if folder.is_empty() {
        kind
    } else {
        format!("{folder}/{kind}")
    }
}

fn files_of(disk: &Disk) -> BTreeMap<String, Vec<u8>> {
    let files = disk.files();
    files
        .map(|(path, content)| (path.to_owned(), content.to_vec()))
        .collect()
}

/// Writes all files into a folder, one of them damaged.
fn write_damaged(
    folder: &Path,
    files: &BTreeMap<String, Vec<u8>>,
    path: &str,
    damage: &FileDamage,
) -> io::Result<()> {
    for (path, content) in files {
        let path = folder.join(path);
        if let Some(parent) = path.parent() {
            std::fs::create_dir_all(parent)?;
        }
        std::fs::write(path, content)?;
    }
    match damage.apply(&files[path]) {
        Some(content) => std::fs::write(folder.join(path), content),
        None => std::fs::remove_file(folder.join(path)),
    }
}
