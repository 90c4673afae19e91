//! Ids and names, each with a type of its own, so that the compiler finds mix-ups.
//!
//! Names that may come from data arrive in their normal form (`holdfast_proto::names`), and are compared as bytes.
//!
//! Callers choose run ids. `ApplyContext::next_fence` mints fences, and `attach` mints session ids.

use std::{fmt, sync::Arc};

use twox_hash::XxHash3_64;

use crate::{bounds, partition};

macro_rules! numbers {
    ($($(#[$doc:meta])* $name:ident($number:ty);)*) => { $(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub $number);
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    )* };
}
numbers! {
    /// An index in the Raft log of one partition.
    LogIndex(u64);
    /// The log index of the newest `BecomeLeader` that was applied. Leader commands that were
    /// proposed under another epoch change nothing.
    Epoch(u64);
    /// The position of a command in its log entry.
    Slot(u32);
    NodeId(u64);
    /// Partitions are numbered from 1.
    PartitionId(u32);
    /// A worker process as one partition knows it. Minted like a fence, and so never used again.
    SessionId(u64);
    /// How often a run id has been started, from 1.
    Generation(u32);
    /// Numbers the operations of a run and generation from 0, without gaps. Never used again. Messages
    /// and users call an operation an entry.
    OperationNo(u32);
    /// Numbers the journal rows of a run and generation from 0.
    Seq(u32);
    /// Numbers the Advances under one driver's fence from 1.
    AdvanceNo(u32);
    /// Numbers the deliveries under one driver's fence from 1. 0 means that there was none yet.
    DeliveryNo(u32);
    /// A digest of an input or of arguments. The SDK computes it from canonical JSON.
    Digest(u64);
    /// The version of a workflow.
    Version(u32);
    /// A feature level of the replicated behaviour: see `levels`.
    FeatureLevel(u32);
    /// A version of the protocol between nodes and workers.
    Protocol(u32);
    /// The priority of a run, from `-PRIORITY_MAX` to `PRIORITY_MAX`. The highest comes first.
    Priority(i32);
}

impl Protocol {
    /// The protocol of the first release.
    pub const FIRST: Self = Self(1);
    /// Since this protocol, workers withdraw what a workflow function drops after a race.
    pub const WITHDRAWS_DROPPED: Self = Self(4);
    /// Since this protocol, workers confirm that an attempt has stopped.
    pub const CONFIRMS_STOPS: Self = Self(5);
    /// Since this protocol, workflows receive requests, and steps and workflows emit to streams.
    pub const REQUESTS_AND_STREAMS: Self = Self(6);
    /// Since this protocol, workers serve entities, workflows send requests, and steps have named keys.
    pub const ENTITIES: Self = Self(7);
    /// Since this protocol, workers decode the items of a collected list one by one.
    pub const COLLECTED_ITEMS: Self = Self(7);
    /// Since this protocol, handlers start workflows with their commits, and workers check stored values.
    pub const STARTS_WITH_COMMIT: Self = Self(8);
    /// Since this protocol, an attempt keeps its lease after its timeout, unless its worker gives it up.
    pub const KEEPS_OVERDUE_LEASES: Self = Self(9);
}

impl Version {
    /// No version yet: a child run whose workflow no worker had registered gets one together with its first worker.
    /// Workers register versions from 1.
    pub const PENDING: Self = Self(0);
}

/// The place in a queue of a limit or of a serial key: the log index at which the wait began, and a
/// number within that entry.
pub type Ticket = (u64, u32);

/// The number of a lease. A newer lease has a larger fence, even after a failover or a restore.
///
/// From the highest bit: 0, the cluster incarnation (7 bits), the log index (40 bits), the number
/// of the lease within the entry (16 bits). Fences of different partitions are never compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Fence(u64);

impl Fence {
    pub(crate) fn mint(incarnation: u8, log_index: LogIndex, number: u16) -> Self {
        assert!(
            log_index.0 < 1 << 40,
            "log index {log_index} does not fit a fence"
        );
        assert!(
            incarnation < 128,
            "cluster incarnation {incarnation} does not fit a fence"
        );
        Self(u64::from(incarnation) << 56 | log_index.0 << 16 | u64::from(number))
    }
    /// Reads a fence that a worker or a row has. Only `ApplyContext::next_fence` makes new ones.
    pub const fn from_wire(number: u64) -> Self {
        Self(number)
    }
    /// The number that user code compares.
    pub const fn number(self) -> u64 {
        self.0
    }
    pub(crate) const fn incarnation(self) -> u8 {
        (self.0 >> 56) as u8
    }
    /// The position of the grant in the log.
    pub const fn log_index(self) -> LogIndex {
        LogIndex((self.0 >> 16) & ((1 << 40) - 1))
    }
}

impl fmt::Display for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.log_index(), self.0 & 0xffff)
    }
}

