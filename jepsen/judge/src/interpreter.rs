//! The worker in Rust, which interprets programs.
//!
//! `start-guest` names the same in Python and TypeScript.

use std::{
    cell::{Cell, RefCell},
    sync::Arc,
    time::Duration,
};

use futures::{FutureExt, TryFutureExt, future::LocalBoxFuture};
use holdfast::{
    Call, Client, Cx, Either, Entity, Fail, Found, GiveUp, Handler, Probe, Retry, Signal, Step,
    StepCx, StepError, StepResult, Undo, Worker, Workflow,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    bank::{self, Answer, Bank, Verb},
    case::{Flag, Job, Kind, Label, Op, default_note},
    job_type::JobType,
};

/// The labels of the operations whose success a program has seen. Those that it has then undone are negative.
pub type Receipts = Vec<Label>;

pub const PROGRAM: Workflow<Job, Receipts> = Workflow::new("program");
pub const ACCOUNT: Entity<Account> = Entity::new("account").idle_timeout(DAY);
pub const BOOK: Handler<Account, Job, String> = ACCOUNT.handler("book");
pub const UNBOOK: Handler<Account, Job, String> = ACCOUNT.handler("unbook");
pub const GO: Signal<bool> = Signal::new("go");
pub const DAY: Duration = Duration::from_secs(86_400);
pub const FIRST_VERSION: u32 = 1;
pub const VERSION_WITH_BUG: u32 = 2;
pub const FIXED_VERSION: u32 = 3;
/// The text of the panic of `bug`.
pub const BUG: &str = "a deployed bug";

