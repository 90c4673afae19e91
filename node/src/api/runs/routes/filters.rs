//! The query parameters that select runs, which lists and counts have in common.

use serde::Deserialize;

use holdfast_proto::{
    forms::{AttributeFilter, attribute},
    resources::runs::Status,
    v1,
};
use holdfast_raft::Freshness;

use crate::api::http::{Http, format::parse_time, response::Problem};

/// Declares the parameters of a route: the filters, followed by its own. With `#[serde(flatten)]`, all values would be
/// texts, and misspelt filters would be ignored.
macro_rules! with_filters {
    ($(#[$doc:meta])* $vis:vis struct $name:ident { $($own:tt)* }) => {
        with_filters! { @declare $(#[$doc])* $vis struct $name { $($own)* }
            /// Only runs with this status, such as `failed`. May be repeated: a run then needs one of them.
            #[serde(default)]
            #[param(value_type = Option<Vec<Status>>)]
            status: [Vec<Status>],
            /// Only runs in which a step or an undo has failed and is retried. That includes the time of its next attempt.
            #[param(value_type = Option<String>, pattern = "^retrying$")]
            activity: [Option<Activity>],
            /// Only runs that are quarantined because the code of their workers does not fit their journals.
            #[serde(default)]
            diverged: [bool],
            /// Only runs whose queue is full of requests that their function does not receive.
            #[serde(default)]
            queue_full: [bool],
            /// Only runs with dead letters or other losses.
            #[serde(default)]
            losses: [bool],
            /// Only runs of this workflow.
            workflow: [Option<String>],
            /// Only runs of this version. Requires `workflow`.
            version: [Option<u32>],
            /// Only runs with this attribute, such as `customer=ada` or `cents=4200`. May be repeated: a run then needs all of them.
            #[serde(default)]
            #[param(value_type = Option<Vec<String>>)]
            attribute: [Vec<String>],
            /// Only the children of this run.
            parent: [Option<String>],
            /// Only runs of this tenant.
            tenant: [Option<String>],
            /// Only runs in which this step or undo fails now, or that have failed because of it.
            step: [Option<String>],
            /// Only runs that have failed with this error code, or that undo their steps before they do.
            code: [Option<String>],
            /// Only runs whose error has this `cause`, which `GET /errors` and the runs of a list have.
            cause: [Option<String>],
            /// Only runs that started at this time or later, such as `2026-03-01T09:30:00Z` or `2h ago`.
            started_after: [Option<String>],
            /// Only runs that started before this time.
            started_before: [Option<String>],
            /// Only runs that ended at this time or later.
            ended_after: [Option<String>],
            /// Only runs that ended before this time.
            ended_before: [Option<String>],
            /// Only runs with this text in their ID or error message, in any letter case. Of a message, only what the caller may see is searched.
            text: [Option<String>],
            /// Finds what `text` finds, and also a part of the tenant or of the value of any attribute.
            search: [Option<String>],
            /// Return the data of this node, even if it may be out of date.
            #[serde(default)]
            stale: [bool],
            /// Return data at least as recent as this position, which is the `x-holdfast-position` header of an earlier response.
            at_least: [Option<String>],
        }
    };
    (@declare $(#[$doc:meta])* $vis:vis struct $name:ident { $($own:tt)* } $($(#[$($meta:tt)*])* $filter:ident: [$($type:tt)*],)*) => {
        $(#[$doc])*
        #[derive(Debug, serde::Deserialize, utoipa::IntoParams)]
        #[serde(deny_unknown_fields)]
        #[into_params(parameter_in = Query)]
        $vis struct $name {
            $($(#[$($meta)*])* $vis $filter: $($type)*,)*
            $($own)*
        }

        impl From<&$name> for FilterParams {
            fn from(params: &$name) -> Self {
                Self { $($filter: params.$filter.clone(),)* }
            }
        }
    };
}
pub(super) use with_filters;

with_filters! {
    /// The filters alone.
    pub(super) struct FilterParams {}
}

/// What open runs do, whatever their status is.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Activity {
    Retrying,
}

impl Http {
    /// The request for the first page of the runs that match.
    pub(super) async fn list_request(
        &self,
        params: FilterParams,
    ) -> Result<v1::ListRequest, Problem> {
        // In the message, 0 stands for all versions.
        if params.version == Some(0) {
            return Err(Problem::field("version", "the first version is 1"));
        }
        let time = |field, text: Option<String>| {
            let time = text.as_deref().map(parse_time).transpose();
            time.map_err(|problem| Problem::field(field, problem))
        };
        let statuses = params.status.into_iter().map(v1::RunStatus::from);
        let filter = v1::RunFilter {
            statuses: statuses.map(i32::from).collect(),
            retrying: params.activity == Some(Activity::Retrying),
            step: params.step,
            code: params.code,
            cause: params.cause,
            started_after_unix_ms: time("started_after", params.started_after)?,
            started_before_unix_ms: time("started_before", params.started_before)?,
            ended_after_unix_ms: time("ended_after", params.ended_after)?,
            ended_before_unix_ms: time("ended_before", params.ended_before)?,
            text: params.text,
            search: params.search,
            diverged: params.diverged,
            queue_full: params.queue_full,
            losses: params.losses,
            tenant: params.tenant,
        };
        let freshness = self.freshness(params.stale, params.at_least.as_deref());
        let stale = freshness.await? == Freshness::Stale;
        let mut attributes = Vec::new();
        for text in params.attribute {
            let parsed =
                attribute(&text).map_err(|problem| Problem::field("attribute", problem))?;
            attributes.push(self.typed_as_stored(parsed, stale).await?);
        }
        Ok(v1::ListRequest {
            workflow: params.workflow.unwrap_or_default(),
            version: params.version.unwrap_or_default(),
            stale,
            attributes,
            parent_run_id: params.parent.unwrap_or_default(),
            filter: Some(filter),
            ..v1::ListRequest::default()
        })
    }

    /// A value such as `4711` may be a number or a text. It is used as a text if no run has the number.
    async fn typed_as_stored(
        &self,
        attribute: AttributeFilter,
        stale: bool,
    ) -> Result<v1::Attribute, Problem> {
        let Some(alternative) = attribute.alternative else {
            return Ok(attribute.typed);
        };
        let message = v1::ListRequest {
            attributes: vec![attribute.typed.clone()],
            page_size: 1,
            stale,
            ..v1::ListRequest::default()
        };
        let page = self.runs.list(tonic::Request::new(message)).await?;
        let page = page.into_inner();
        let has_runs = !page.runs.is_empty() || !page.next_page_token.is_empty();
        Ok(if has_runs {
            attribute.typed
        } else {
            alternative
        })
    }
}
