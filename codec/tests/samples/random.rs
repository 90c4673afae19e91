//! Random entries and rows for property tests, each made from a list of numbers.
//!
//! A shorter list, or one of smaller numbers, makes a simpler value. So proptest shrinks a failing
//! value by shrinking its list, which it does well.

mod access;
mod builds;
mod commands;
mod dead_letters;
mod entities;
mod requests_and_streams;
mod rows;
mod schedules;
mod second_tries;
mod triggers;

use bytes::Bytes;
use holdfast_scheduler::{
    ids::*,
    time::{Millis, Timestamp},
    values::attribute::Attribute,
};

/// The numbers that decide what a value looks like. After the last one, all further choices are 0,
/// the simplest.
#[derive(Debug, Clone)]
pub struct Choices {
    numbers: std::vec::IntoIter<u64>,
}

impl Choices {
    pub fn new(numbers: Vec<u64>) -> Self {
        let numbers = numbers.into_iter();
        Self { numbers }
    }

    fn n64(&mut self) -> u64 {
        self.numbers.next().unwrap_or(0)
    }

    fn n32(&mut self) -> u32 {
        (self.n64() >> 32) as u32 | self.below(7)
    }

    fn below(&mut self, n: u32) -> u32 {
        u32::try_from(self.n64() % u64::from(n)).unwrap()
    }

    fn flag(&mut self) -> bool {
        self.below(2) == 1
    }

    fn maybe<T>(&mut self, make: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.flag().then(|| make(self))
    }

    fn list<T>(&mut self, mut make: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.below(4)).map(|_| make(self)).collect()
    }

    fn one_of<T: Clone>(&mut self, options: &[T]) -> T {
        let count = u32::try_from(options.len()).unwrap();
        options[self.below(count) as usize].clone()
    }

    /// Returns a text that is valid as any kind of name.
    fn word(&mut self) -> String {
        let letters = ["a", "Z", "9", ".", "_", "-", ":", "@", "/"];
        let count = 1 + self.below(12);
        (0..count).map(|_| self.one_of(&letters)).collect()
    }

    /// Returns any text, as in messages for users.
    fn text(&mut self) -> String {
        let parts = ["", "x", "ä", "\u{0}", "\n", "💥", "0123456789"];
        (0..self.below(5)).map(|_| self.one_of(&parts)).collect()
    }

    fn bytes(&mut self) -> Bytes {
        self.list(|choices| choices.n64().to_le_bytes())
            .concat()
            .into()
    }

    fn name(&mut self) -> Name {
        Name::new(&self.word()).unwrap()
    }

    fn run_id(&mut self) -> RunId {
        RunId::new(&self.word()).unwrap()
    }

    fn limit_name(&mut self) -> LimitName {
        LimitName::new(&self.word()).unwrap()
    }

    fn request(&mut self) -> RequestId {
        RequestId::new(&self.word()).unwrap()
    }

    fn process(&mut self) -> ProcessId {
        ProcessId::new(&self.word()).unwrap()
    }

    fn fence(&mut self) -> Fence {
        Fence::from_wire(self.n64())
    }

    fn time(&mut self) -> Timestamp {
        Timestamp(self.n64())
    }

    fn span(&mut self) -> Millis {
        Millis(self.n64())
    }

    fn session(&mut self) -> SessionId {
        SessionId(self.n64())
    }

    fn attribute(&mut self) -> Attribute {
        match self.below(3) {
            0 => Attribute::Flag(self.flag()),
            1 => Attribute::Number(self.n64().cast_signed()),
            _ => Attribute::text(&self.word()).unwrap(),
        }
    }

    fn token(&mut self) -> Token {
        Token::new(u128::from(self.n64()) << 64 | u128::from(self.n64()))
    }

    fn payload_id(&mut self) -> PayloadId {
        PayloadId {
            digest: self.token().bits(),
            bytes: self.n32(),
        }
    }

    fn operation_no(&mut self) -> OperationNo {
        OperationNo(self.n32())
    }
}
