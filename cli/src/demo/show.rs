//! The show after the demo: starts orders and kills processes when the console asks for it, and measures what follows.
//!
//! Nodes pass the requests on (`holdfast_node::api::demo`). The scenario restarts whatever has exited.

use std::{
    cell::{Cell, RefCell},
    io,
    net::Ipv4Addr,
    path::PathBuf,
    time::{Duration, Instant},
};

use futures::future::try_join_all;
use holdfast::{Client, wire};
use holdfast_cli_lib::{local_cluster, output::Failure};
use holdfast_local::{
    cluster::{Cluster, Process},
    shop::{Audit as Effects, read_ledger},
};
use holdfast_node::api::demo::{self, Action, Reply, ShowTakeover};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpSocket, TcpStream},
    time::{sleep, timeout},
};

use super::{
    observe, order,
    scoreboard::{Progress, Scoreboard},
};

const ORDERS: usize = 50;
const OPEN_ORDERS_MAX: usize = 200;
/// The attribute by which the orders of a round are listed.
const ROUND: &str = "round";
const WATCH_EVERY: Duration = Duration::from_millis(200);
const POLL_EVERY: Duration = Duration::from_millis(40);
/// The leader may be the node that has to pass on the reply.
const KILL_DELAY: Duration = Duration::from_millis(100);
const ACTION_TIMEOUT: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
const REQUEST_BYTES_MAX: u64 = 64;

/// Nodes need the address when they start. It refuses connections until the show listens.
pub fn reserve_port() -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    Ok(socket)
}

pub struct Show<'a> {
    nodes: &'a Cluster,
    worker: &'a Process,
    client: &'a Client,
    ledger: PathBuf,
    board: RefCell<Scoreboard>,
    /// The action in progress. There is one at a time, so that a majority of the nodes is always left.
    action: Cell<Option<Action>>,
    problem: RefCell<Option<String>>,
    orders_started: Cell<usize>,
}

impl<'a> Show<'a> {
    pub fn new(
        nodes: &'a Cluster,
        worker: &'a Process,
        client: &'a Client,
        ledger: PathBuf,
    ) -> Self {
        Self {
            nodes,
            worker,
            client,
            ledger,
            board: RefCell::default(),
            action: Cell::default(),
            problem: RefCell::default(),
            orders_started: Cell::default(),
        }
    }

    /// Returns only if the show cannot go on.
    pub(crate) async fn run(&self, listener: TcpListener) -> Failure {
        tokio::select! {
            error = self.serve(listener) => error.into(),
            error = self.watch_orders() => error.into(),
            never = self.perform_actions() => never,
        }
    }

    async fn serve(&self, listener: TcpListener) -> io::Error {
        loop {
            match listener.accept().await {
                // A node that gets no reply tells its client.
                Ok((stream, _)) => drop(timeout(REQUEST_TIMEOUT, self.answer(stream)).await),
                Err(error) => return error,
            }
        }
    }

    async fn answer(&self, mut stream: TcpStream) -> io::Result<()> {
        let mut request = String::new();
        let mut reader = BufReader::new((&mut stream).take(REQUEST_BYTES_MAX));
        reader.read_line(&mut request).await?;
        let action: Option<Action> = serde_json::from_str(&request)?;
        let accepted = action.map_or(Ok(()), |action| self.accept(action));
        let reply: Reply = accepted.map(|()| demo::Show {
            busy: self.action.get().is_some(),
            problem: self.problem.borrow().clone(),
            orders: self.board.borrow().orders(),
            kills: self.board.borrow().kills(),
        });
        stream.write_all(&serde_json::to_vec(&reply)?).await
    }

    fn accept(&self, action: Action) -> Result<(), String> {
        if self.action.get().is_some() {
            return Err("the last action is still in progress; try again in a moment".to_owned());
        }
        let open = self.board.borrow().open_orders();
        if action == Action::StartOrders && open + ORDERS > OPEN_ORDERS_MAX {
            return Err(format!(
                "{open} orders are open; wait until some have ended"
            ));
        }
        if action == Action::KillLeader && self.nodes.ids().count() < 3 {
            return Err("no majority would be left; start the demo with --nodes 3".to_owned());
        }
        self.action.set(Some(action));
        self.problem.take();
        Ok(())
    }

    async fn perform_actions(&self) -> Failure {
        loop {
            sleep(POLL_EVERY).await;
            let Some(action) = self.action.get() else {
                continue;
            };
            let problem = match timeout(ACTION_TIMEOUT, self.perform(action)).await {
                Ok(performed) => performed.err().map(|failure| failure.message),
                Err(_) => Some(format!("it did not end within {ACTION_TIMEOUT:?}")),
            };
            self.problem.replace(problem);
            self.action.set(None);
        }
    }

