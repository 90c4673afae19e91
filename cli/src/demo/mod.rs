//! `holdfast demo`: runs orders on real nodes through the public API, kills a process, and audits the effects.

mod audit;
mod observe;
pub mod order;
mod scenario;
mod scoreboard;
mod show;

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use holdfast::Client;
use holdfast_cli_lib::{
    output::{self, Failure},
    runtime::{block_on, block_on_until_stopped},
    settings::{Globals, Source},
};
use holdfast_local::shop::{Behaviour, Shop, ShopOptions, Throttle};

#[derive(clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:\n  holdfast demo --exit\n  holdfast demo --orders 100 --kill worker --exit"
)]
pub struct Demo {
    #[command(subcommand)]
    part: Option<Part>,
    #[command(flatten)]
    options: Options,
}

#[derive(clap::Args, Clone)]
pub struct Options {
    /// Number of orders; one is rejected, one waits for you
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(4..))]
    orders: u32,
    /// What to kill while steps are running
    #[arg(long, value_enum, ignore_case = true, default_value = "leader")]
    kill: Kill,
    /// Seed that decides which nodes `--kill loop` kills, and when; it is printed in the first line
    #[arg(long, hide_short_help = true)]
    seed: Option<u64>,
    /// Number of nodes
    #[arg(long, default_value_t = 3)]
    nodes: u16,
    /// Number of partitions
    #[arg(long, default_value_t = 1, hide_short_help = true)]
    partitions: u32,
    /// First port to use
    #[arg(long, default_value_t = 7100)]
    port_base: u16,
    /// Keep the data after a successful audit
    #[arg(long)]
    keep: bool,
    /// Exit after the audit, instead of running until Ctrl-C
    #[arg(long)]
    exit: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Kill {
    Leader,
    Follower,
    Worker,
    /// Random nodes, one after the other, until all orders have ended
    Loop,
    None,
}

/// The processes of the demo, for a cluster that something else has started.
#[derive(clap::Subcommand)]
enum Part {
    /// Run the worker of the order workflow
    Worker {
        /// Addresses of nodes, comma-separated
        #[arg(long, value_delimiter = ',')]
        endpoints: Vec<String>,
        /// Address of the shop
        #[arg(long)]
        shop: SocketAddr,
    },
    /// Run the shop: payments, inventory and mail, with a ledger
    Shop {
        /// Listen address
        #[arg(long)]
        listen: SocketAddr,
        /// Ledger file
        #[arg(long)]
        ledger: PathBuf,
        /// Duration of each call in milliseconds
        #[arg(long, default_value_t = 20)]
        latency_ms: u64,
        /// Answer the charges of this order with status 429 for 2 s
        #[arg(long)]
        throttle: Option<String>,
    },
    /// Submit orders and approve them
    Orders {
        /// Addresses of nodes, comma-separated
        #[arg(long, value_delimiter = ',')]
        endpoints: Vec<String>,
        /// Number of orders
        #[arg(long, default_value_t = 30)]
        orders: u32,
    },
    /// Wait for all orders to end, then audit them
    Audit {
        /// Addresses of nodes, comma-separated
        #[arg(long, value_delimiter = ',')]
        endpoints: Vec<String>,
        /// Ledger file of the shop
        #[arg(long)]
        ledger: PathBuf,
        /// Admin addresses of the nodes, comma-separated, to check their metrics as well
        #[arg(long, value_delimiter = ',')]
        admins: Vec<String>,
        /// Number of orders
        #[arg(long, default_value_t = 30)]
        orders: u32,
        /// Maximum time for the orders to end in seconds
        #[arg(long, default_value_t = 60)]
        within: u64,
    },
}

impl Demo {
    pub fn call(self, globals: impl FnOnce() -> Result<Globals, Failure>) -> Result<(), Failure> {
        let Some(part) = self.part else {
            return block_on(scenario::run(self.options));
        };
        match part {
            Part::Worker { endpoints, shop } => block_on_until_stopped(async {
                let client = connect(&endpoints, globals()?).await?;
                Ok(order::worker(&client, shop).run().await?)
            }),
            Part::Shop {
                listen,
                ledger,
                latency_ms,
                throttle,
            } => {
                let throttle = throttle.map(|order| Throttle {
                    order,
                    lasts: Duration::from_secs(2),
                });
                let behaviour = Behaviour {
                    latency: Duration::from_millis(latency_ms),
                    throttle: throttle.into_iter().collect(),
                    ..Behaviour::default()
                };
                let options = ShopOptions::new(listen, ledger)
                    .stock(order::SKU, order::STOCK)
                    .behaviour(behaviour);
                block_on(run_shop(options))
            }
            Part::Orders { endpoints, orders } => block_on(async {
                let client = connect(&endpoints, globals()?).await?;
                submit_orders(&client, orders).await
            }),
            Part::Audit {
                endpoints,
                ledger,
                admins,
                orders,
                within,
            } => block_on(async {
                let client = connect(&endpoints, globals()?).await?;
                let within = Duration::from_secs(within);
                observe::wait_and_audit(&client, orders, &ledger, &admins, within).await
            }),
        }
    }
}

/// Unlike the client of other commands, this one waits until the cluster is formed, because everything may be started at
/// once.
async fn connect(endpoints: &[String], globals: Globals) -> Result<Client, Failure> {
    let mut builder = Client::builder();
    let mut named = [endpoints, &globals.endpoints].into_iter();
    if let Some(endpoints) = named.find(|endpoints| !endpoints.is_empty()) {
        builder = builder.endpoints(endpoints);
    }
    // The client finds a key in the environment itself, and then follows the changes of its file.
    let is_typed = matches!(&globals.key, Some(key) if matches!(key.source, Source::Flag(_)));
    if is_typed && let Some(key) = globals.api_key()? {
        builder = builder.api_key(key.text());
    }
    if let Some(ca) = globals.ca {
        builder = builder.ca_certificate(ca);
    }
    if let Some(certificate) = globals.certificate {
        builder = builder.client_certificate(certificate);
    }
    Ok(builder.connect().await?)
}

async fn run_shop(options: ShopOptions) -> Result<(), Failure> {
    let mut shop = Shop::open(options).await.map_err(Failure::error)?;
    shop.ended().await;
    Ok(())
}

async fn submit_orders(client: &Client, orders: u32) -> Result<(), Failure> {
    order::submit_all(client, orders).await?;
    output::print(format!("{orders} orders submitted"));
    for number in (1..=orders).filter(|number| *number != order::unapproved(orders)) {
        order::approve(client, number, orders).await?;
    }
    Ok(())
}
