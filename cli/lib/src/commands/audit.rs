//! `holdfast audit`: lists who has changed what.

use holdfast::{Client, wire};
use holdfast_proto::resources::access::AuditRecord;

use super::listing::Limit;
use crate::{
    output::{self, Failure},
    settings::Globals,
    time,
};

#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  holdfast audit\n  holdfast audit --limit 500 -o json\n\nOnly changes that were made with an API key or a client certificate are recorded."
)]
pub struct Audit {
    #[command(flatten)]
    limit: Limit,
}

impl Audit {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        let mut records = self.find(&client).await?;
        let has_more = self.limit.truncate(&mut records);
        let header = ["WHEN", "BY", "FROM", "ACTION", "SUBJECT", "DETAIL"];
        output::print_resources::<AuditRecord, _>(globals.output, &header, &records, cells);
        if has_more {
            self.limit.report_more();
        }
        Ok(())
    }

    /// All records, or at least one more than the limit.
    async fn find(&self, client: &Client) -> Result<Vec<wire::AuditRecord>, Failure> {
        let mut records = Vec::new();
        let mut page_token = String::new();
        loop {
            let request = wire::ListAuditRequest {
                page_size: self.limit.page_size(),
                page_token,
            };
            let page = client.list_audit(request).await?;
            records.extend(page.records);
            page_token = page.next_page_token;
            if page_token.is_empty() || self.limit.is_exceeded_by(records.len()) {
                return Ok(records);
            }
        }
    }
}

fn cells(record: &wire::AuditRecord) -> Vec<String> {
    let text = |text: &str| match text {
        "" => "-".to_owned(),
        text => text.to_owned(),
    };
    vec![
        time::display(record.at_unix_ms),
        record.by.clone(),
        text(&record.from),
        record.action.clone(),
        text(&record.subject),
        text(&record.detail),
    ]
}
