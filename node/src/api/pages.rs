//! Page sizes and page tokens of lists, and pages that are merged from those of all partitions.
//!
//! A token contains the place of the last item of the previous page.

use std::{collections::BTreeMap, str::FromStr};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use tonic::Status;

use holdfast_codec::keys;
use holdfast_scheduler::{
    audit_log::RecordPosition,
    entry::NodeSecret,
    ids::{BatchPlace, OperationNo, RunId},
    rows::Key,
    steps,
    time::Timestamp,
    views::{self, QuestionStart},
};

use super::{
    Api,
    access::{Caller, signature},
    status,
};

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

/// A page of a list whose items are in all partitions. `P` is the place of an item in the list.
pub struct MergedPage<P, T> {
    items: Vec<(P, T)>,
    /// Behind this place, the items of some partition are missing.
    end: Option<P>,
}

impl<P: Ord + Clone, T> MergedPage<P, T> {
    pub fn new() -> Self {
        let items = Vec::new();
        Self { items, end: None }
    }

    /// Adds the page of a partition. `end` is set if the partition may have items behind that place.
    pub fn add(&mut self, items: impl IntoIterator<Item = (P, T)>, end: Option<P>) {
        self.items.extend(items);
        self.end = self.end.take().into_iter().chain(end).min();
    }

    /// The first items, and the place after which the next page begins.
    pub fn finish(mut self, limit: usize) -> (Vec<T>, Option<P>) {
        self.items.sort_by(|(one, _), (other, _)| one.cmp(other));
        if self.items.len() > limit {
            let last = self.items[limit - 1].0.clone();
            self.add([], Some(last));
        }
        let Self { items, end } = self;
        let known = items
            .into_iter()
            .take_while(|(place, _)| end.as_ref().is_none_or(|end| place <= end));
        let items = known.map(|(_, item)| item).collect();
        (items, end)
    }
}

/// Writes and reads the tokens of merged lists.
pub struct PageTokens {
    /// The first field of a token, which is the same on nodes of the previous release.
    first_field: &'static str,
    /// Set for a caller whose key is limited to workflows. The last item that was looked at may belong to another one, so
    /// its tokens are encrypted.
    secret: Option<NodeSecret>,
}

impl Api {
    pub(super) fn page_tokens(&self) -> PageTokens {
        let keys = self.access.keyring.keys();
        let keys = keys.filter(|_| Caller::current().has_workflow_limits());
        PageTokens {
            first_field: if self.partitions.all().len() > 1 {
                "all"
            } else {
                "1"
            },
            secret: keys.map(|keys| keys.node_secret),
        }
    }
}

impl PageTokens {
    pub fn of_runs(&self, (started, run): &(Timestamp, RunId)) -> String {
        self.write(&format!("{}:{run}", started.0))
    }

    pub fn runs_start(&self, token: &str) -> Result<views::PageStart, Status> {
        self.read(token, |place| {
            let [started, run] = split(place)?;
            Ok((Timestamp(parse(started)?), run_id(run)?))
        })
    }

    pub fn of_steps(&self, (run, operation): &(RunId, OperationNo)) -> String {
        self.write(&format!("{operation}:{run}"))
    }

    pub fn steps_start(&self, token: &str) -> Result<steps::PageStart, Status> {
        self.read(token, |place| {
            let [operation, run] = split(place)?;
            Ok((run_id(run)?, OperationNo(parse(operation)?)))
        })
    }

    pub fn of_letters(&self, (run, place): &(RunId, BatchPlace)) -> String {
        self.write(&format!("{}:{run}", place.0))
    }

    pub fn letters_start(&self, token: &str) -> Result<views::LetterStart, Status> {
        self.read(token, |start| {
            let [place, run] = split(start)?;
            Ok((run_id(run)?, BatchPlace(parse(place)?)))
        })
    }

    pub fn of_waits(&self, (since, run, operation): &(Timestamp, RunId, OperationNo)) -> String {
        self.write(&format!("{}:{operation}:{run}", since.0))
    }

    pub fn waits_start(&self, token: &str) -> Result<QuestionStart, Status> {
        self.read(token, |place| {
            let [since, operation, run] = split(place)?;
            Ok((
                Timestamp(parse(since)?),
                run_id(run)?,
                OperationNo(parse(operation)?),
            ))
        })
    }

    fn write(&self, place: &str) -> String {
        let token = format!("{}:{place}", self.first_field);
        match &self.secret {
            Some(secret) => signature::seal(secret, &token),
            None => token,
        }
    }

    fn read<P>(
        &self,
        token: &str,
        parse_place: impl Fn(&str) -> Result<P, Status>,
    ) -> Result<Option<P>, Status> {
        if token.is_empty() {
            return Ok(None);
        }
        let opened = self
            .secret
            .and_then(|secret| signature::open(&secret, token));
        let [first_field, place] = split(opened.as_deref().unwrap_or(token))?;
        if first_field != self.first_field {
            return Err(invalid_token());
        }
        parse_place(place).map(Some)
    }
}

