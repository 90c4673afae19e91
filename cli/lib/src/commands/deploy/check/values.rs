//! Reports what the check of a version has found about stored values, and about the options of the version.

use std::collections::BTreeMap;

use holdfast::wire;

use crate::{
    output::{self, Exit, Failure, one_line},
    words,
};

/// The values with the same kind, name and code.
struct Group {
    first: wire::UnreadableValue,
    count: usize,
}

#[derive(Default)]
pub(super) struct Findings {
    checked: u64,
    unchecked: u64,
    groups: BTreeMap<(bool, [String; 3]), Group>,
    effects: BTreeMap<String, u64>,
}

impl Findings {
    pub(super) fn take_from(&mut self, page: &mut wire::CheckVersionReply) {
        self.checked += page.checked_values;
        self.unchecked += page.unchecked_values;
        for value in page.unreadable_values.drain(..) {
            let code = value.reason.clone().unwrap_or_default().code;
            let key = (
                value.also_now,
                [value.kind.clone(), value.name.clone(), code],
            );
            self.groups
                .entry(key)
                .or_insert(Group {
                    first: value,
                    count: 0,
                })
                .count += 1;
        }
        for option in page.option_effects.drain(..) {
            *self.effects.entry(option.effect).or_default() += option.entities;
        }
    }

    /// Prints all findings. Fails if the version cannot read a value that the current code can.
    pub(super) fn report(&self, version: &str) -> Result<(), Failure> {
        for (effect, entities) in &self.effects {
            let noun = if *entities == 1 { "entity" } else { "entities" };
            output::eprint(format!("warning: for {entities} {noun}, {effect}"));
        }
        if self.unchecked > 0 {
            output::eprint(format!(
                "warning: stored signals or requests were not checked, because the worker does not know their types yet: {}",
                self.unchecked
            ));
        }
        self.groups
            .values()
            .map(Group::line)
            .for_each(output::eprint);
        let new = self.groups.values().filter(|group| !group.first.also_now);
        match new.map(|group| group.count).sum::<usize>() {
            0 => Ok(()),
            count => Err(Failure::new(
                Exit::Conflict,
                format!(
                    "{version} does not fit {count} of {} stored values; keep their handlers and fields until they are handled",
                    self.checked
                ),
            )),
        }
    }
}

impl Group {
    fn line(&self) -> String {
        let wire::UnreadableValue {
            kind,
            owner,
            name,
            reason,
            also_now,
        } = &self.first;
        let wire::Failure { code, message } = reason.clone().unwrap_or_default();
        let values = format!(
            "{} {name}",
            words::count(self.count, &kind.replace('_', " "))
        );
        let level = if *also_now {
            "warning: as with the current code, "
        } else {
            ""
        };
        one_line(format!(
            "{level}{}, such as that of {owner}: [{code}] {message}",
            values.trim_end()
        ))
    }
}
