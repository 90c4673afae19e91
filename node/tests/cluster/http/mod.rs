//! Tests the HTTP/JSON API against one cluster of three nodes in this process, and its OpenAPI document.

mod cluster;
mod documentation;
mod events;
mod filters;
mod history;
mod openapi;
mod replies;
mod requests;
mod runs;
mod schedules;
mod steps;
mod streams;
mod worker;

use std::time::Duration;

use reqwest::{Client, Method, RequestBuilder, StatusCode};
use serde_json::{Value, json};

use crate::{
    harness::{self, Cluster, Worker, cart::Carts, hello},
    http_client,
};

/// A cluster with a worker, and a client for its HTTP API.
struct TestApi {
    cluster: Cluster,
    http: Client,
}

impl TestApi {
    fn url(&self, node: usize, path: &str) -> String {
        format!("http://{}{path}", self.cluster.nodes[node].node().api())
    }

    async fn call(&self, node: usize, method: Method, path: &str, body: Value) -> Answer {
        let url = self.url(node, &format!("/api/v1{path}"));
        let mut request = self.http.request(method, url);
        if !body.is_null() {
            request = request.json(&body);
        }
        Answer::to(request).await
    }

    async fn get(&self, node: usize, path: &str) -> Answer {
        self.call(node, Method::GET, path, Value::Null).await
    }

    async fn post(&self, node: usize, path: &str, body: Value) -> Answer {
        self.call(node, Method::POST, path, body).await
    }

    async fn start(&self, node: usize, id: &str) -> Answer {
        let body = json!({ "workflow": "order", "id": id, "input": "1001" });
        self.post(node, "/runs", body).await
    }

    async fn follower(&self) -> usize {
        (self.cluster.leader(1).await + 1) % 3
    }

    /// Attaches a worker that alone serves a workflow, and whose messages the test sends itself.
    async fn attach_worker(&self, workflow: &str) -> Worker {
        let mut hello = hello(1);
        hello.name = workflow.into();
        hello.workflows[0].name = workflow.into();
        let leader = self.cluster.leader(1).await;
        let worker = Worker::attach(self.cluster.channel(leader), hello).await;
        worker.ok().unwrap()
    }
}

/// A response whose body has been read.
#[derive(Debug)]
struct Answer {
    status: StatusCode,
    content_type: String,
    node: String,
    position: String,
    location: String,
    body: Value,
}

impl Answer {
    async fn to(request: RequestBuilder) -> Self {
        let response = request.send().await.unwrap();
        let header = |name: &str| {
            let value = response.headers().get(name);
            value.map_or(String::new(), |value| value.to_str().unwrap().to_owned())
        };
        Self {
            status: response.status(),
            content_type: header("content-type"),
            node: header("x-holdfast-node"),
            position: header("x-holdfast-position"),
            location: header("location"),
            body: response.json().await.unwrap_or_default(),
        }
    }

    #[track_caller]
    fn has_status(self, status: u16) -> Self {
        assert_eq!(self.status.as_u16(), status, "{self:?}");
        self
    }

    #[track_caller]
    fn has_problem(self, status: u16, code: &str) -> Self {
        assert_eq!(self.content_type, "application/problem+json", "{self:?}");
        assert_eq!(self.body["code"], code, "{self:?}");
        assert_eq!(self.body["status"], status, "{self:?}");
        self.has_status(status)
    }
}

macro_rules! check {
    ($api:ident: $($topic:ident::$promise:ident)*) => { $(
        let name = stringify!($promise).replace('_', " ");
        println!("{name}");
        tokio::time::timeout(PROMISE_MAX, $topic::$promise(&$api)).await.expect(&name);
    )* };
}

/// The time limit of one promise. An event stream never ends by itself, so a missing event would
/// otherwise block the test.
const PROMISE_MAX: Duration = Duration::from_secs(60);

async fn promises_of_schedules(api: &TestApi) {
    check! { api:
        schedules::a_schedule_shows_its_next_times_on_the_clock_of_its_zone
        schedules::runs_of_a_schedule_can_be_started_by_hand
        schedules::a_late_repeat_of_a_change_with_the_same_key_has_no_effect
        schedules::an_update_changes_the_fields_that_it_has_and_its_late_repeat_nothing
        schedules::a_wrong_schedule_is_refused_with_its_field
        schedules::the_list_has_pages_and_can_be_narrowed_by_a_prefix
    }
}

