//! Page sizes and page tokens of lists.
//!
//! A token contains the partition and the last item of the previous page.

use std::{collections::BTreeMap, str::FromStr};

use tonic::Status;

use holdfast_scheduler::{
    audit_log::Place,
    ids::{OperationNo, RunId},
    steps,
    time::Timestamp,
    views::{self, QuestionStart},
};

use super::status;

const PAGE_SIZE_DEFAULT: u32 = 50;
const PAGE_SIZE_MAX: u32 = 500;

/// The number of items on a page. 0 requests the default.
pub fn page_size(requested: u32) -> usize {
    let size = match requested {
        0 => PAGE_SIZE_DEFAULT,
        size => size.min(PAGE_SIZE_MAX),
    };
    usize::try_from(size).unwrap_or(usize::MAX)
}

/// The token of the next page of runs: `partition:started:run`.
pub fn runs_token(partition: u32, started: Timestamp, run: &RunId) -> String {
    format!("{partition}:{}:{run}", started.0)
}

/// The token of a page that begins with the first run of a partition.
pub fn partition_token(partition: u32) -> String {
    format!("{partition}::")
}

/// The partition that a page of runs begins in, and the run before its first one.
pub fn runs_start(token: &str) -> Result<(u32, views::PageStart), Status> {
    if token.is_empty() {
        return Ok((0, None));
    }
    let [partition, started, run] = split::<3>(token)?;
    let partition = parse(partition)?;
    if run.is_empty() {
        return Ok((partition, None));
    }
    Ok((partition, Some((Timestamp(parse(started)?), run_id(run)?))))
}

/// The token of the next page of replayed runs: `partition:run`. Without a run, the page begins
/// with the first one of the partition.
pub fn replays_token(partition: u32, last: Option<&RunId>) -> String {
    format!("{partition}:{}", last.map_or("", RunId::as_str))
}

/// The partition that a page of replayed runs begins in, and the run before its first one.
pub fn replays_start(token: &str) -> Result<(u32, Option<RunId>), Status> {
    if token.is_empty() {
        return Ok((0, None));
    }
    let [partition, run] = split::<2>(token)?;
    let last = (!run.is_empty()).then(|| run_id(run)).transpose()?;
    Ok((parse(partition)?, last))
}

/// The token of the next page of steps: `partition:operation:run`.
pub fn steps_token(partition: u32, run: &RunId, operation: OperationNo) -> String {
    format!("{partition}:{operation}:{run}")
}

/// The partition that a page of steps begins in, and the step before its first one.
pub fn steps_start(token: &str) -> Result<(u32, steps::PageStart), Status> {
    if token.is_empty() {
        return Ok((0, None));
    }
    let [partition, operation, run] = split::<3>(token)?;
    let after = (run_id(run)?, OperationNo(parse(operation)?));
    Ok((parse(partition)?, Some(after)))
}

/// The token of the next page of waits: `partition:since:operation:run`.
pub fn waits_token(
    partition: u32,
    since: Timestamp,
    run: &RunId,
    operation: OperationNo,
) -> String {
    format!("{partition}:{}:{operation}:{run}", since.0)
}

/// The partition that a page of waits begins in, and the wait before its first one.
pub fn waits_start(token: &str) -> Result<(u32, QuestionStart), Status> {
    if token.is_empty() {
        return Ok((0, None));
    }
    let [partition, since, operation, run] = split::<4>(token)?;
    let operation = OperationNo(parse(operation)?);
    let after = (Timestamp(parse(since)?), run_id(run)?, operation);
    Ok((parse(partition)?, Some(after)))
}

/// The token of the next page of audit records: `partition:time:index:number`, once for each
/// partition that has listed a record.
pub fn audit_token(last: &BTreeMap<u32, Place>) -> String {
    let places = last
        .iter()
        .map(|(partition, (at, (index, number)))| format!("{partition}:{}:{index}:{number}", at.0));
    places.collect::<Vec<_>>().join(",")
}

