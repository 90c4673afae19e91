//! `Theatre`: a test cluster with a worker in one of the languages, and the bank.
//!
//! It serves many plays.

use std::{
    env,
    path::Path,
    process::Stdio,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use holdfast::{
    Client,
    testing::{Stage, TestCluster},
};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
    process::{Child, Command},
    task::JoinSet,
};

use crate::{bank::Bank, interpreter, job_type::JobType};

const CONNECTS_WITHIN: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Language {
    #[default]
    Rust,
    Python,
    Typescript,
}

pub(crate) struct Theatre {
    pub cluster: TestCluster,
    pub stage: Stage,
    pub client: Client,
    pub bank: Bank,
    pub job_type: Arc<JobType>,
    pub plays: u32,
    /// They end when they are dropped.
    _guest: Option<(Child, JoinSet<()>)>,
}

impl Theatre {
    pub async fn open(language: Language) -> Result<Self> {
        let cluster = TestCluster::new();
        let stage = Stage::of(&cluster);
        let (client, bank) = (cluster.client(), Bank::new(stage.clone()));
        let job_type = Arc::new(JobType::without_note());
        let guest = match language {
            Language::Rust => {
                let worker = interpreter::worker(&client, bank.clone(), &job_type);
                cluster.spawn(worker).await;
                None
            }
            Language::Python => Some(start_guest("python", &stage, &bank, &job_type).await?),
            Language::Typescript => {
                Some(start_guest("typescript", &stage, &bank, &job_type).await?)
            }
        };
        Ok(Self {
            cluster,
            stage,
            client,
            bank,
            job_type,
            plays: 0,
            _guest: guest,
        })
    }
}

/// The worker reaches the cluster and the bank through two ports.
async fn start_guest(
    language: &str,
    stage: &Stage,
    bank: &Bank,
    job_type: &JobType,
) -> Result<(Child, JoinSet<()>)> {
    let cluster_port = TcpListener::bind("127.0.0.1:0").await?;
    let bank_port = TcpListener::bind("127.0.0.1:0").await?;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("start-guest");
    let has_log = env::var_os("RUST_LOG").is_some();
    let mut guest = Command::new(&script)
        .arg(language)
        .env("HOLDFAST_ENDPOINTS", cluster_port.local_addr()?.to_string())
        .env("BANK_PORT", bank_port.local_addr()?.port().to_string())
        .env("NOTE_FILE", job_type.file())
        .stdin(Stdio::null())
        .stderr(if has_log {
            Stdio::inherit()
        } else {
            Stdio::null()
        })
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("cannot start {}", script.display()))?;
    let (mut servers, cluster, bank) = (JoinSet::new(), stage.clone(), bank.clone());
    servers.spawn(serve(cluster_port, move |socket| {
        forward(socket, cluster.clone())
    }));
    servers.spawn(serve(bank_port, move |socket| answer(socket, bank.clone())));
    let began = Instant::now();
    while stage.adopt_worker().await.is_err() {
        if guest.try_wait()?.is_some() || began.elapsed() > CONNECTS_WITHIN {
            bail!("the worker in {language} does not connect; RUST_LOG=info shows its log");
        }
    }
    Ok((guest, servers))
}

/// An error of a connection means that the worker has closed it.
async fn serve<F>(port: TcpListener, handle: impl Fn(TcpStream) -> F)
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    while let Ok((socket, _)) = port.accept().await {
        tokio::spawn(handle(socket));
    }
}

async fn forward(mut socket: TcpStream, stage: Stage) -> Result<()> {
    socket.set_nodelay(true)?;
    copy_bidirectional(&mut socket, &mut stage.connect()?).await?;
    Ok(())
}

/// A connection has one call and its answer, each as a line of JSON.
async fn answer(mut socket: TcpStream, bank: Bank) -> Result<()> {
    let mut line = String::new();
    BufReader::new(&mut socket).read_line(&mut line).await?;
    let answer = bank.call(serde_json::from_str(&line)?).await;
    Ok(socket.write_all(&serde_json::to_vec(&answer)?).await?)
}
