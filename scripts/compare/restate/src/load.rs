//! Each caller invokes a handler, checks its output, and invokes the next one.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use tokio::task::JoinSet;

pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// As in `scripts/compare/loads.py`.
const ORDER_CENTS: u64 = 2190;

#[derive(Clone, Copy, clap::ValueEnum)]
enum Kind {
    Steps,
    /// Only the service in TypeScript has it
    Orders,
    Payload,
    Children,
    Counter,
}

#[derive(clap::Args)]
pub struct Load {
    kind: Kind,
    /// Steps or children of a run, or the number of counters
    #[arg(long)]
    size: u64,
    #[arg(long)]
    callers: usize,
    #[arg(long)]
    secs: u64,
    /// Duration of the load before the measurement in seconds
    #[arg(long)]
    warm_up: u64,
    /// Address of a server (repeatable)
    #[arg(long, required = true)]
    ingress: Vec<String>,
}

#[derive(serde::Serialize)]
pub struct Measurement {
    runs_per_s: f64,
    p50_ms: f64,
    p99_ms: f64,
}

impl Load {
    pub async fn measure(self) -> Result<Measurement, Failure> {
        let callers = Arc::new(Callers {
            load: self,
            client: reqwest::Client::new(),
            next_request: AtomicU64::new(0),
            replies: Mutex::default(),
        });
        callers.call_for(callers.load.warm_up).await?;
        let measurement = callers.call_for(callers.load.secs).await?;
        callers.verify_counters()?;
        Ok(measurement)
    }
}

struct Callers {
    load: Load,
    client: reqwest::Client,
    /// The counters get their requests in turn.
    next_request: AtomicU64,
    /// The sums that each counter has returned.
    replies: Mutex<HashMap<u64, Vec<u64>>>,
}

impl Callers {
    async fn call_for(self: &Arc<Self>, secs: u64) -> Result<Measurement, Failure> {
        let started = Instant::now();
        let end = started + Duration::from_secs(secs);
        let mut callers = JoinSet::new();
        for ingress in self.load.ingress.iter().cycle().take(self.load.callers) {
            callers.spawn(self.clone().call_until(ingress.clone(), end));
        }
        let mut micros = Histogram::<u64>::new(3)?;
        while let Some(latencies) = callers.join_next().await {
            micros.add(latencies??)?;
        }
        Ok(Measurement {
            runs_per_s: micros.len() as f64 / started.elapsed().as_secs_f64(),
            p50_ms: micros.value_at_quantile(0.5) as f64 / 1e3,
            p99_ms: micros.value_at_quantile(0.99) as f64 / 1e3,
        })
    }

    async fn call_until(
        self: Arc<Self>,
        ingress: String,
        end: Instant,
    ) -> Result<Histogram<u64>, Failure> {
        let mut micros = Histogram::new(3)?;
        while Instant::now() < end {
            let started = Instant::now();
            self.call(&ingress).await?;
            micros.record(started.elapsed().as_micros().try_into()?)?;
        }
        Ok(micros)
    }

    async fn call(&self, ingress: &str) -> Result<(), Failure> {
        let size = self.load.size;
        let (handler, expected) = match self.load.kind {
            Kind::Steps => ("Bench/steps", (0..size).sum()),
            Kind::Orders => ("Bench/orders", ORDER_CENTS * (1..=size).sum::<u64>()),
            Kind::Payload => ("Bench/payload", size),
            Kind::Children => ("Bench/children", size),
            Kind::Counter => return self.add_to_next_counter(ingress).await,
        };
        let output = self.invoke(ingress, handler, size).await?;
        if output != expected {
            return Err(format!("{handler} has returned {output} instead of {expected}").into());
        }
        Ok(())
    }

    async fn add_to_next_counter(&self, ingress: &str) -> Result<(), Failure> {
        let counter = self.next_request.fetch_add(1, Ordering::Relaxed) % self.load.size;
        let handler = format!("Counter/{counter}/add");
        let sum = self.invoke(ingress, &handler, 1).await?;
        let mut replies = self.replies.lock().expect("no caller panics");
        replies.entry(counter).or_default().push(sum);
        Ok(())
    }

    async fn invoke(&self, ingress: &str, handler: &str, input: u64) -> Result<u64, Failure> {
        let request = self.client.post(format!("http://{ingress}/{handler}"));
        let response = request.json(&input).send().await?;
        let status = response.status();
        if !status.is_success() {
            return Err(format!("{handler}: {status}: {}", response.text().await?).into());
        }
        Ok(response.json().await?)
    }

    /// If each request was handled once, the replies of a counter are 1 to n.
    fn verify_counters(&self) -> Result<(), Failure> {
        for (counter, sums) in self.replies.lock().expect("no caller panics").iter_mut() {
            sums.sort_unstable();
            if !sums.iter().copied().eq(1..=sums.len() as u64) {
                return Err(format!("counter {counter} has lost or repeated a request").into());
            }
        }
        Ok(())
    }
}