/// The last record of each partition on the previous pages.
pub fn audit_places(token: &str) -> Result<BTreeMap<u32, Place>, Status> {
    let places = token.split(',').filter(|place| !place.is_empty());
    let places = places.map(|place| {
        let [partition, at, index, number] = split::<4>(place)?;
        let position = (parse(index)?, parse(number)?);
        Ok((parse(partition)?, (Timestamp(parse(at)?), position)))
    });
    places.collect()
}

/// Splits a token into its fields. The last one is a run ID, which may itself contain colons.
fn split<const FIELDS: usize>(token: &str) -> Result<[&str; FIELDS], Status> {
    let fields: Vec<&str> = token.splitn(FIELDS, ':').collect();
    fields.try_into().map_err(|_| invalid_token())
}

fn parse<T: FromStr>(field: &str) -> Result<T, Status> {
    field.parse().map_err(|_| invalid_token())
}

fn run_id(field: &str) -> Result<RunId, Status> {
    RunId::new(field).map_err(|_| invalid_token())
}

fn invalid_token() -> Status {
    status::invalid(
        "page_token",
        "unknown token; use next_page_token of the previous page",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order() -> RunId {
        RunId::new("order:1").unwrap()
    }

    #[test]
    fn a_token_of_runs_leads_to_the_next_page_and_other_texts_are_refused() {
        let token = runs_token(2, Timestamp(17), &order());
        assert_eq!(token, "2:17:order:1");
        let after = Some((Timestamp(17), order()));
        assert_eq!(runs_start(&token).unwrap(), (2, after));
        assert_eq!(runs_start(&partition_token(3)).unwrap(), (3, None));
        assert_eq!(runs_start("").unwrap(), (0, None));
        assert!(runs_start("x").is_err() && runs_start("x:17:order").is_err());
    }

    #[test]
    fn a_token_of_replayed_runs_leads_to_the_next_page_and_other_texts_are_refused() {
        let token = replays_token(2, Some(&order()));
        assert_eq!(token, "2:order:1");
        assert_eq!(replays_start(&token).unwrap(), (2, Some(order())));
        assert_eq!(replays_start(&replays_token(3, None)).unwrap(), (3, None));
        assert_eq!(replays_start("").unwrap(), (0, None));
        assert!(replays_start("2").is_err() && replays_start("x:order").is_err());
    }

    #[test]
    fn a_token_of_steps_leads_to_the_next_page_and_other_texts_are_refused() {
        let token = steps_token(2, &order(), OperationNo(3));
        assert_eq!(token, "2:3:order:1");
        let after = Some((order(), OperationNo(3)));
        assert_eq!(steps_start(&token).unwrap(), (2, after));
        assert_eq!(steps_start("").unwrap(), (0, None));
        assert!(steps_start("2:x:order").is_err() && steps_start("2:3:").is_err());
    }

    #[test]
    fn a_token_of_waits_leads_to_the_next_page_and_other_texts_are_refused() {
        let token = waits_token(2, Timestamp(17), &order(), OperationNo(3));
        assert_eq!(token, "2:17:3:order:1");
        let after = Some((Timestamp(17), order(), OperationNo(3)));
        assert_eq!(waits_start(&token).unwrap(), (2, after));
        assert_eq!(waits_start("").unwrap(), (0, None));
        assert!(waits_start("2:x:3:order").is_err() && waits_start("2:17:3:").is_err());
    }

    #[test]
    fn a_token_of_audit_records_has_a_place_in_each_partition() {
        let last = BTreeMap::from([(1, (Timestamp(17), (901, 2))), (3, (Timestamp(18), (7, 0)))]);
        let token = audit_token(&last);
        assert_eq!(token, "1:17:901:2,3:18:7:0");
        assert_eq!(audit_places(&token).unwrap(), last);
        assert_eq!(audit_places("").unwrap(), BTreeMap::new());
        assert!(audit_places("1:17").is_err() && audit_places("1:17:x:0").is_err());
    }

    #[test]
    fn a_page_has_50_items_by_default_and_500_at_most() {
        assert_eq!((page_size(0), page_size(7)), (50, 7));
        assert_eq!(page_size(10_000), 500);
    }
}
