//! `holdfast run streams` and `token`: list the streams of a run, and let a web page read one.

use std::time::Duration;

use holdfast::wire;
use holdfast_proto::resources::streams::{StreamInfo, StreamToken};

use crate::{
    commands::run_id::AnyRun,
    json,
    output::{self, Failure, Format, one_line},
    time, words,
};

pub(super) async fn list(run: &AnyRun, format: Format) -> Result<(), Failure> {
    let streams = run.streams().await?;
    let header = ["NAME", "BATCHES", "SIZE", "BEGINNING", "LAST POSITION"];
    output::print_resources::<StreamInfo, _>(format, &header, &streams, |stream| {
        let beginning = if stream.truncated { "deleted" } else { "kept" };
        vec![
            stream.name.clone(),
            stream.batches.to_string(),
            words::size(stream.bytes),
            beginning.to_owned(),
            stream.last.clone(),
        ]
    });
    Ok(())
}

/// The line of a stream in `run show`.
pub(super) fn line(stream: &wire::StreamInfo) -> String {
    let batches = words::count(stream.batches as usize, "batch");
    let (name, size) = (&stream.name, words::size(stream.bytes));
    let deleted = if stream.truncated {
        "; its beginning is deleted"
    } else {
        ""
    };
    one_line(format!("stream  {name}: {batches}, {size}{deleted}"))
}

pub(super) async fn print_token(
    run: &AnyRun,
    stream: &str,
    valid_for: Duration,
    format: Format,
) -> Result<(), Failure> {
    if valid_for.is_zero() {
        return Err(Failure::usage(
            "a token needs a time after which it expires, e.g. --valid-for 10m",
        ));
    }
    let token = run.stream_token_by_name(stream, valid_for).await?;
    if format != Format::Table {
        let resource = json::resource::<StreamToken, _>(&token);
        output::print_item(format, &token.token, &resource);
        return Ok(());
    }
    output::print(&token.token);
    let (id, expires) = (run.id(), time::date(token.expires_unix_ms));
    output::eprint(format!(
        "Anyone who has this token can read stream {stream} of run {id} until {expires}"
    ));
    Ok(())
}
