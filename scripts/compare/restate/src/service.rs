//! The workflows of `cli/lib/src/commands/bench/`, written for Restate.

use std::hash::{BuildHasher, RandomState};
use std::net::Ipv4Addr;
use std::sync::LazyLock;

use restate_sdk::prelude::*;
use tokio::net::TcpSocket;

const PAYLOAD_BYTES: usize = 64 * 1024;

/// Random hexadecimal digits, as in `holdfast bench payload`.
static PAYLOAD: LazyLock<String> = LazyLock::new(|| {
    let random = RandomState::new();
    let digits = |number| format!("{:016x}", random.hash_one(number));
    (0..PAYLOAD_BYTES / 16).map(digits).collect()
});

struct Bench;

#[service]
impl Bench {
    #[handler]
    async fn steps(&self, context: Context<'_>, count: u64) -> HandlerResult<u64> {
        let mut sum = 0;
        for number in 0..count {
            sum += context.run(|| async move { Ok(number) }).await?;
        }
        Ok(sum)
    }

    #[handler]
    async fn payload(&self, context: Context<'_>, count: u64) -> HandlerResult<u64> {
        for _ in 0..count {
            context.run(|| async { Ok(PAYLOAD.clone()) }).await?;
        }
        Ok(count)
    }

    #[handler]
    async fn children(&self, context: Context<'_>, count: u64) -> HandlerResult<u64> {
        let start = |number| context.service_client::<BenchClient>().child(number).call();
        let children: Vec<_> = (0..count).map(start).collect();
        for child in children {
            child.await?;
        }
        Ok(count)
    }

    #[handler]
    async fn child(&self, _context: Context<'_>, number: u64) -> HandlerResult<u64> {
        Ok(number)
    }
}

struct Counter;

#[object]
impl Counter {
    #[handler]
    async fn add(&self, context: ObjectContext<'_>, amount: u64) -> HandlerResult<u64> {
        let sum = context.get::<u64>("sum").await?.unwrap_or(0) + amount;
        context.set("sum", sum);
        Ok(sum)
    }
}

pub async fn serve(port: u16) -> std::io::Result<()> {
    let endpoint = Endpoint::builder().bind(Bench).bind(Counter).build();
    let socket = TcpSocket::new_v4()?;
    // The SDK leaves Nagle's algorithm on, which can delay steps. Connections inherit this option.
    socket.set_nodelay(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
    HttpServer::new(endpoint).serve(socket.listen(1024)?).await;
    Ok(())
}
