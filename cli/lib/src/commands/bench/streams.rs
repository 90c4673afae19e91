//! `bench streams`: steps emit pieces at a fixed rate, and each stream has a reader.
//!
//! A piece says when it was emitted. Worker and readers have the same clock, because both run on this machine.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use holdfast::{Client, Cx, Fail, Step, StepCx, StepError, Stream, Workflow, wire};
use holdfast_local::cluster::Process;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    cost::{as_float, with_cost},
    local::Local,
    results::{Measurement, histogram},
};
use crate::{
    output::{self, Failure},
    progress::Progress,
    words,
};

pub const SPEAKER: Workflow<Plan, ()> = Workflow::new("bench-streams");
pub const SPEAK: Step<Plan, ()> = Step::new("bench-emit");
/// The number of a piece, and when it was emitted, in microseconds after the beginning of its stream.
const PIECES: Stream<(u64, u64)> = Stream::new("bench-pieces");

/// The streams begin together, after this time and `START_TIME` for each of their runs.
const PAUSE: Duration = Duration::from_millis(500);
const START_TIME: Duration = Duration::from_millis(1);
/// Workers send the batches of a step at this interval. The beginnings are spread over it, so that batches do not come in
/// waves.
const SPREAD: Duration = Duration::from_millis(100);
/// The rate counts as reached if the readers get this share of it.
const REACHED_SHARE: f64 = 0.95;
/// How much longer than planned a step may take on a machine that is too slow.
const DELAY_MAX: Duration = Duration::from_mins(5);

/// What one step emits.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Plan {
    /// When the first piece is due, in Unix microseconds.
    begins_micros: u64,
    per_second: u32,
    pieces: u64,
}

impl Plan {
    /// When a piece is due, in microseconds after the beginning.
    fn due_micros(self, number: u64) -> u64 {
        number * 1_000_000 / u64::from(self.per_second)
    }

    fn elapsed_micros(self) -> u64 {
        unix_micros(SystemTime::now()).saturating_sub(self.begins_micros)
    }
}

fn unix_micros(time: SystemTime) -> u64 {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_micros()).unwrap_or(u64::MAX)
}

pub(crate) async fn speaker(cx: Cx, plan: Plan) -> Result<(), Fail> {
    let planned = Duration::from_micros(plan.due_micros(plan.pieces));
    Ok(cx.step(SPEAK, plan).timeout(planned + DELAY_MAX).await?)
}

pub(crate) async fn speak(cx: StepCx, plan: Plan) -> Result<(), StepError> {
    for number in 0..plan.pieces {
        let due = plan.begins_micros + plan.due_micros(number);
        let left = due.saturating_sub(unix_micros(SystemTime::now()));
        if left > 0 {
            tokio::time::sleep(Duration::from_micros(left)).await;
        }
        cx.emit(PIECES, (number, plan.elapsed_micros())).await?;
    }
    Ok(())
}

/// Counts the pieces of one stream that are missing or come twice.
#[derive(Debug, Default)]
struct Sequence {
    next: u64,
    lost: u64,
    repeated: u64,
}

impl Sequence {
    fn add(&mut self, number: u64) {
        if number < self.next {
            self.repeated += 1;
            return;
        }
        self.lost += number - self.next;
        self.next = number + 1;
    }

    fn end(&mut self, pieces: u64) {
        self.lost += pieces.saturating_sub(self.next);
    }
}

/// What the reader of one stream has got.
#[derive(Default)]
struct Reading {
    sequence: Sequence,
    batches: u64,
    /// The time from the call of `emit` to the reader, for each piece. A histogram for each stream would take more memory.
    latencies_micros: Vec<u64>,
    /// When the last piece has arrived, after the beginning of the stream.
    last_micros: u64,
}

/// Starts a run that emits ten pieces at once, and reads them.
pub(super) async fn read_short_stream(client: Client) -> Result<(), Failure> {
    let plan = Plan {
        begins_micros: 0,
        per_second: 1,
        pieces: 10,
    };
    start_and_read(client, plan).await.map(drop)
}

async fn start_and_read(client: Client, plan: Plan) -> Result<Reading, Failure> {
    let id = uuid::Uuid::now_v7().to_string();
    let run = client.start(SPEAKER, id, plan).await?;
    let (mut reader, mut reading) = (run.read(PIECES), Reading::default());
    while let Some(batch) = reader.next().await? {
        reading.last_micros = plan.elapsed_micros();
        reading.batches += 1;
        for (number, emitted_micros) in batch.pieces {
            reading.sequence.add(number);
            let latency = reading.last_micros.saturating_sub(emitted_micros);
            reading.latencies_micros.push(latency);
        }
    }
    reading.sequence.end(plan.pieces);
    Ok(reading)
}