/// The place of a batch in its stream. It has the bits of a fence, so it is the same on all nodes, and a later batch has a
/// larger one, even after a restore. 0 comes before all batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct BatchPlace(pub u64);

impl BatchPlace {
    pub(crate) fn mint(incarnation: u8, log_index: LogIndex, number: u16) -> Self {
        Self(Fence::mint(incarnation, log_index, number).0)
    }

    /// The incarnation of the partition in which the place was issued.
    pub const fn incarnation(self) -> u8 {
        Fence(self.0).incarnation()
    }

    pub const fn log_index(self) -> LogIndex {
        Fence(self.0).log_index()
    }

    /// The log index, and the number within that entry.
    pub(crate) const fn as_ticket(self) -> Ticket {
        (self.log_index().0, (self.0 & 0xffff) as u32)
    }
}

/// Where a reader continues. Its text has 24 hexadecimal digits, and sorts like the position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamPosition {
    pub generation: Generation,
    pub place: BatchPlace,
}

impl StreamPosition {
    /// Returns `None` for any text that `Display` does not write.
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() != 24 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return None;
        }
        let (generation, place) = text.split_at(8);
        let generation = u32::from_str_radix(generation, 16).ok()?;
        let place = u64::from_str_radix(place, 16).ok()?;
        (generation > 0).then_some(Self {
            generation: Generation(generation),
            place: BatchPlace(place),
        })
    }
}

impl fmt::Display for StreamPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}{:016x}", self.generation.0, self.place.0)
    }
}

/// Permits its holder to answer one wait, once. The worker that opens the wait mints 128 random
/// bits.
///
/// `Debug` hides the bits, so that no log line contains a valid token.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(u128);