    async fn perform(&self, action: Action) -> Result<(), Failure> {
        match action {
            Action::StartOrders => self.start_orders().await,
            Action::KillLeader => self.kill_leader().await,
            Action::KillWorker => self.kill_worker().await,
        }
    }

    async fn start_orders(&self) -> Result<(), Failure> {
        let round = i64::from(self.board.borrow_mut().prepare_round());
        let last = self.orders_started.get();
        self.orders_started.set(last + ORDERS);
        let starts = (1..=ORDERS).map(async |number| {
            let id = format!("{}{}", order::EXPRESS, last + number);
            let start = self.client.start(order::ORDER, &id, id.clone());
            start.attribute(ROUND, round).await?;
            self.board.borrow_mut().record_start(id);
            Ok::<_, Failure>(())
        });
        try_join_all(starts).await.map(drop)
    }

    async fn kill_leader(&self) -> Result<(), Failure> {
        self.wait_nodes().await?;
        let mut endpoints = self.nodes.endpoints();
        let leader = find_leader(&endpoints).await?;
        let node = self.nodes.ids().find(|id| u64::from(*id) == leader);
        let node =
            node.ok_or_else(|| Failure::error(format!("the demo has not started n{leader}")))?;
        endpoints.remove(usize::from(node) - 1);
        let others = Client::connect(&endpoints).await?;
        sleep(KILL_DELAY).await;
        let killed = self.kill(self.nodes.node(node), format!("n{node}"))?;
        // This reads each partition, which takes a leader that a majority confirms.
        while others
            .list_workflows(wire::ListWorkflowsRequest {})
            .await
            .is_err()
        {
            sleep(POLL_EVERY).await;
        }
        let outage = killed.elapsed();
        self.record_takeover(format!("n{}", find_leader(&endpoints).await?), outage);
        self.wait_nodes().await
    }

    /// Waits until all nodes run and are ready.
    async fn wait_nodes(&self) -> Result<(), Failure> {
        while !self.nodes.ids().all(|id| self.nodes.node(id).is_running()) {
            sleep(POLL_EVERY).await;
        }
        let ready = self.nodes.wait_ready(ACTION_TIMEOUT).await;
        ready.map_err(Failure::error)
    }

    async fn kill_worker(&self) -> Result<(), Failure> {
        let before = self.sessions().await?;
        let killed = self.kill(self.worker, "the worker".to_owned())?;
        let is_new =
            |session: &wire::WorkerInfo| before.iter().all(|old| old.process != session.process);
        loop {
            // The cluster lists a worker that is not connected until its leases have ended.
            let now = self.sessions().await?;
            if now.iter().any(is_new) && now.iter().all(|session| session.connected) {
                break;
            }
            sleep(POLL_EVERY).await;
        }
        self.record_takeover("a new worker".to_owned(), killed.elapsed());
        Ok(())
    }

    async fn sessions(&self) -> Result<Vec<wire::WorkerInfo>, Failure> {
        let listed = self.client.list_workers(wire::ListWorkersRequest {});
        let mut sessions = listed.await?.workers;
        sessions.retain(|session| session.queue == order::QUEUE);
        Ok(sessions)
    }

    /// Returns the time just before the signal.
    fn kill(&self, process: &Process, name: String) -> Result<Instant, Failure> {
        let killed = Instant::now();
        process.kill9().map_err(Failure::error)?;
        self.board.borrow_mut().record_kill(name);
        Ok(killed)
    }

    fn record_takeover(&self, by: String, after: Duration) {
        let seconds = after.as_secs_f64();
        let takeover = ShowTakeover { by, seconds };
        self.board.borrow_mut().record_takeover(takeover);
    }

    /// Lists the orders of the round until all have ended, and then compares them with the ledger of the shop.
    async fn watch_orders(&self) -> io::Error {
        loop {
            sleep(WATCH_EVERY).await;
            let Some(question) = self.board.borrow().question() else {
                continue;
            };
            let runs = self
                .client
                .runs()
                .attribute(ROUND, i64::from(question.round));
            // While the cluster does not answer, the figures stay as they are.
            let Ok(runs) = observe::list_all(runs).await else {
                continue;
            };
            let listed = runs.iter().map(|run| (run.id.clone(), Progress::of(run)));
            let mut board = self.board.borrow_mut();
            board.record_answer(question, &listed.collect());
            if board.needs_audit() && self.action.get() != Some(Action::StartOrders) {
                match read_ledger(&self.ledger) {
                    Ok(lines) => board.audit(&Effects::of(&lines)),
                    Err(error) => return error,
                }
            }
        }
    }
}

/// The leader of the first partition. A new client asks for it, because clients remember the answer for a while.
async fn find_leader(endpoints: &[String]) -> Result<u64, Failure> {
    let leader = local_cluster::wait_leader(&Client::connect(endpoints).await?).await;
    let leader = leader.ok_or_else(|| Failure::error("the cluster has no leader"))?;
    Ok(leader.node)
}
