//! Durable execution: crashes happen, your workflow keeps going.
//!
//! A *workflow* is an async function that survives crashes. It calls *steps*, waits for timers and signals, and can run
//! for years. Holdfast records the result of each step. If a worker dies, another one continues the workflow exactly
//! where it stopped. *Steps* are ordinary async functions that do the actual work, such as calling an API. Failed steps
//! are retried.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use holdfast::{Client, Cx, Fail, Step, Worker, Workflow};
//!
//! const HELLO: Workflow<String, String> = Workflow::new("hello");
//! const GREET: Step<String, String> = Step::new("greet");
//!
//! async fn hello(cx: Cx, name: String) -> Result<String, Fail> {
//!     let greeting = cx.step(GREET, name).await?; // recorded, and never repeated
//!     cx.sleep(Duration::from_secs(10)).await?; // needs no worker
//!     Ok(format!("{greeting}, ten seconds later"))
//! }
//!
//! # async fn demo() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::from_env().await?;
//! let worker = Worker::new(&client, "greetings")
//!     .workflow(HELLO, hello)
//!     .step(GREET, async |_, name: String| Ok(format!("hello, {name}")));
//! tokio::spawn(worker.run());
//! let run = client.start(HELLO, "hello-1", "world".to_string()).await?;
//! println!("{}", run.result().await?);
//! # Ok(()) }
//! ```
//!
//! Start a server with `holdfast dev` to try this. [`Client::from_env`] finds it, unless the variable
//! `HOLDFAST_ENDPOINTS` names other servers.
//!
//! # Workflow functions are replayed
//!
//! To continue a workflow, a worker executes its function again from the beginning, and steps that were recorded return
//! their results at once. The function therefore has to make the same decisions each time. It reads the time and random
//! numbers with [`Cx::now`] and [`Cx::random`], and leaves everything else that may change to steps. A loop over a
//! `HashMap` has another order in each process, so use a `BTreeMap` or a `Vec`. For logs use `tracing`: a replay does
//! not emit the same events again.
//!
//! # Where to start
//!
//! | To | use |
//! |---|---|
//! | name workflows, steps, signals and views | [`Workflow`], [`Step`], [`Signal`], [`View`] |
//! | name requests and streams | [`Request`], [`Stream`] |
//! | write a workflow function | [`Cx`] |
//! | start other runs and use their results | [`Cx::child`] |
//! | wait for a signal or an approval | [`Cx::wait`] |
//! | ask a run, and get its reply | [`Run::request`], [`Cx::receive`] |
//! | show what a step produces while it runs | [`StepCx::emit`], [`Run::read`] |
//! | run several operations at the same time | [`Cx::join`], [`Cx::join_all`] |
//! | run a few operations at a time, or until enough have succeeded | [`Cx::branches`] |
//! | execute a step for many items | [`Cx::map`] |
//! | run a loop for years | [`Cx::fold`] |
//! | write a step | [`StepCx`], and [`ResultExt`] for its errors |
//! | continue work that a step has started elsewhere | [`StepCx::save`] |
//! | wait for the first of several operations | [`Cx::race`], [`Cx::select`] |
//! | undo steps of a failed run | [`Call::undo`] |
//! | undo steps and go on | [`Cx::undo_to`] |
//! | change the code of a workflow with open runs | [`Cx::patched`] |
//! | execute workflows and steps | [`Worker`] |
//! | start runs, send signals and read results | [`Client`], [`Run`] |
//! | start runs at certain times | [`Client::create_schedule`] |
//! | call an API with a rate limit | [`Call::limit`], [`Worker::limit`] |
//! | encrypt payloads | [`Codec`] |
//! | list and change many runs | [`Client::runs`], [`Client::batch`] |
//! | test workflows without a server | the module `testing`, with the feature of this name |
//!
//! The example `order.rs` in the folder `examples` shows a complete program. `fenced_receiver.rs` shows how a database
//! can make sure that two attempts of a step have one effect.

#![warn(
    missing_docs,
    missing_debug_implementations,
    clippy::missing_errors_doc
)]

mod admin;
mod attribute;
mod backoff;
mod batch;
mod call;
mod client;
mod codec;
mod cx;
mod debug;
mod digest;
mod endpoints;
mod entity;
mod error;
mod folder;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzzing;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod host;
mod id;
mod journal;
mod marks;
mod names;
mod notice;
mod profile;
#[cfg(feature = "run-export")]
#[doc(hidden)]
pub mod run_export;
mod schedules;
mod shape;
mod status;
mod step_cx;
#[cfg(feature = "testing")]
pub mod testing;
mod time;
mod trouble;
mod unread_fields;
mod waits;
mod worker;

/// The raw messages of the gRPC interface, for tools. Methods such as [`Run::describe`] return them.
pub use holdfast_proto::v1 as wire;

pub use attribute::Attribute;
pub use batch::{Batch, Each};
pub use client::{
    Choice, Client, ClientBuilder, DeadLetter, Ended, EntityHandle, ListedError, Outgoing,
    OutgoingRequest, Reader, RequestError, RestartFrom, Run, RunHistory, RunSummary, Runs,
    SentRequest, Settle, Start, StartOverlap, StoredState, StreamBatch, Watch,
};
pub use codec::Codec;
pub use cx::{
    AnyReceived, Branches, Call, Child, Cx, DetachedChild, Either, FallibleWait, GiveUp, MapCall,
    Mark, Op, Receive, Received, Replier, RequestCall, RequestKind, Requests, Retry,
    SettledBranches, SettledMapCall, TimedReceive, Wait,
};
pub use entity::{Entity, Handler, Handlers};
pub use error::{
    Cancelled, ChildFailed, ClientError, EndsRun, Fail, HasCauses, ResultExt, RunError, StepError,
    StepFailed, StepResult, WaitFailed,
};
pub use id::IntoId;
pub use names::{Data, Found, Probe, Request, Signal, Step, Stream, Undo, View, Workflow};
pub use profile::{Profile, Setting};
pub use schedules::{NewSchedule, Overlap, Schedule, ScheduledTime};
pub use status::Status;
pub use step_cx::StepCx;
pub use trouble::TroubleNotice;
pub use waits::{OpenWait, Resolve, Waits};
pub use worker::{LimitSpec, Stuck, Worker};
