//! The simulated network: listeners, connections, and links that delay, lose and cut packets.
//!
//! A connection behaves like TCP. A lost packet arrives late, and so does everything after it. When a process ends, its
//! connections are reset. A machine without power and a cut link do not answer at all.

mod endpoints;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    sync::Arc,
    task::Waker,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{Dice, now_ms, trace};

pub use endpoints::{Connection, Listener};
pub(crate) use endpoints::{Connector, connect};

/// How long a lost packet takes longer.
const RESEND_MS: u64 = 200;
/// How many connections can wait to be accepted.
const BACKLOG_MAX: usize = 128;

/// One direction of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link {
    /// The smallest value is 1.
    pub delay_ms_min: u64,
    pub delay_ms_max: u64,
    /// How many of 1,000 packets are lost and sent again.
    pub lost_permille: u64,
    pub is_cut: bool,
}

impl Link {
    pub const GOOD: Self = Self {
        delay_ms_min: 1,
        delay_ms_max: 2,
        lost_permille: 0,
        is_cut: false,
    };
}

thread_local! {
    static NET: Mutex<Net> = Mutex::new(Net::default());
}

struct Net {
    rng: Dice,
    links: BTreeMap<(u64, u64), Link>,
    default_link: Link,
    without_power: BTreeSet<u64>,
    listeners: BTreeMap<String, Arc<ListenQueue>>,
    /// The node of each address, whether a process listens there or not.
    hosts: BTreeMap<String, u64>,
    connections: BTreeMap<u64, [Arc<Mutex<Pipe>>; 2]>,
    events: BTreeMap<(u64, u64), Event>,
    next: u64,
}

impl Default for Net {
    fn default() -> Self {
        Self {
            rng: Dice::new(0),
            links: BTreeMap::new(),
            default_link: Link::GOOD,
            without_power: BTreeSet::new(),
            listeners: BTreeMap::new(),
            hosts: BTreeMap::new(),
            connections: BTreeMap::new(),
            events: BTreeMap::new(),
            next: 0,
        }
    }
}

/// What arrives at a given time.
enum Event {
    Connect {
        from: u64,
        address: String,
        answer: oneshot::Sender<io::Result<Connection>>,
    },
    Connected {
        connection: io::Result<Connection>,
        answer: oneshot::Sender<io::Result<Connection>>,
    },
    Packet(Arc<Mutex<Pipe>>),
}

#[derive(Debug)]
enum Packet {
    Data(Bytes),
    End,
    Reset,
}

/// One direction of a connection.
struct Pipe {
    id: u64,
    from: u64,
    to: u64,
    in_transit: VecDeque<Packet>,
    /// When the last packet in transit arrives. No other packet overtakes it.
    last_arrival: u64,
    /// How many packets wait until the link works again.
    held: usize,
    arrived: VecDeque<Bytes>,
    bytes: usize,
    ended: bool,
    reset: bool,
    /// Whether the reader was dropped.
    closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

struct ListenQueue {
    node: u64,
    queue: Mutex<VecDeque<Connection>>,
    waker: Mutex<Option<Waker>>,
    closed: Mutex<bool>,
}

fn with_net<T>(look: impl FnOnce(&mut Net) -> T) -> T {
    NET.with(|net| look(&mut net.lock()))
}

/// Replaces the network by an empty one.
pub fn reset(seed: u64, default_link: Link) {
    with_net(|net| {
        *net = Net {
            rng: Dice::new(seed),
            default_link,
            ..Net::default()
        }
    });
}

impl Net {
    fn link(&self, from: u64, to: u64) -> Link {
        if from == to {
            return Link::GOOD;
        }
        *self.links.get(&(from, to)).unwrap_or(&self.default_link)
    }

    /// When a packet that is sent now arrives. `None`: the link is cut.
    fn arrival(&mut self, from: u64, to: u64) -> Option<u64> {
        let link = self.link(from, to);
        if link.is_cut || self.without_power.contains(&to) || self.without_power.contains(&from) {
            return None;
        }
        let mut delay = self
            .rng
            .between(link.delay_ms_min.max(1), link.delay_ms_max);
        if link.lost_permille > 0 && self.rng.below(1000) < link.lost_permille {
            delay += RESEND_MS;
        }
        Some(now_ms() + delay)
    }

