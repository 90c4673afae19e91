//! `bench raft`: commits no-op commands to the log, which shows the highest throughput of one partition.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast::{Client, wire};
use holdfast_proto::api_key::ApiKey;
use tonic::metadata::{Ascii, MetadataValue};

use super::results::{Latencies, Measurement, gather, histogram, micros_since};
use crate::output::Failure;

const COMMAND_BYTES: usize = 200;
const STREAMS_MAX: usize = 4;

/// Keeps `conc` commands in flight.
pub(crate) async fn measure(
    client: &Client,
    key: Option<ApiKey>,
    conc: usize,
    duration: Duration,
) -> Result<Measurement, Failure> {
    let topology = client.topology().await?;
    let leader = topology.leaders.first().cloned().unwrap_or_default();
    let streams = conc.clamp(1, STREAMS_MAX);
    let window = (conc / streams).max(1);
    let started = Instant::now();
    let end = started + duration;
    let streams = (0..streams).map(|_| {
        let stream = stream(leader.api.clone(), key.clone(), window, end);
        tokio::spawn(stream)
    });
    let (latency, errors) = gather(streams.collect()).await?;
    let commands = latency.len();
    Ok(Measurement {
        name: format!("raft conc {conc}"),
        unit: "run",
        runs: commands,
        steps: commands,
        duration: started.elapsed(),
        latency,
        errors,
        cost: None,
    })
}

/// Keeps `window` commands in flight. Each request has several commands, and each reply is about some of them.
async fn stream(
    address: String,
    key: Option<ApiKey>,
    window: usize,
    end: Instant,
) -> Result<Latencies, Failure> {
    let mut grpc = wire::cluster_client::ClusterClient::connect(format!("http://{address}"))
        .await
        .map_err(Failure::error)?;
    let (send, requests) = tokio::sync::mpsc::channel::<wire::NoopRequest>(window);
    let requests = tokio_stream::wrappers::ReceiverStream::new(requests);
    let mut requests = tonic::Request::new(requests);
    if let Some(key) = key {
        let value = format!("Bearer {}", key.text());
        let value = value.parse::<MetadataValue<Ascii>>();
        let value = value.map_err(Failure::error)?;
        requests.metadata_mut().insert("authorization", value);
    }
    let failed = |status: tonic::Status| Failure::error(status.message());
    let replies = grpc.noop(requests).await.map_err(failed)?;
    let mut replies = replies.into_inner();
    let payload: Arc<[u8]> = vec![7; COMMAND_BYTES].into();
    let request = |first: u64, count: usize| wire::NoopRequest {
        first,
        count: u32::try_from(count).unwrap_or(u32::MAX),
        payload: payload.to_vec().into(),
        partition: 1,
    };
    let (mut latencies, mut errors) = (histogram(), 0);
    let mut sent_at = HashMap::new();
    let (mut next, mut count) = (0_u64, window);
    loop {
        if count > 0 {
            let commands = next..next + count as u64;
            sent_at.extend(commands.map(|command| (command, Instant::now())));
            let sent = send.send(request(next, count)).await;
            sent.map_err(Failure::error)?;
            next += count as u64;
        }
        if sent_at.is_empty() {
            break;
        }
        let Some(reply) = replies.message().await.map_err(failed)? else {
            break;
        };
        for command in reply.first..reply.first + u64::from(reply.count) {
            if let Some(sent) = sent_at.remove(&command) {
                if reply.error.is_empty() {
                    latencies.saturating_record(micros_since(sent));
                } else {
                    errors += 1;
                }
            }
        }
        let is_over = Instant::now() >= end;
        count = if is_over { 0 } else { reply.count as usize };
    }
    Ok((latencies, errors))
}
