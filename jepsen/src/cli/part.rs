//! `jepsen part` and `jepsen sink`: child processes of a test run, and the sink on its own.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use holdfast_jepsen::run::{CHILD_ROLE_VARIABLE, ChildRole};
use holdfast_jepsen::sink::{Sink, SinkMode};

use super::{HARNESS_FAILED, VALID, print_error, print_line};

/// Run as a child process of `jepsen run`: a worker or the sink, as an environment variable says
#[derive(clap::Args)]
pub struct PartArgs {}

impl PartArgs {
    pub async fn run(self) -> u8 {
        let Some(role) = ChildRole::from_env() else {
            print_error(&format!(
                "{CHILD_ROLE_VARIABLE} is missing or invalid; only `jepsen run` starts this command"
            ));
            return HARNESS_FAILED;
        };
        match role.run().await {
            Ok(()) => VALID,
            Err(message) => {
                print_error(&message);
                HARNESS_FAILED
            }
        }
    }
}

/// Run the effect sink on its own, for workers of your own
#[derive(clap::Args)]
pub struct SinkArgs {
    /// Which calls it refuses: idempotent (old fences and repeated keys), fenced (old fences) or naive (none)
    #[arg(long, default_value = "idempotent")]
    mode: SinkMode,
    /// File to which it appends every call
    #[arg(long)]
    file: PathBuf,
    /// Port on 127.0.0.1; 0 for any free port
    #[arg(long, default_value_t = 0)]
    port: u16,
}

impl SinkArgs {
    pub async fn run(self) -> u8 {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, self.port));
        let sink = match Sink::open(self.mode, &self.file, address).await {
            Ok(sink) => sink,
            Err(cause) => {
                print_error(&cause.to_string());
                return HARNESS_FAILED;
            }
        };
        print_line(&format!("sink listening on http://{}/", sink.address()));
        match sink.serve().await {
            Ok(()) => VALID,
            Err(cause) => {
                print_error(&cause.to_string());
                HARNESS_FAILED
            }
        }
    }
}
