//! The binary `jepsen-judge`, which plays the cases of many seeds, and shrinks those that break a law.

#![expect(clippy::print_stdout, reason = "the program reports to a person")]

use std::{
    path::PathBuf,
    process::ExitCode,
    sync::atomic::{AtomicU64, Ordering},
    thread,
    time::Instant,
};

use anyhow::Result;
use clap::Parser;
use holdfast_judge::{
    campaign::Judge,
    case::Case,
    generator::generate,
    laws::{Counts, Law},
    shrink::shrink,
    theatre::Language,
};

/// Play generated programs and histories, and check the laws of effects
#[derive(Parser)]
#[command(name = "jepsen-judge", version, max_term_width = 120)]
struct Args {
    /// Files of saved cases to play, instead of seeds
    files: Vec<PathBuf>,
    /// The first seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The number of seeds
    #[arg(long, default_value_t = 1)]
    seeds: u64,
    /// The language of the worker
    #[arg(long, value_enum, default_value_t)]
    language: Language,
    /// The number of clusters that play at the same time
    #[arg(long, default_value_t = 1)]
    jobs: u32,
    /// Stop after this many cases that break a law
    #[arg(long, default_value_t = 3)]
    violations: u64,
    /// Report only the cases in which this law is the first to break
    #[arg(long, value_enum)]
    law: Option<Law>,
    /// Print the runs and their journals whenever the operator looks at them, and do not shrink
    #[arg(long)]
    trace: bool,
}

#[derive(Default)]
struct Progress {
    next: AtomicU64,
    played: AtomicU64,
    violations: AtomicU64,
}

fn main() -> Result<ExitCode> {
    let (args, progress, began) = (Args::parse(), Progress::default(), Instant::now());
    let mut counts = Counts::default();
    thread::scope(|scope| {
        let jobs: Vec<_> = (0..args.jobs)
            .map(|_| scope.spawn(|| work(&args, &progress)))
            .collect();
        jobs.into_iter().try_for_each(|job| {
            counts.add(&job.join().expect("the judge has no bug")?);
            anyhow::Ok(())
        })
    })?;
    for law in Law::ALL {
        let judged = counts.judged.get(&law).unwrap_or(&0);
        let excused = counts.excused.iter().filter(|((of, _), _)| *of == law);
        let excused = excused.map(|((_, why), count)| format!(", {count} excused as {why:?}"));
        println!("{law:?}: {judged} judged{}", excused.collect::<String>());
    }
    let (played, violations) = (
        progress.played.into_inner(),
        progress.violations.into_inner(),
    );
    let seconds = began.elapsed().as_secs();
    println!(
        "{played} cases in {:?} in {seconds} s; {violations} break a law",
        args.language
    );
    Ok(ExitCode::from(u8::from(violations > 0)))
}

#[tokio::main(flavor = "current_thread")]
async fn work(args: &Args, progress: &Progress) -> Result<Counts> {
    let (mut judge, mut counts) = (Judge::new(args.language), Counts::default());
    judge.is_traced = args.trace;
    while progress.violations.load(Ordering::Relaxed) < args.violations
        && let Some((name, case)) = args.case(progress.next.fetch_add(1, Ordering::Relaxed))?
    {
        let verdict = judge.judge(&case).await?;
        progress.played.fetch_add(1, Ordering::Relaxed);
        counts.add(&verdict.counts);
        let Some(first) = verdict
            .violations
            .first()
            .filter(|first| args.law.is_none_or(|law| law == first.law))
        else {
            continue;
        };
        progress.violations.fetch_add(1, Ordering::Relaxed);
        let small = if args.trace {
            case
        } else {
            let breaks_law = async |case: &Case| {
                let violations = judge.judge(case).await?.violations;
                Ok(violations.first().map(|violation| violation.law) == Some(first.law))
            };
            shrink(case, breaks_law).await?
        };
        let again = judge.judge(&small).await?.violations;
        let what = again.first().map_or_else(
            || format!("{} (it does not repeat)", first.what),
            |violation| violation.what.clone(),
        );
        let json = serde_json::to_string(&small)?;
        println!(
            "{name} breaks the law {:?}: {what}\n{small}  {json}\n",
            first.law
        );
    }
    Ok(counts)
}

impl Args {
    /// The case with this number, and what to call it.
    fn case(&self, number: u64) -> Result<Option<(String, Case)>> {
        if self.files.is_empty() {
            let seed = self.seed + number;
            return Ok((number < self.seeds).then(|| (format!("seed {seed}"), generate(seed))));
        }
        let Some(file) = self.files.get(usize::try_from(number)?) else {
            return Ok(None);
        };
        Ok(Some((file.display().to_string(), Case::read(file)?)))
    }
}
