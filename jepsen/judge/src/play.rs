//! `Play`: lets the history of a case happen, fixes all faults, and lets the operator repair what is left.

use std::{collections::BTreeMap, time::Duration, time::SystemTime};

use anyhow::{Result, anyhow, bail};
use holdfast::{ClientError, Run, Status, wire::RequestState};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::{
    case::{Case, Event, Flag, Job, Kind, Label, Op},
    evidence::{Evidence, Letter, RefusedMistake, SeenRun},
    interpreter::{
        ACCOUNT, BOOK, Booking, DAY, FIRST_VERSION, FIXED_VERSION, PROGRAM, VERSION_WITH_BUG,
        label_in,
    },
    theatre::Theatre,
};

/// Programs wait for a minute at most. Later timers are those of idle entities.
const HORIZON: Duration = Duration::from_secs(120);
/// A step may be slower than the timers of programs, but not than the minute for which a handler waits for a request.
const OVERTAKING: Duration = Duration::from_secs(6);
const MOVES_MAX: u32 = 2_000;
const ROUNDS_MAX: u32 = 60;
const MISTAKES: [&str; 2] = ["HANDLER_BUG", "REPLY_TOO_LARGE"];

pub(crate) struct Play<'a> {
    pub theatre: &'a Theatre,
    pub case: &'a Case,
    pub evidence: Evidence,
    /// The current version of the entity.
    pub version: u32,
    /// How often the operator has tried each run and dead letter again since the fix.
    pub tries: BTreeMap<String, u32>,
    /// How long the ledger was when a request was last seen as refused.
    refused_at: BTreeMap<Label, usize>,
    /// The bookings of the entities that have been idle for a day, and end as soon as their last request has stopped.
    ending: BTreeMap<String, Vec<Booking>>,
    prefix: String,
    began: SystemTime,
    dice: StdRng,
    is_traced: bool,
}

/// With `is_traced`, it prints the runs whenever the operator looks at them, and their journals at the end.
pub(crate) async fn play(theatre: &mut Theatre, case: &Case, is_traced: bool) -> Evidence {
    theatre.plays += 1;
    theatre.bank.open_for(case);
    theatre.job_type.reset();
    let mut play = Play {
        theatre,
        case,
        evidence: Evidence::default(),
        version: 0,
        tries: BTreeMap::new(),
        refused_at: BTreeMap::new(),
        ending: BTreeMap::new(),
        prefix: format!("p{}", theatre.plays),
        began: theatre.cluster.now(),
        dice: StdRng::seed_from_u64(case.order),
        is_traced,
    };
    if let Err(trouble) = play.perform().await {
        play.evidence.trouble = Some(format!("{trouble:#}"));
    }
    play.evidence.ledger = play.theatre.bank.ledger();
    play.evidence
}

