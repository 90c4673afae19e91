//! Says what takes effect again if a batch restarts its runs.

use std::collections::BTreeMap;

use futures::{Stream, StreamExt};
use holdfast::{
    ClientError,
    wire::{EffectState, RestartPreview},
};

use super::is_refused_by_run;
use crate::{commands::leftovers, output, words};

/// Numbers of runs.
#[derive(Default)]
struct Repeats {
    all: usize,
    done: usize,
    unclear: usize,
}

/// One line for each step that runs again, followed by warnings.
pub(super) async fn describe(
    mut previews: impl Stream<Item = (String, Result<RestartPreview, ClientError>)> + Unpin,
) -> Result<Vec<String>, ClientError> {
    let mut steps: BTreeMap<String, Repeats> = BTreeMap::new();
    let (mut incomplete, mut other_version, mut refusals) = (0, 0, Vec::new());
    let (mut kept_children, mut open_children) = (Vec::new(), Vec::new());
    let mut inherited = Vec::new();
    while let Some((run, preview)) = previews.next().await {
        let preview = match preview {
            Ok(preview) => preview,
            Err(error) if is_refused_by_run(&error) => {
                refusals.push(format!("{run}: {}", output::one_line(error)));
                continue;
            }
            Err(error) => return Err(error),
        };
        incomplete += usize::from(preview.incomplete);
        other_version += usize::from(preview.earlier_version != preview.version);
        kept_children.extend(preview.kept_child_runs.first().cloned());
        open_children.extend(preview.open_child_runs.first().cloned());
        let mut of_run: BTreeMap<&str, Vec<EffectState>> = BTreeMap::new();
        inherited.extend(preview.leftovers.first().map(leftovers::describe));
        for effect in &preview.repeated {
            of_run.entry(&effect.name).or_default().push(effect.state());
        }
        for (step, states) in of_run {
            let repeats = steps.entry(step.to_owned()).or_default();
            repeats.all += 1;
            repeats.done += usize::from(states.contains(&EffectState::Done));
            repeats.unclear += usize::from(states.contains(&EffectState::Unclear));
        }
    }
    let mut lines: Vec<String> = steps.iter().map(describe_step).collect();
    let mut warn = |count, before: &str, after: &str| {
        if count > 0 {
            lines.push(format!("{before} {}{after}", words::count(count, "run")));
        }
    };
    let deleted = ", because parts of the journal are deleted";
    warn(incomplete, "Other steps may run again for", deleted);
    warn(other_version, "The version of the workflow changes for", "");
    if let Some(first) = inherited.first() {
        let example = format!(", such as {}", output::one_line(first));
        warn(inherited.len(), "Leftovers are taken over for", &example);
    }
    if let Some(first) = kept_children.first() {
        let example = format!(", such as {first}");
        warn(kept_children.len(), "Child runs are kept for", &example);
    }
    if let Some(first) = open_children.first() {
        let why = format!(", because they are still open, such as {first}");
        warn(
            open_children.len(),
            "Child runs cannot start again for",
            &why,
        );
    }
    if let Some(first) = refusals.first() {
        let example = format!(", such as {first}");
        warn(refusals.len(), "The restart is not possible for", &example);
    }
    Ok(lines)
}

fn describe_step((step, repeats): (&String, &Repeats)) -> String {
    let Repeats { all, done, unclear } = *repeats;
    let mut parts = vec![format!(
        "{step} runs again for {}",
        words::count(all, "run")
    )];
    if done > 0 {
        parts.push(format!(
            "in {done} it had completed, so its effect happens a second time"
        ));
    }
    if unclear > 0 {
        parts.push(format!(
            "in {unclear} it had no clear answer, so it may have happened"
        ));
    }
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use holdfast::wire::RepeatedEffect;

    use super::*;

    fn preview(effects: &[(&str, EffectState)]) -> RestartPreview {
        let effect = |(name, state): &(&str, EffectState)| RepeatedEffect {
            name: (*name).to_owned(),
            state: (*state).into(),
            ..RepeatedEffect::default()
        };
        RestartPreview {
            repeated: effects.iter().map(effect).collect(),
            ..RestartPreview::default()
        }
    }

    #[tokio::test]
    async fn each_step_is_named_with_the_number_of_runs_in_which_it_runs_again() {
        use EffectState::{Done, Failed, Unclear};
        let previews = [
            Ok(preview(&[
                ("charge", Done),
                ("charge", Failed),
                ("ship", Failed),
            ])),
            Ok(RestartPreview {
                incomplete: true,
                version: 2,
                ..preview(&[("charge", Unclear)])
            }),
            Err(ClientError::NotFound("no run order-2".to_owned())),
        ];
        let ids = (0..).map(|number| format!("order-{number}"));
        let lines = describe(stream::iter(ids.zip(previews))).await.unwrap();
        let expected = [
            "charge runs again for 2 runs; in 1 it had completed, so its effect happens a second time; in 1 it had no clear answer, so it may have happened",
            "ship runs again for 1 run",
            "Other steps may run again for 1 run, because parts of the journal are deleted",
            "The version of the workflow changes for 1 run",
        ];
        assert_eq!(lines[..4], expected);
        assert!(lines[4].starts_with("The restart is not possible for 1 run, such as order-2: "));
    }
}