#[derive(Debug, Clone, Copy)]
pub struct Streams {
    pub streams: u32,
    /// Pieces of each stream.
    pub per_second: u32,
}

/// The sums of all readings, beside those in a `Measurement`.
#[derive(Default)]
struct Totals {
    batches: u64,
    lost: u64,
    repeated: u64,
}

impl Streams {
    /// Puts load on the cluster without a result.
    pub async fn warm_up(self, client: &Client, duration: Duration) -> Result<(), Failure> {
        let _progress = Progress::spinner("warming up");
        self.run(client, duration, &mut Totals::default()).await?;
        Ok(())
    }

    /// Measures once and prints the result. It is an error if a piece was lost or repeated.
    pub async fn measure(
        self,
        local: &Local,
        client: &Client,
        worker: &Process,
        duration: Duration,
        as_json: bool,
    ) -> Result<Measurement, Failure> {
        let progress = Progress::spinner("measuring");
        let before = state_bytes(local, client).await?;
        let mut totals = Totals::default();
        let running = self.run(client, duration, &mut totals);
        let measurement = with_cost(Some(local), Some(worker), running).await?;
        let stored = state_bytes(local, client).await?.saturating_sub(before);
        drop(progress);
        self.print(&measurement, &totals, stored, as_json);
        if totals.lost + totals.repeated > 0 {
            let (lost, repeated) = (totals.lost, totals.repeated);
            return Err(Failure::error(format!(
                "the readers have missed {lost} pieces, and got {repeated} twice"
            )));
        }
        Ok(measurement)
    }

    async fn run(
        self,
        client: &Client,
        duration: Duration,
        totals: &mut Totals,
    ) -> Result<Measurement, Failure> {
        let first = SystemTime::now() + PAUSE + START_TIME * self.streams;
        let reader = |number| {
            let plan = Plan {
                begins_micros: unix_micros(first + SPREAD * number / self.streams),
                per_second: self.per_second,
                pieces: duration.as_secs() * u64::from(self.per_second),
            };
            tokio::spawn(start_and_read(client.clone(), plan))
        };
        let readings = futures::future::try_join_all((0..self.streams).map(reader)).await;
        let (mut latency, mut taken) = (histogram(), Duration::ZERO);
        for reading in readings.map_err(Failure::error)? {
            let reading = reading?;
            totals.batches += reading.batches;
            totals.lost += reading.sequence.lost;
            totals.repeated += reading.sequence.repeated;
            taken += Duration::from_micros(reading.last_micros);
            for micros in reading.latencies_micros {
                latency.saturating_record(micros);
            }
        }
        Ok(Measurement {
            name: format!("streams {} at {}/s", self.streams, self.per_second),
            unit: "piece",
            runs: latency.len(),
            steps: 0,
            duration: duration.max(taken / self.streams),
            latency,
            errors: totals.lost + totals.repeated,
            cost: None,
        })
    }

    fn print(self, measurement: &Measurement, totals: &Totals, stored_bytes: u64, as_json: bool) {
        let Totals {
            batches,
            lost,
            repeated,
        } = *totals;
        let pieces = measurement.runs;
        let per_piece = as_float(stored_bytes) / as_float(pieces.max(1));
        let rate = measurement.per_second(pieces);
        let planned = f64::from(self.streams) * f64::from(self.per_second);
        let is_reached = rate >= planned * REACHED_SHARE;
        if as_json {
            let mut result = measurement.json();
            result["streams"] = json!({
                "pieces": pieces, "batches": batches, "lost": lost, "repeated": repeated, "rate_reached": is_reached,
                "stored_bytes": stored_bytes, "stored_bytes_per_piece": per_piece,
            });
            output::print(result);
        } else {
            measurement.print_lines();
            output::print(format!(
                "    pieces   {pieces} in {batches} batches, {lost} lost, {repeated} repeated"
            ));
            let stored = words::size(stored_bytes);
            output::print(format!(
                "    stored   {stored} on a node, without its log; {per_piece:.1} bytes per piece"
            ));
        }
        if !is_reached {
            output::eprint(format!(
                "This machine did not reach the rate: the readers got {rate:.0} of {planned:.0} pieces a second"
            ));
        }
    }
}

/// The size of the rows on the disk of a node. A snapshot first writes those that are only in memory.
async fn state_bytes(local: &Local, client: &Client) -> Result<u64, Failure> {
    client
        .cluster_snapshot(wire::SnapshotRequest::default())
        .await?;
    Ok(local.state_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_a_missing_end_and_repeats_are_counted() {
        let mut sequence = Sequence::default();
        for number in [0, 1, 1, 4] {
            sequence.add(number);
        }
        sequence.end(6);
        assert_eq!((sequence.lost, sequence.repeated), (3, 1));
    }
}