impl Play<'_> {
    async fn perform(&mut self) -> Result<()> {
        self.deploy(FIRST_VERSION);
        for moment in &self.case.history {
            self.make_moves(moment.after).await?;
            self.let_happen(&moment.event).await?;
        }
        self.make_moves(None).await?;
        self.observe().await?;
        self.theatre.bank.fix();
        self.tries.clear();
        if self.version == VERSION_WITH_BUG {
            self.deploy(FIXED_VERSION);
        }
        self.repair().await?;
        self.theatre.stage.cancel_crash();
        self.pass_day().await?;
        let states = self.bookings().await?;
        self.evidence
            .bookings
            .extend(states.into_values().flatten());
        Ok(())
    }

    async fn repair(&mut self) -> Result<()> {
        for _ in 0..ROUNDS_MAX {
            self.make_moves(None).await?;
            if !self.operate().await? {
                return Ok(());
            }
        }
        bail!("the operator still has work after {ROUNDS_MAX} rounds")
    }

    pub fn trace(&self, line: impl FnOnce() -> String) {
        if self.is_traced {
            #[expect(clippy::print_stderr, reason = "a person has asked for the trace")]
            {
                eprintln!("{}", line());
            }
        }
    }

    pub async fn rest(&self) -> Result<()> {
        self.theatre.stage.rest().await.map_err(|why| anyhow!(why))
    }

    /// Lets this number of steps and timers end, or all of them.
    async fn make_moves(&mut self, count: Option<u32>) -> Result<()> {
        let Theatre { stage, bank, .. } = self.theatre;
        for _ in 0..count.unwrap_or(MOVES_MAX) {
            self.rest().await?;
            let held = bank.count_held();
            let horizon = if held == 0 { HORIZON } else { OVERTAKING };
            let timer = stage.next_event().filter(|span| *span <= horizon);
            if held == 0 && timer.is_none() {
                return Ok(());
            }
            match self
                .dice
                .random_range(0..held + usize::from(timer.is_some()))
            {
                position if position < held => bank.release(position),
                _ => stage.jump(horizon),
            }
        }
        if count.is_none() {
            bail!("the programs still move after {MOVES_MAX} steps and timers");
        }
        self.rest().await
    }

    async fn let_happen(&mut self, event: &Event) -> Result<()> {
        self.trace(|| format!("event {event:?}"));
        let stage = &self.theatre.stage;
        match event {
            Event::Client(op) => self.call_as_client(op).await?,
            Event::Crash => stage.crash(),
            Event::CrashBefore(commit) => stage.crash_before(*commit),
            Event::CrashAfter(commit) => stage.crash_after(*commit),
            Event::DeployBug => self.deploy(VERSION_WITH_BUG),
            Event::RollBack => self.deploy(FIRST_VERSION),
            Event::ChangeType => {
                self.theatre.job_type.change()?;
                stage.crash();
            }
            Event::Cancel(label) => may_be_refused(self.root(*label).cancel("").await)?,
            Event::Terminate(label) => may_be_refused(self.root(*label).terminate("a test").await)?,
            Event::TerminateEntity(name) => {
                may_be_refused(self.run(&self.id_of(name)).terminate("a test").await)?;
            }
            Event::Idle => {
                self.make_moves(None).await?;
                self.observe().await?;
                self.pass_day().await?;
            }
            Event::Operate => _ = self.operate().await?,
        }
        Ok(())
    }

    fn deploy(&mut self, version: u32) {
        self.theatre.cluster.deploy(ACCOUNT.name(), version);
        self.version = version;
    }

    fn id_of(&self, name: &str) -> String {
        format!("{}-{name}", self.prefix)
    }

    pub fn run(&self, id: &str) -> Run<serde_json::Value> {
        self.theatre.client.run_json(id)
    }

    fn root(&self, label: Label) -> Run<serde_json::Value> {
        self.run(&self.id_of(&format!("r{label}")))
    }

    async fn call_as_client(&mut self, op: &Op) -> Result<()> {
        let client = &self.theatre.client;
        let job = Job {
            label: op.label,
            stamp: String::new(),
            script: op.script().to_vec(),
            note: None,
        };
        if op.op == Kind::Start {
            client.start(PROGRAM, self.root(op.label).id(), job).await?;
            return Ok(());
        }
        let entity = client.entity(ACCOUNT, self.id_of(&op.name));
        let request = entity.request(BOOK, job).id(format!("q{}", op.label));
        match request.send().await {
            Ok(_) => _ = self.evidence.replies.insert(op.label, false),
            Err(_) if entity.run().status().await? == Status::Terminated => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Keeps the bookings of the entities that end meanwhile.
    async fn pass_day(&mut self) -> Result<()> {
        self.ending = self.bookings().await?;
        self.theatre.cluster.advance(DAY + HORIZON).await;
        self.keep_ended_bookings().await
    }

    async fn keep_ended_bookings(&mut self) -> Result<()> {
        for (id, bookings) in std::mem::take(&mut self.ending) {
            match self.run(&id).status().await? {
                Status::Completed => self.evidence.bookings.extend(bookings),
                Status::Undoing => _ = self.ending.insert(id, bookings),
                _ => {}
            }
        }
        Ok(())
    }

    /// The bookings of each entity that was last seen with a state.
    async fn bookings(&self) -> Result<BTreeMap<String, Vec<Booking>>> {
        let mut bookings = BTreeMap::new();
        for run in self.evidence.runs.iter().filter(|run| run.label.is_none()) {
            if self.run(&run.id).status().await? != Status::Completed {
                let state = self.theatre.client.entity(ACCOUNT, &run.id).state().await?;
                bookings.insert(run.id.clone(), state.bookings);
            }
        }
        Ok(bookings)
    }

    /// Reads all runs of the play, and notes what they report.
    pub async fn observe(&mut self) -> Result<()> {
        self.keep_ended_bookings().await?;
        let mut list = self.theatre.client.runs().started_after(self.began);
        let mut summaries = list.page().await?.unwrap_or_default();
        summaries.retain(|run| run.id.starts_with(&self.id_of("")));
        summaries.sort_by(|one, other| one.id.cmp(&other.id));
        let mut runs = Vec::new();
        for summary in summaries {
            let run = self.see(summary.id, summary.status).await?;
            self.note_reports(&run)?;
            runs.push(run);
        }
        self.evidence.runs = runs;
        self.note_refusals().await
    }

    async fn see(&self, id: String, status: Status) -> Result<SeenRun> {
        let run = self.run(&id);
        let description = run.describe_with_input().await?;
        let mut letters = Vec::new();
        if description.losses.iter().any(|loss| loss.dead_letters > 0) {
            for letter in run.dead_letters().await? {
                let label = letter
                    .input
                    .and_then(|input| label_in(input.get().as_bytes()));
                letters.push(Letter {
                    label: label.ok_or_else(|| anyhow!("a dead letter of {id} has no input"))?,
                    id: letter.id,
                    code: letter.code,
                    is_automatic: letter.automatic_retry,
                });
            }
        }
        if self.is_traced {
            let (why, journal) = (run.explain().await?, self.theatre.cluster.journal(&id));
            self.trace(|| format!("{id}: {why}; {letters:?}\n{journal}"));
        }
        Ok(SeenRun {
            label: label_in(&description.input),
            id,
            status,
            description,
            letters,
        })
    }

    fn note_reports(&mut self, run: &SeenRun) -> Result<()> {
        let description = &run.description;
        let reports = self.evidence.reports.entry(run.id.clone()).or_default();
        let dropped = description.losses.iter().filter(|loss| loss.dropped > 0);
        reports.extend(dropped.map(|loss| loss.code.clone()));
        if !description.not_undone.is_empty() {
            reports.insert("NOT_UNDONE".to_owned());
        }
        if let (Some(label), Status::Completed) = (run.label, run.status)
            && self.case.op(label).is_some_and(|op| op.op != Kind::Child)
        {
            let generation = description.summary.as_ref().map_or(0, |run| run.generation);
            let receipts = serde_json::from_slice(&description.output)?;
            let key = (run.id.clone(), generation);
            self.evidence.completed.insert(key, (label, receipts));
        }
        Ok(())
    }

    async fn note_refusals(&mut self) -> Result<()> {
        let letters = self.evidence.runs.iter().flat_map(|run| &run.letters);
        let mut refusals: BTreeMap<Label, String> = letters
            .map(|letter| (letter.label, letter.code.clone()))
            .collect();
        for root in self.case.roots() {
            if self.evidence.replies.get(&root.label) != Some(&false) {
                continue;
            }
            let entity = self.theatre.client.entity(ACCOUNT, self.id_of(&root.name));
            let request = entity.sent_request(BOOK, &format!("q{}", root.label));
            let status = request.status_within(Duration::ZERO).await?;
            let has_reply = status.state() == RequestState::Replied;
            self.evidence.replies.insert(root.label, has_reply);
            refusals.extend(status.refusal.map(|refusal| (root.label, refusal.code)));
        }
        let payments = self.theatre.bank.ledger().payments;
        for (request, code) in refusals {
            let first = self.refused_at.insert(request, payments.len()).unwrap_or(0);
            let made = payments[first..].iter().map(|payment| payment.label);
            let staying = made.filter(|payment| self.stays_in(request, *payment));
            let mistakes: Vec<RefusedMistake> = staying
                .filter(|_| MISTAKES.contains(&code.as_str()))
                .map(|payment| RefusedMistake { request, payment })
                .collect();
            self.evidence.refused_mistakes.extend(mistakes);
        }
        Ok(())
    }

    /// Whether the handler of this request makes the payment itself, and without an undo.
    fn stays_in(&self, request: Label, payment: Label) -> bool {
        let path = self.case.path_to(payment);
        let unit = path.iter().rfind(|op| op.is_unit());
        unit.is_some_and(|unit| unit.label == request)
            && path.last().is_some_and(|op| !op.has(Flag::Undo))
    }
}

/// The run may have ended, or not exist yet.
fn may_be_refused(result: Result<Status, ClientError>) -> Result<()> {
    match result {
        Ok(_) | Err(ClientError::Refused { .. } | ClientError::NotFound(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
