//! The options for the order of runs: their serial key, their priority and their tenant.

use clap::builder::NonEmptyStringValueParser;

#[derive(clap::Args)]
pub struct RunOrder {
    /// Runs with the same key run one after the other, e.g. customer-7
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    pub serial_key: Option<String>,
    /// From -100 to 100; the highest gets workers first
    #[arg(long, allow_negative_numbers = true, default_value_t = 0, value_parser = clap::value_parser!(i32).range(-100..=100))]
    pub priority: i32,
    /// Customer or team of the run; tenants take turns
    #[arg(long, hide_short_help = true, value_parser = NonEmptyStringValueParser::new())]
    pub tenant: Option<String>,
}