impl Token {
    pub const fn new(bits: u128) -> Self {
        Self(bits)
    }
    pub const fn bits(self) -> u128 {
        self.0
    }
    /// Reads 32 hexadecimal digits. Returns `None` for any other text.
    pub fn parse(text: &str) -> Option<Self> {
        let is_token = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let bits = is_token.then(|| u128::from_str_radix(text, 16).ok());
        bits.flatten().map(Self)
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

/// Names a payload that is stored in parts: by its content, so that a repeat stores the same rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct PayloadId {
    pub digest: u128,
    /// The size of the payload.
    pub bytes: u32,
}

impl PayloadId {
    /// The form in which rows, keys and commands have it.
    pub fn to_bytes(self) -> [u8; 20] {
        let mut bytes = [0; 20];
        bytes[..16].copy_from_slice(&self.digest.to_be_bytes());
        bytes[16..].copy_from_slice(&self.bytes.to_be_bytes());
        bytes
    }
    pub fn from_bytes(bytes: [u8; 20]) -> Self {
        let [digest @ .., a, b, c, d] = bytes;
        Self {
            digest: u128::from_be_bytes(digest),
            bytes: u32::from_be_bytes([a, b, c, d]),
        }
    }
}

/// The trace span of the caller that started a run: trace id, span id and flags. Only workers and
/// their traces interpret it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ParentSpan(pub [u8; 25]);

/// Why a text cannot be an id or a name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadName {
    #[error("a {what} must not be empty")]
    Empty { what: &'static str },
    #[error("a {what} has at most {max} bytes, this one has {len}; shorten it")]
    TooLong {
        what: &'static str,
        len: usize,
        max: usize,
    },
    #[error("a {what} may have letters without accents, digits and {allowed}, but no {found:?}")]
    BadCharacter {
        what: &'static str,
        allowed: &'static str,
        /// The first character that is not allowed.
        found: char,
    },
    #[error("a {what} must not have the character {found:?}")]
    ControlCharacter { what: &'static str, found: char },
}

/// The characters that a text may have besides ASCII letters and digits.
#[derive(Clone, Copy)]
enum Symbols {
    Listed(&'static str),
    /// Everything that an HTTP header may carry, except spaces. Callers send ids of their own as
    /// idempotency keys.
    Printable,
    /// Everything except control characters, which are the same in all versions of Unicode.
    Text,
}

impl Symbols {
    fn allow(self, c: char) -> bool {
        match self {
            Self::Listed(symbols) => c.is_ascii_alphanumeric() || symbols.contains(c),
            Self::Printable => c.is_ascii_graphic(),
            Self::Text => !c.is_control(),
        }
    }

    fn refusal(self, what: &'static str, found: char) -> BadName {
        let allowed = match self {
            Self::Listed(_) => ". _ - : @ /",
            Self::Printable => "signs such as . _ - : @ / +",
            Self::Text => return BadName::ControlCharacter { what, found },
        };
        BadName::BadCharacter {
            what,
            allowed,
            found,
        }
    }
}

fn check(what: &'static str, text: &str, max: usize, symbols: Symbols) -> Result<(), BadName> {
    if text.is_empty() {
        return Err(BadName::Empty { what });
    }
    if text.len() > max {
        return Err(BadName::TooLong {
            what,
            len: text.len(),
            max,
        });
    }
    match text.chars().find(|c| !symbols.allow(*c)) {
        Some(found) => Err(symbols.refusal(what, found)),
        None => Ok(()),
    }
}

macro_rules! names {
    ($($(#[$doc:meta])* $name:ident($what:literal, $max:expr, $symbols:expr);)*) => { $(
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);
        impl $name {
            /// Checks length and characters.
            pub fn new(text: &str) -> Result<Self, BadName> {
                check($what, text, $max, $symbols)?;
                Ok(Self(text.into()))
            }
            /// Skips the checks: they were made before the text was stored.
            pub fn from_stored(text: &str) -> Self {
                Self(text.into())
            }
            /// Works like `from_stored`, but does not copy the text.
            pub fn from_shared(text: Arc<str>) -> Self {
                Self(text)
            }
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    )* };
}
names! {
    /// The id that a caller chose for a run. `~` is reserved, and callers cannot use it.
    RunId("run id", bounds::RUN_ID_BYTES_MAX, Symbols::Text);
    /// The name of a workflow, step, signal, request, stream or view. Queues and attributes have this type, too, but may have the
    /// size and the characters of a run id.
    Name("name", bounds::NAME_BYTES_MAX, Symbols::Listed("._-:@/"));
    /// The name of a limit. The part behind its first colon is a key: `stripe:acct_42` is a member of
    /// the family `stripe:*`.
    LimitName("limit name", bounds::RUN_ID_BYTES_MAX, Symbols::Text);
    /// The idempotency key of a call, or the id of a signal or a request. A repeat gets the first reply.
    RequestId("request id", bounds::RUN_ID_BYTES_MAX, Symbols::Printable);
    /// Runs of one key run one after the other.
    SerialKey("serial key", bounds::RUN_ID_BYTES_MAX, Symbols::Text);
    /// The customer or team that a run works for. Tenants take turns at workers and at limits.
    Tenant("tenant", bounds::RUN_ID_BYTES_MAX, Symbols::Text);
    /// Each worker process mints one when it starts.
    ProcessId("process id", bounds::NAME_BYTES_MAX, Symbols::Listed("._-:@/"));
}

impl RunId {
    /// The part before the first `~`. Runs in which it is the same are in the same partition.
    pub fn root(&self) -> &str {
        partition::root(&self.0)
    }

    /// The partition of this run, from 1 to `partitions`. Its root decides it.
    pub fn partition(&self, partitions: u32) -> PartitionId {
        PartitionId(partition::of_run(&self.0, partitions))
    }

    /// A number from 0 to 99 that follows from the id alone, so that each start under this id gets
    /// the same one. It is independent of the partition.
    pub fn percentile(&self) -> u32 {
        const SEED: u64 = 1;
        let remainder = XxHash3_64::oneshot_with_seed(SEED, self.0.as_bytes()) % 100;
        u32::try_from(remainder).expect("a remainder of 100")
    }
}

impl LimitName {
    /// Whether nodes below `levels::WIDE_NAMES` accept the name.
    pub fn is_plain(&self) -> bool {
        let symbols = Symbols::Listed("._-:@/*");
        check("limit name", &self.0, bounds::NAME_BYTES_MAX, symbols).is_ok()
    }

    /// The family of a limit with a key. `None` for a limit without a key, and for the family itself.
    pub fn family(&self) -> Option<Self> {
        let (prefix, key) = self.0.split_once(':')?;
        let family = Self(format!("{prefix}:*").into());
        (!key.is_empty() && family.is_family() && family != *self).then_some(family)
    }

    /// Whether this is the name of a family, such as `stripe:*`.
    pub fn is_family(&self) -> bool {
        self.member_prefix().is_some()
    }

    /// The text with which the names of all members of this family begin, such as `stripe:`. `None` if
    /// this is not a family.
    pub fn member_prefix(&self) -> Option<&str> {
        let prefix = self.0.strip_suffix('*')?;
        let name = prefix.strip_suffix(':')?;
        (!name.is_empty() && !name.contains([':', '*'])).then_some(prefix)
    }

    /// Whether the name has a `*` that does not stand for all keys.
    pub fn has_misplaced_star(&self) -> bool {
        self.0.contains('*') && !self.is_family()
    }
}

/// Identifies an operation in workflow code, so that replay finds its journal entry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StepKey {
    /// The path of branches to the operation: `0`, or `0/<branch>…`.
    pub scope: Arc<str>,
    /// The name of the step or signal, or the kind of operation.
    pub name: Arc<str>,
    /// Counts the operations of this name in this scope from 0.
    pub occurrence: u32,
}

impl fmt::Display for StepKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.name, self.occurrence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(text: &str) -> LimitName {
        LimitName::new(text).unwrap()
    }

    #[test]
    fn the_family_of_a_limit_follows_from_the_part_before_its_first_colon() {
        for (name, family) in [
            ("stripe:acct_42", Some("stripe:*")),
            ("stripe:eu:acct_42", Some("stripe:*")),
            ("s:1", Some("s:*")),
            ("stripe", None),
            ("stripe:", None),
            (":acct_42", None),
            ("stripe:*", None),
            ("str*pe:acct_42", None),
        ] {
            assert_eq!(limit(name).family(), family.map(limit), "{name}");
        }
    }

    #[test]
    fn only_a_star_that_stands_for_all_keys_makes_a_family() {
        assert_eq!(limit("stripe:*").member_prefix(), Some("stripe:"));
        assert!(!limit("stripe:*").has_misplaced_star());
        for name in [
            "*",
            ":*",
            "stripe*",
            "stripe:acct*",
            "stripe:eu:*",
            "s*:*",
            "stripe:**",
        ] {
            assert!(!limit(name).is_family(), "{name}");
            assert!(limit(name).has_misplaced_star(), "{name}");
        }
        assert!(!limit("stripe:acct_42").has_misplaced_star());
    }

    #[test]
    fn names_and_ids_have_a_maximal_length_and_only_characters_that_are_allowed() {
        let longest = "a".repeat(bounds::NAME_BYTES_MAX);
        assert!(Name::new(&longest).is_ok());
        let refused = [
            Name::new(&format!("{longest}a")).unwrap_err(),
            Name::new("a*").unwrap_err(),
            RunId::new("a\tb").unwrap_err(),
            RequestId::new("a b").unwrap_err(),
        ];
        let letters = "may have letters without accents, digits and";
        let expected = [
            "a name has at most 120 bytes, this one has 121; shorten it".to_owned(),
            format!("a name {letters} . _ - : @ /, but no '*'"),
            "a run id must not have the character '\\t'".to_owned(),
            format!("a request id {letters} signs such as . _ - : @ / +, but no ' '"),
        ];
        assert_eq!(refused.map(|error| error.to_string()), expected);
    }

    #[test]
    fn a_fence_is_shown_as_the_log_index_and_the_number_of_its_lease() {
        let fence = Fence::mint(1, LogIndex(300), 2);
        assert_eq!(fence.to_string(), "300:2");
    }

    /// The rows of a run are in its partition, so another release must not compute another one.
    #[test]
    fn a_run_stays_in_its_partition_and_its_children_are_in_the_same_one() {
        for (id, partition) in [
            ("order-1", 7),
            ("order-1~ship", 7),
            ("order-2", 13),
            ("order-4", 14),
        ] {
            let found = RunId::new(id).unwrap().partition(16);
            assert_eq!(found, PartitionId(partition), "{id}");
        }
    }

    #[test]
    fn a_token_has_exactly_32_hexadecimal_digits_which_debug_does_not_show() {
        let text = "000000000000000000000000000000ff";
        let token = Token::parse(text).unwrap();
        assert_eq!((token.bits(), token.to_string()), (255, text.to_owned()));
        assert_eq!(format!("{token:?}"), "Token(…)");
        for other in ["ff", "+00000000000000000000000000000ff"] {
            assert_eq!(Token::parse(other), None, "{other}");
        }
    }
}
