//! Draws the child runs of a run as a tree.

use std::{
    collections::{HashMap, VecDeque},
    time::SystemTime,
};

use holdfast::{Client, RunSummary};

use crate::{
    output::{Failure, shell_word},
    terminal, words,
};

/// The children that the whole tree has. A run can have thousands, and each may have some of its own.
const SHOWN_MAX: usize = 20;

/// The children of each run, the oldest first, each with the text beside its id.
type Families = HashMap<String, Vec<(String, String)>>;

/// Returns a line for each of the newest children, and for theirs.
pub(crate) async fn lines(client: &Client, run: &str) -> Result<Vec<String>, Failure> {
    let (mut families, mut next) = (Families::new(), VecDeque::from([run.to_owned()]));
    let mut room = SHOWN_MAX;
    while room > 0
        && let Some(parent) = next.pop_front()
    {
        let page_size = u32::try_from(room + 1).unwrap_or(u32::MAX);
        let mut runs = client.runs().parent(&parent).page_size(page_size);
        let mut newest = runs.page().await?.unwrap_or_default();
        let has_more = newest.len() > room;
        newest.truncate(room);
        room -= newest.len();
        next.extend(newest.iter().map(|child| child.id.clone()));
        newest.sort_by_cached_key(|child| place(child.started, &child.id));
        let mut children: Vec<_> = newest.into_iter().map(describe).collect();
        if has_more {
            let parent = shell_word(&parent);
            let all = format!("older ones: holdfast run list --parent {parent}");
            children.insert(0, ("…".to_owned(), all));
        }
        if !children.is_empty() {
            families.insert(parent, children);
        }
    }
    let mut lines = Vec::new();
    draw(&families, run, "", &mut lines);
    Ok(lines)
}

/// The oldest child comes first. If some have started together, `ship+2` comes before `ship+10`.
fn place(started: SystemTime, id: &str) -> (SystemTime, usize, String) {
    (started, id.len(), id.to_owned())
}

fn describe(child: RunSummary) -> (String, String) {
    let workflow = words::workflow(&child.workflow, child.version);
    let text = format!("{workflow}  {}", terminal::status(child.status));
    (child.id, text)
}

fn draw(families: &Families, parent: &str, indent: &str, lines: &mut Vec<String>) {
    let children = families.get(parent).map(Vec::as_slice);
    let Some((last, others)) = children.and_then(<[_]>::split_last) else {
        return;
    };
    for (id, text) in others {
        lines.push(format!("{indent}├ {id}  {text}"));
        draw(families, id, &format!("{indent}│ "), lines);
    }
    let (id, text) = last;
    lines.push(format!("{indent}└ {id}  {text}"));
    draw(families, id, &format!("{indent}  "), lines);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn children_that_have_started_together_have_the_order_of_their_calls() {
        let mut ids = ["ship+10", "ship", "ship+2"];
        ids.sort_by_cached_key(|id| place(SystemTime::UNIX_EPOCH, id));
        assert_eq!(ids, ["ship", "ship+2", "ship+10"]);
    }

    #[test]
    fn children_are_drawn_below_their_parent() {
        let run = |id: &str| (id.to_owned(), "running".to_owned());
        let families = Families::from([
            ("order-1".to_owned(), vec![run("ship"), run("mail")]),
            ("ship".to_owned(), vec![run("label")]),
        ]);
        let mut lines = Vec::new();
        draw(&families, "order-1", "", &mut lines);
        let expected = ["├ ship  running", "│ └ label  running", "└ mail  running"];
        assert_eq!(lines, expected);
    }
}