/// The token with which the check of a version continues with stored values, after this row.
pub fn values_token(partition: u32, last: Option<&Key>) -> String {
    let last = last.map(|key| URL_SAFE_NO_PAD.encode(keys::encode(key)));
    format!("values:{partition}:{}", last.unwrap_or_default())
}

/// `None` for a token of replayed runs.
pub fn values_start(token: &str) -> Result<Option<(u32, Option<Key>)>, Status> {
    let Some(start) = token.strip_prefix("values:") else {
        return Ok(None);
    };
    let [partition, last] = split::<2>(start)?;
    let last = URL_SAFE_NO_PAD.decode(last).map_err(|_| invalid_token())?;
    let last = (!last.is_empty()).then(|| keys::decode(&last)).transpose();
    Ok(Some((
        parse(partition)?,
        last.map_err(|_| invalid_token())?,
    )))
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

/// The token of the next page of audit records: `partition:time:index:number`, once for each
/// partition that has listed a record.
pub fn audit_token(last: &BTreeMap<u32, RecordPosition>) -> String {
    let places = last
        .iter()
        .map(|(partition, (at, (index, number)))| format!("{partition}:{}:{index}:{number}", at.0));
    places.collect::<Vec<_>>().join(",")
}

/// The last record of each partition on the previous pages.
pub fn audit_positions(token: &str) -> Result<BTreeMap<u32, RecordPosition>, Status> {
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

    fn tokens(first_field: &'static str) -> PageTokens {
        PageTokens {
            first_field,
            secret: None,
        }
    }

    #[test]
    fn with_one_partition_tokens_begin_with_its_number() {
        let (tokens, since, step) = (tokens("1"), Timestamp(17), OperationNo(3));
        assert_eq!(tokens.of_runs(&(since, order())), "1:17:order:1");
        assert_eq!(
            tokens.runs_start("1:17:order:1").unwrap(),
            Some((since, order()))
        );
        assert_eq!(tokens.of_steps(&(order(), step)), "1:3:order:1");
        assert_eq!(
            tokens.steps_start("1:3:order:1").unwrap(),
            Some((order(), step))
        );
        assert_eq!(tokens.of_waits(&(since, order(), step)), "1:17:3:order:1");
        assert_eq!(
            tokens.waits_start("1:17:3:order:1").unwrap(),
            Some((since, order(), step))
        );
        assert_eq!(tokens.runs_start("").unwrap(), None);
    }

    #[test]
    fn a_damaged_token_and_one_of_a_single_partition_among_several_are_refused() {
        for token in ["x", "all:x:order", "all:17:", "2:17:order"] {
            assert!(tokens("all").runs_start(token).is_err(), "{token}");
        }
    }

    #[test]
    fn the_token_of_a_limited_key_does_not_show_its_run() {
        let tokens = PageTokens {
            secret: Some(NodeSecret([7; 32])),
            ..tokens("1")
        };
        let place = (Timestamp(17), order());
        let token = tokens.of_runs(&place);
        assert!(!token.contains("order:"), "{token}");
        assert_eq!(tokens.runs_start(&token).unwrap(), Some(place));
        assert!(tokens.runs_start(&token[1..]).is_err());
    }

    #[test]
    fn a_merged_page_ends_where_the_items_of_one_partition_are_missing() {
        let merged = |parts: &[(&[u32], Option<u32>)], limit| {
            let mut page = MergedPage::new();
            for (items, end) in parts {
                page.add(items.iter().map(|item| (*item, *item)), *end);
            }
            page.finish(limit)
        };
        assert_eq!(
            merged(&[(&[1, 4], None), (&[2, 3], None)], 4),
            (vec![1, 2, 3, 4], None)
        );
        assert_eq!(
            merged(&[(&[1, 4], None), (&[2, 3], None)], 3),
            (vec![1, 2, 3], Some(3))
        );
        assert_eq!(
            merged(&[(&[1, 9], None), (&[2], Some(5))], 3),
            (vec![1, 2], Some(5))
        );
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
    fn a_token_of_audit_records_has_a_place_in_each_partition() {
        let last = BTreeMap::from([(1, (Timestamp(17), (901, 2))), (3, (Timestamp(18), (7, 0)))]);
        let token = audit_token(&last);
        assert_eq!(token, "1:17:901:2,3:18:7:0");
        assert_eq!(audit_positions(&token).unwrap(), last);
        assert_eq!(audit_positions("").unwrap(), BTreeMap::new());
        assert!(audit_positions("1:17").is_err() && audit_positions("1:17:x:0").is_err());
    }

    #[test]
    fn a_page_has_50_items_by_default_and_500_at_most() {
        assert_eq!((page_size(0), page_size(7)), (50, 7));
        assert_eq!(page_size(10_000), 500);
    }
}