const WIRE: Step<Job, Label> = Step::new("wire");
const MAIL: Step<Job, Label> = Step::new("mail");
const REFUND: Step<Undo<Job, Label>, ()> = Step::new("refund");
const FIND: Step<Probe<Job>, Found<Label>> = Step::new("find");
pub const STAND: Step<u32, ()> = Step::new("stand");
/// The number of steps in a crowd.
const CROWD: u32 = 1_005;
const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Account {
    pub bookings: Vec<Booking>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Booking {
    /// That of the request. It is negative for its undo.
    pub label: Label,
    pub receipts: Receipts,
}

pub fn worker(client: &Client, bank: Bank, job_type: &Arc<JobType>) -> Worker {
    let deployed = Arc::clone(job_type);
    let program = move |cx, job| program(Interpreter::new(cx, &deployed), job);
    let mut worker = Worker::new(client, "judge")
        .app(bank)
        .workflow(PROGRAM, program)
        .step(WIRE, async |cx, job: Job| pay(cx, job.label).await)
        .step(MAIL, async |cx, job: Job| pay(cx, job.label).await)
        .step(REFUND, refund)
        .step(FIND, find)
        .step(STAND, stand);
    for version in [FIRST_VERSION, VERSION_WITH_BUG, FIXED_VERSION] {
        let deployed = Arc::clone(job_type);
        let book = async move |account: &mut Account, cx, job| {
            book(account, Interpreter::new(cx, &deployed), job, version).await
        };
        worker = worker.entity(ACCOUNT.version(version).on(BOOK, book).on(UNBOOK, unbook));
    }
    worker
}

async fn call_bank(cx: &StepCx, verb: Verb, label: Label, key: &str) -> StepResult<Option<Label>> {
    let call = bank::Call {
        verb,
        label,
        key: key.to_owned(),
        fence: cx.fence(),
        run: cx.run_id().to_owned(),
    };
    match cx.app::<Bank>().call(call).await {
        Answer::Done(label) => Ok(Some(label)),
        Answer::Absent => Ok(None),
        Answer::Declined => Err(StepError::terminal("DECLINED", "the bank declines")),
        Answer::Error => Err(StepError::retryable("the bank does not answer")),
    }
}

async fn pay(cx: StepCx, label: Label) -> StepResult<Label> {
    let paid = call_bank(&cx, Verb::Pay, label, cx.idempotency_key()).await?;
    Ok(paid.expect("only a probe finds nothing"))
}

async fn refund(cx: StepCx, undo: Undo<Job, Label>) -> StepResult<()> {
    call_bank(&cx, Verb::Refund, undo.input.label, &undo.key).await?;
    Ok(())
}

async fn find(cx: StepCx, probe: Probe<Job>) -> StepResult<Found<Label>> {
    let found = call_bank(&cx, Verb::Find, probe.input.label, &probe.key).await?;
    Ok(found.map_or(Found::Absent, Found::Done))
}

/// A step of a crowd stays open until its second attempt.
async fn stand(cx: StepCx, _: u32) -> StepResult<()> {
    if cx.attempt() == 1 {
        return Err(StepError::retryable("it is crowded"));
    }
    Ok(())
}

async fn program(interpreter: Interpreter, job: Job) -> Result<Receipts, Fail> {
    let cx = &interpreter.cx;
    let (first, receipts): (usize, Receipts) = cx.folded().unwrap_or_default();
    interpreter.receipts.replace(receipts);
    for (position, op) in job.script.iter().enumerate().skip(first) {
        if op.op == Kind::Fold {
            return cx.fold((position + 1, interpreter.receipts.take())).await;
        }
        interpreter.perform(op).await?;
    }
    Ok(interpreter.receipts.take())
}

async fn book(
    account: &mut Account,
    interpreter: Interpreter,
    job: Job,
    version: u32,
) -> Result<String, Fail> {
    let interpreter = Interpreter {
        is_odd: account.bookings.len() % 2 == 1,
        has_bug: version == VERSION_WITH_BUG,
        ..interpreter
    };
    interpreter.run(&job.script).await?;
    account.bookings.push(Booking {
        label: job.label,
        receipts: interpreter.receipts.take(),
    });
    Ok("x".repeat(interpreter.reply_bytes.get()))
}

async fn unbook(account: &mut Account, _: Cx, job: Job) -> Result<String, Fail> {
    account.bookings.push(Booking {
        label: -job.label,
        receipts: Vec::new(),
    });
    Ok(String::new())
}

struct Interpreter {
    cx: Cx,
    is_odd: bool,
    has_bug: bool,
    has_note: bool,
    receipts: RefCell<Receipts>,
    reply_bytes: Cell<usize>,
}

impl Interpreter {
    fn new(cx: Cx, job_type: &JobType) -> Self {
        Self {
            cx,
            is_odd: false,
            has_bug: false,
            has_note: job_type.has_note(),
            receipts: RefCell::default(),
            reply_bytes: Cell::new(0),
        }
    }

    fn run<'a>(&'a self, script: &'a [Op]) -> LocalBoxFuture<'a, Result<(), Fail>> {
        async move {
            for op in script {
                self.perform(op).await?;
            }
            Ok(())
        }
        .boxed_local()
    }

    async fn perform(&self, op: &Op) -> Result<(), Fail> {
        let cx = &self.cx;
        match op.op {
            Kind::Pay => self.keep([self.pay(op).await?]),
            Kind::Map => self.keep(self.map(op).await?),
            Kind::Child => self.keep(self.child(op).await?),
            Kind::Detach | Kind::Start | Kind::Request | Kind::Send => {
                self.call_other_run(op).await?;
                self.keep([op.label]);
            }
            Kind::Undo => self.undo(op).await?,
            Kind::Catch => match self.run(op.script()).await {
                Err(failure) if failure.code != "CANCELLED" => self.run(&op.scripts[1]).await?,
                other => other?,
            },
            Kind::Parallel => {
                cx.branches(op.scripts.iter().map(|script| self.run(script)))
                    .await?;
            }
            Kind::Race => match cx
                .race(self.run(op.script()), self.run(&op.scripts[1]))
                .await
            {
                Either::Left(outcome) | Either::Right(outcome) => outcome?,
            },
            Kind::Crowd => self.crowd(op).await?,
            Kind::IfOdd if self.is_odd => self.run(op.script()).await?,
            Kind::Sleep => cx.sleep(2 * SECOND).await?,
            Kind::Signal => _ = cx.wait(GO).await?,
            Kind::Fail => return Err(Fail::new("DECIDED", "the program has decided so")),
            Kind::Bug if self.has_bug => panic!("{BUG}"),
            Kind::BadReply if self.has_bug => self.reply_bytes.set(300_000),
            Kind::IfOdd | Kind::Bug | Kind::BadReply | Kind::Fold => {}
        }
        Ok(())
    }

    fn keep(&self, receipts: impl IntoIterator<Item = Label>) {
        self.receipts.borrow_mut().extend(receipts);
    }

    fn job(&self, op: &Op) -> Job {
        let stamp = op.has(Flag::Stamp).then(|| self.cx.uuid().to_string());
        Job {
            label: op.label,
            stamp: stamp.unwrap_or_default(),
            script: op.script().to_vec(),
            note: default_note().filter(|_| self.has_note),
        }
    }

    /// The IDs of a play begin with its own prefix.
    fn id_in_play(&self, name: &str) -> String {
        let prefix = self.cx.run_id().split('-').next().unwrap_or_default();
        format!("{prefix}-{name}")
    }

    async fn pay(&self, op: &Op) -> Result<Label, Fail> {
        let label = op.label;
        if op.has(Flag::Inline) {
            // Without an input, the operator could not tell from the journal which payment it is.
            self.cx.set_attribute("note", i64::from(label));
            let call = self.cx.run("note", move |cx| pay(cx, label));
            return Ok(with_options(call, op).await?);
        }
        let mut call = self.cx.step(step_of(op), self.job(op));
        if op.has(Flag::Undo) {
            call = call.undo(REFUND);
        }
        if op.has(Flag::Probe) {
            call = call.reconcile(FIND);
        }
        Ok(with_options(call, op).await?)
    }

    async fn map(&self, op: &Op) -> Result<Receipts, Fail> {
        let stamp = self.job(op).stamp;
        let items = op.script().iter().map(|item| Job {
            stamp: stamp.clone(),
            ..self.job(item)
        });
        let mut map = self.cx.map(step_of(op), items.collect::<Vec<_>>());
        let item = &op.script()[0];
        if item.has(Flag::Undo) {
            map = map.undo(REFUND);
        }
        if item.has(Flag::AtMostOnce) {
            map = map.at_most_once();
        }
        Ok(map.max_in_flight(2).retry(retry_of(item)).await?)
    }

    async fn crowd(&self, op: &Op) -> Result<(), Fail> {
        let retry = Retry::fixed(SECOND).without_jitter();
        let steps = (0..CROWD).map(|number| {
            let step = self.cx.step(STAND, number).retry(retry.clone());
            step.err_into().boxed_local()
        });
        self.cx
            .branches(steps.chain([self.run(op.script())]))
            .await?;
        Ok(())
    }

    fn new_child(&self, op: &Op) -> holdfast::Child<Receipts> {
        let mut child = self.cx.child(PROGRAM, self.job(op));
        if op.has(Flag::OwnId) {
            child = child.id(format!("{}~c{}", self.cx.run_id(), op.label));
        }
        if op.has(Flag::Timeout) {
            child = child.timeout(TIMEOUT);
        }
        child
    }

    async fn child(&self, op: &Op) -> Result<Receipts, Fail> {
        let child = self.new_child(op);
        Ok(if op.has(Flag::Retry) {
            child.retry(Retry::fixed(SECOND).max_attempts(2)).await?
        } else {
            child.await?
        })
    }

    async fn call_other_run(&self, op: &Op) -> Result<(), Fail> {
        if op.op == Kind::Detach {
            self.new_child(op).detached().await?;
            return Ok(());
        }
        if op.op == Kind::Start {
            let id = self.id_in_play(&format!("r{}", op.label));
            self.cx.start(PROGRAM, &id, self.job(op));
            return Ok(());
        }
        let mut request = self
            .cx
            .request(&self.id_in_play(&op.name), BOOK, self.job(op));
        if op.has(Flag::KeyName) {
            request = request.key_name(op.label);
        }
        if op.has(Flag::Undo) {
            request = request.undo(UNBOOK);
        }
        if op.has(Flag::Timeout) {
            request = request.timeout(TIMEOUT);
        }
        if op.op == Kind::Send {
            request.send();
        } else {
            request.await?;
        }
        Ok(())
    }

    async fn undo(&self, op: &Op) -> Result<(), Fail> {
        let (mark, first) = (self.cx.mark(), self.receipts.borrow().len());
        self.run(op.script()).await?;
        self.cx.undo_to(mark).await?;
        for receipt in &mut self.receipts.borrow_mut()[first..] {
            *receipt = -receipt.abs();
        }
        Ok(())
    }
}

fn step_of(op: &Op) -> Step<Job, Label> {
    if op.name == WIRE.name() { WIRE } else { MAIL }
}

fn retry_of(op: &Op) -> Retry {
    let attempts = if op.has(Flag::AtMostOnce) { 1 } else { 3 };
    let then = if op.has(Flag::Pause) {
        GiveUp::Pause
    } else {
        GiveUp::Fail
    };
    Retry::fixed(SECOND).max_attempts(attempts).then(then)
}

fn with_options<I: holdfast::Data>(mut call: Call<I, Label>, op: &Op) -> Call<I, Label> {
    if op.has(Flag::AtMostOnce) {
        call = call.at_most_once();
    }
    if op.has(Flag::KeyName) {
        call = call.key_name(op.label);
    }
    call.retry(retry_of(op))
}

/// The label in the input of an operation, a run or a request.
pub fn label_in(input: &[u8]) -> Option<Label> {
    let job: Value = serde_json::from_slice(input).ok()?;
    Label::try_from(job.get("label")?.as_i64()?).ok()
}
