//! The result of a proof of a user's own workflow, as one screen of text.

use std::fmt::Write as _;

use crate::checker::proof::Proof;

/// Problems that the text lists. The JSON form has all of them.
const PROBLEMS_MAX: usize = 10;

pub fn proof_summary(proof: &Proof) -> String {
    let mut text = String::new();
    let verdict = proof.verdict.name().to_uppercase();
    let (kills, lost, doubled) = (proof.kills, proof.lost, proof.doubled);
    let doubled = match proof.judged.effects {
        0 => format!("{doubled} doubled steps (effects were not judged)"),
        _ => format!("{doubled} doubled steps or effects"),
    };
    // Writing to a string cannot fail.
    let _ = writeln!(
        text,
        "{verdict}: {kills} kills, {lost} lost runs, {doubled}\n"
    );
    for (name, value) in rows(proof) {
        let _ = writeln!(text, "  {name:<8} {value}");
    }
    for reason in &proof.unknown {
        let _ = writeln!(text, "\nUNKNOWN {reason}");
    }
    for problem in proof.problems.iter().take(PROBLEMS_MAX) {
        let _ = writeln!(text, "\nVIOLATED {problem}");
    }
    let omitted = proof.problems.len().saturating_sub(PROBLEMS_MAX);
    if omitted > 0 {
        let _ = writeln!(text, "\n… and {omitted} more, which --json lists");
    }
    text
}

fn rows(proof: &Proof) -> Vec<(&'static str, String)> {
    let mut rows = vec![
        ("kills", describe_kills(proof)),
        ("moments", describe_moments(proof)),
        ("runs", describe_runs(proof)),
        ("steps", format!("{} completed", proof.judged.steps)),
        ("effects", describe_effects(proof)),
    ];
    if proof.held > 0 {
        let held = proof.held;
        let why = "wait for a person, because a step must not simply be repeated";
        rows.push(("held", format!("{held} runs {why}")));
    }
    if proof.worker_exits > 0 {
        let exits = proof.worker_exits;
        let value = format!("ended by themselves {exits} times; their logs are w1.log and so on");
        rows.push(("workers", value));
    }
    rows
}

fn describe_kills(proof: &Proof) -> String {
    let (leaders, hosts, guests) = (proof.leaders, proof.hosts, proof.guests);
    let workers = proof.kills - leaders;
    let halves = match hosts + guests {
        0 => String::new(),
        _ => format!(" ({hosts} of their hosts alone, {guests} of their guests alone)"),
    };
    format!("{workers} of workers{halves}, {leaders} of leaders")
}

fn describe_moments(proof: &Proof) -> String {
    let (hit, moments) = (proof.moments_hit, proof.moments);
    let commits = proof.commits;
    let more = if hit < moments {
        "; more kills reach the others"
    } else {
        ""
    };
    format!("{hit} of {moments}, right before and right after the {commits} commits of a run{more}")
}

fn describe_runs(proof: &Proof) -> String {
    let slowest = proof.slowest.as_ref().map(|slowest| {
        let (seconds, tenths) = (slowest.ms / 1000, slowest.ms % 1000 / 100);
        format!(", the slowest took {seconds}.{tenths} s ({})", slowest.run)
    });
    format!("{}{}", proof.runs, slowest.unwrap_or_default())
}

fn describe_effects(proof: &Proof) -> String {
    match proof.judged.effects {
        0 => "not judged: the worker reported none to JEPSEN_SINK".to_owned(),
        effects => format!("{effects} at the sink"),
    }
}
