//! The harness itself: its load, proxies and checkers, simulations of the core, and the tables of bugs and tests.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails here")]

mod campaigns;
mod checkers;
mod images;
mod load;
mod pages;
mod pitfalls;
mod proxy;
mod selftest;
mod sim;
mod sink;