/// The promises that need a worker for the workflow `cart`.
async fn promises_with_carts(api: &TestApi) {
    let _carts = Carts::serve(&api.cluster).await;
    check! { api:
        replies::a_request_without_any_header_gets_its_reply
        replies::queued_requests_are_listed_and_withdrawn_by_name_through_any_node
        replies::a_request_without_an_outcome_says_where_its_reply_will_be
        replies::each_other_outcome_is_a_problem_with_the_request
        replies::a_wrong_request_is_refused_with_its_field
        replies::a_client_waits_for_the_next_value_of_a_view
        replies::waiting_calls_have_a_limit_of_their_own
        streams::a_stream_is_read_from_any_offset
        streams::a_long_poll_ends_with_a_batch_at_its_time_or_with_the_run
        streams::an_event_source_continues_at_another_node_and_stops_after_the_end
        streams::a_wrong_read_is_refused
        documentation::the_examples_in_the_documentation_work
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_http_api_keeps_its_promises() {
    let cluster = Cluster::formed(1).await;
    let nodes = [0, 1, 2].map(|node| cluster.channel(node));
    let working = tokio::spawn(worker::work(cluster.worker(1).await, nodes));
    let http = http_client();
    let mut api = TestApi { cluster, http };
    check! { api:
        runs::a_repeated_start_returns_the_same_run
        runs::a_run_whose_id_is_two_dots_has_a_path
        runs::a_start_without_an_id_uses_the_idempotency_key
        runs::a_run_whose_time_has_passed_is_not_called_scheduled
        requests::a_payload_is_returned_exactly_as_it_was_sent
        requests::a_body_may_have_a_byte_order_mark_or_be_compressed
        runs::a_start_that_waits_returns_the_result_or_202
        runs::an_input_can_be_read_without_the_output
        runs::every_node_can_read_from_the_position_of_a_write
        requests::an_unknown_name_is_refused_with_the_most_similar_one
        requests::every_error_has_its_code
        requests::a_page_of_another_origin_cannot_change_anything
        requests::forms_foreign_pages_and_foreign_host_names_are_refused
        requests::api_and_health_paths_never_get_the_console
        requests::parameters_may_be_written_in_several_ways
        requests::a_list_is_refused_if_one_of_its_filters_is_empty
        requests::an_empty_name_never_stands_for_all_steps
        runs::runs_are_listed_page_by_page
        runs::a_run_has_a_journal_views_and_an_explanation
        runs::a_repeated_change_with_the_same_key_has_no_further_effect
        requests::an_optional_body_may_be_null_or_an_empty_array_but_no_other
        requests::only_the_resume_of_a_run_with_an_unmatched_call_takes_a_choice
        cluster::limits_and_current_versions_can_be_set_and_read
        cluster::a_setting_without_a_value_is_refused_and_stays_as_it_is
        cluster::a_share_of_new_runs_gets_another_version_which_cannot_be_retired_then
    }
    promises_of_schedules(&api).await;
    check! { api:
        cluster::a_follower_lists_workers_with_their_leases
        cluster::a_worker_that_is_drained_gets_no_more_runs
        cluster::a_late_repeat_of_a_drain_does_not_stop_the_next_worker_of_that_name
        runs::a_start_is_refused_if_its_key_had_another_timeout
        runs::a_start_is_refused_if_its_key_had_another_exact_time
        runs::a_repeated_start_begins_only_one_new_generation
        runs::the_reply_to_a_repeated_start_does_not_mix_two_generations
        runs::a_key_may_be_used_for_several_kinds_of_changes_but_not_for_other_content
        runs::a_finished_run_restarts_from_the_beginning_with_its_input
        runs::a_running_step_is_listed_with_its_worker
        runs::the_outcome_of_a_failing_step_is_stored_with_who_stated_it_and_why
        history::a_restarted_run_shows_its_earlier_generation_with_its_failed_attempts
        history::a_journal_is_read_from_its_newest_rows
        steps::a_worker_in_any_language_executes_steps
        steps::the_response_to_a_failed_attempt_says_when_the_next_one_begins
        steps::wrong_calls_of_workers_are_refused_with_the_field
        requests::a_repeated_signal_may_be_written_in_another_way
        runs::a_refused_answer_does_not_use_up_its_token
        runs::a_signal_that_its_run_cannot_read_is_refused_with_the_field
        cluster::a_follower_returns_the_cluster_status_of_the_leader
        cluster::an_incomplete_address_of_a_node_is_refused_with_its_field
        cluster::a_snapshot_request_writes_the_state_of_every_node
        documentation::every_node_serves_the_api_documentation_and_the_console
        documentation::a_proxy_can_serve_the_api_documentation_below_a_prefix
        events::events_are_filtered
        events::a_reader_that_knows_a_deleted_cluster_gets_the_current_state
    }
    promises_with_carts(&api).await;
    println!("an event stream continues at another node without gaps or duplicates");
    let continues =
        events::an_event_stream_continues_at_another_node_without_gaps_or_duplicates(&mut api);
    let continues = tokio::time::timeout(PROMISE_MAX, continues).await;
    continues.expect("the event stream continues at another node");
    working.abort();
}