    fn schedule(&mut self, when: u64, event: Event) {
        self.next += 1;
        self.events.insert((when, self.next), event);
    }

    fn send(&mut self, pipe: &Arc<Mutex<Pipe>>, packet: Packet) {
        let (from, to) = {
            let pipe = pipe.lock();
            (pipe.from, pipe.to)
        };
        let arrival = self.arrival(from, to);
        let mut sending = pipe.lock();
        sending.in_transit.push_back(packet);
        match arrival {
            Some(at) if sending.held == 0 => {
                sending.last_arrival = sending.last_arrival.max(at);
                let at = sending.last_arrival;
                drop(sending);
                self.schedule(at, Event::Packet(Arc::clone(pipe)));
            }
            // A packet behind a held one is held too.
            Some(_) | None => sending.held += 1,
        }
    }

    fn connect(&mut self, from: u64, node: u64) -> (Connection, Connection) {
        self.next += 1;
        let id = self.next;
        let pipe = |from, to| {
            Arc::new(Mutex::new(Pipe {
                id,
                from,
                to,
                in_transit: VecDeque::new(),
                last_arrival: 0,
                held: 0,
                arrived: VecDeque::new(),
                bytes: 0,
                ended: false,
                reset: false,
                closed: false,
                reader: None,
                writer: None,
            }))
        };
        let (there, back) = (pipe(from, node), pipe(node, from));
        self.connections
            .insert(id, [Arc::clone(&there), Arc::clone(&back)]);
        let ours = Connection {
            out: Arc::clone(&there),
            into: Arc::clone(&back),
        };
        let theirs = Connection {
            out: back,
            into: there,
        };
        (ours, theirs)
    }
}

/// Delivers everything that arrives by now.
pub fn deliver() {
    loop {
        let due = with_net(|net| {
            let (when, number) = *net.events.keys().next()?;
            (when <= now_ms()).then(|| net.events.remove(&(when, number)))?
        });
        match due {
            None => return,
            Some(Event::Packet(pipe)) => arrive(&pipe),
            Some(Event::Connect {
                from,
                address,
                answer,
            }) => accept(from, &address, answer),
            Some(Event::Connected { connection, answer }) => {
                drop(answer.send(connection)); // if the caller has given up, this closes the connection
            }
        }
    }
}

fn arrive(pipe: &Arc<Mutex<Pipe>>) {
    let (reader, writer, back) = {
        let mut pipe = pipe.lock();
        let packet = pipe.in_transit.pop_front();
        let what = match packet {
            _ if pipe.reset => return,
            None => return,
            Some(Packet::Data(bytes)) if pipe.closed => {
                pipe.bytes = pipe.bytes.saturating_sub(bytes.len());
                "refused"
            }
            Some(Packet::Data(bytes)) => {
                pipe.arrived.push_back(bytes);
                "bytes"
            }
            Some(Packet::End) => {
                pipe.ended = true;
                "end"
            }
            Some(Packet::Reset) => {
                pipe.reset = true;
                "reset"
            }
        };
        let (id, from, to) = (pipe.id, pipe.from, pipe.to);
        trace(&format!("net n{from}>n{to} c{id} {what}"));
        let back = (what == "refused" || what == "reset").then_some((id, from));
        (pipe.reader.take(), pipe.writer.take(), back)
    };
    // The receiver of a reset loses both directions, and answers data on a closed connection with a reset.
    if let Some((id, from)) = back {
        let other = with_net(|net| net.connections.get(&id).cloned());
        if let Some([one, two]) = other {
            let other = if one.lock().from == from { two } else { one };
            if pipe.lock().reset {
                let mut other = other.lock();
                other.reset = true;
                wake(other.reader.take());
                wake(other.writer.take());
                drop(other);
                with_net(|net| net.connections.remove(&id));
            } else {
                with_net(|net| net.send(&other, Packet::Reset));
            }
        }
    }
    wake(reader);
    wake(writer);
}

fn wake(waker: Option<Waker>) {
    if let Some(waker) = waker {
        waker.wake();
    }
}

/// A connection attempt arrives at `address`.
fn accept(from: u64, address: &str, answer: oneshot::Sender<io::Result<Connection>>) {
    with_net(|net| {
        let Some(node) = net.hosts.get(address).copied() else {
            return; // a host that does not exist never answers
        };
        let Some(back_at) = net.arrival(node, from) else {
            return;
        };
        let listener = net.listeners.get(address).cloned();
        let connection = match listener {
            Some(listener)
                if !*listener.closed.lock() && listener.queue.lock().len() < BACKLOG_MAX =>
            {
                let (ours, theirs) = net.connect(from, listener.node);
                listener.queue.lock().push_back(theirs);
                wake(listener.waker.lock().take());
                Ok(ours)
            }
            Some(_) | None => Err(io::ErrorKind::ConnectionRefused.into()),
        };
        trace(&format!(
            "net n{from}>n{node} connect {}",
            if connection.is_ok() {
                "taken"
            } else {
                "refused"
            }
        ));
        net.schedule(back_at, Event::Connected { connection, answer });
    });
}

/// Gives `address` to a node, whether it listens there or not.
pub fn assign_address(address: &str, node: u64) {
    with_net(|net| net.hosts.insert(address.to_owned(), node));
}

/// Changes one direction of a link; `None` restores the default. Held packets continue if they can.
pub fn set_link(from: u64, to: u64, link: Option<Link>) {
    with_net(|net| {
        match link {
            Some(link) => net.links.insert((from, to), link),
            None => net.links.remove(&(from, to)),
        };
        net.release();
    });
}

/// Changes all links that were not set by themselves.
pub fn set_default_link(link: Link) {
    with_net(|net| {
        net.default_link = link;
        net.release();
    });
}

pub fn is_cut(from: u64, to: u64) -> bool {
    with_net(|net| net.link(from, to).is_cut)
}

impl Net {
    /// Sends the held packets of all links that work again.
    fn release(&mut self) {
        let pipes: Vec<_> = self.connections.values().flatten().cloned().collect();
        for pipe in pipes {
            let (from, to, held) = {
                let pipe = pipe.lock();
                (pipe.from, pipe.to, pipe.held)
            };
            if held == 0 {
                continue;
            }
            let Some(at) = self.arrival(from, to) else {
                continue;
            };
            // The sender repeats the packet at intervals only.
            let at = at + self.rng.below(RESEND_MS);
            let at = {
                let mut pipe = pipe.lock();
                pipe.held = 0;
                pipe.last_arrival = pipe.last_arrival.max(at);
                pipe.last_arrival
            };
            for _ in 0..held {
                self.schedule(at, Event::Packet(Arc::clone(&pipe)));
            }
        }
    }
}

/// Ends the connections of a process that has ended. With power, its operating system
/// resets them; without power, it stays silent.
pub fn end_process(node: u64, has_power: bool) {
    let own: Vec<[Arc<Mutex<Pipe>>; 2]> = with_net(|net| {
        net.listeners.retain(|_, listener| listener.node != node);
        if !has_power {
            net.without_power.insert(node);
        }
        let all = net.connections.iter();
        all.filter(|(_, pipes)| pipes.iter().any(|pipe| pipe.lock().from == node))
            .map(|(_, pipes)| pipes.clone())
            .collect()
    });
    for pipes in own {
        for pipe in pipes {
            let is_out = pipe.lock().from == node;
            if is_out {
                pipe.lock().in_transit.clear();
                with_net(|net| net.send(&pipe, Packet::Reset));
            } else {
                pipe.lock().closed = true;
            }
        }
    }
}

pub fn power_on(node: u64) {
    with_net(|net| {
        net.without_power.remove(&node);
        net.release();
    });
}
