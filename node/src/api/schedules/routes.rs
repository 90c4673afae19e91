//! The routes for schedules.

use std::{sync::Arc, time::UNIX_EPOCH};

use axum::extract::State;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    codes, forms,
    resources::{
        attributes::Attributes,
        schedules::{Overlap, RequestedRuns, Schedule, UpcomingStart},
    },
    v1,
};

use crate::{
    api::{
        http::{
            Http,
            extract::{Body, Id, IdempotencyKey, Params, ReadParams},
            format::{self, TextOrLiteral},
            payload::Payload,
            response::{ApiResult, JsonResponse, Problem},
        },
        runs::routes::attributes::GivenAttributes,
    },
    time::{clock::millis, schedule_times::find_zone},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(list, create))
        .routes(routes!(get, remove))
        .routes(routes!(upcoming))
        .routes(routes!(update))
        .routes(routes!(pause))
        .routes(routes!(resume))
        .routes(routes!(trigger))
        .routes(routes!(backfill))
}

fn response(reply: tonic::Response<v1::ScheduleReply>) -> ApiResult<Schedule> {
    let reply = reply.into_inner();
    let missing = || Problem::new(codes::INVARIANT_BROKEN, "the reply has no schedule");
    let schedule = reply.schedule.ok_or_else(missing)?;
    Ok(JsonResponse::new(reply.position, schedule.into()))
}

/// Schedules in the order of their names.
#[derive(Debug, Serialize, ToSchema)]
pub struct Schedules {
    schedules: Vec<Schedule>,
    /// Send it in the next request. `null` on the last page.
    next_page_token: Option<String>,
}

#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListParams {
    /// Only schedules whose names begin with this text.
    prefix: Option<String>,
    /// Only schedules that should have started a run.
    #[serde(default)]
    overdue: bool,
    /// Maximum number of schedules, at most 1,000. Without it, the response has all of them.
    page_size: Option<u32>,
    /// `next_page_token` of the previous response.
    page_token: Option<String>,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
    /// Return data at least as recent as this position, which is the `x-holdfast-position` header of an earlier response.
    at_least: Option<String>,
}

/// List schedules.
#[utoipa::path(get, operation_id = "list_schedules", path = "/schedules", tag = "schedules", params(ListParams), responses((status = 200, body = Schedules)))]
async fn list(
    State(http): State<Arc<Http>>,
    Params(params): Params<ListParams>,
) -> ApiResult<Schedules> {
    let message = v1::ListSchedulesRequest {
        page_size: params.page_size.unwrap_or_default(),
        page_token: params.page_token.unwrap_or_default(),
        prefix: params.prefix.unwrap_or_default(),
        overdue: params.overdue,
    };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.schedules.list(request.await?).await?.into_inner();
    let body = Schedules {
        schedules: reply.schedules.into_iter().map(Schedule::from).collect(),
        next_page_token: format::optional_text(reply.next_page_token),
    };
    Ok(JsonResponse::new(reply.position, body))
}

/// What starts next, the earliest first.
#[derive(Debug, Serialize, ToSchema)]
pub struct Upcoming {
    /// A page may be short or empty although others follow.
    starts: Vec<UpcomingStart>,
    /// Send it in the next request. `null` on the last page.
    next_page_token: Option<String>,
}

#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct UpcomingParams {
    /// Maximum number of starts, 50 by default and at most 500.
    page_size: Option<u32>,
    /// `next_page_token` of the previous response.
    page_token: Option<String>,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
}

/// List what starts next: each schedule with its next time, and the runs that were started for later.
#[utoipa::path(get, operation_id = "list_upcoming", path = "/upcoming", tag = "schedules", params(UpcomingParams), responses((status = 200, body = Upcoming)))]
async fn upcoming(
    State(http): State<Arc<Http>>,
    Params(params): Params<UpcomingParams>,
) -> ApiResult<Upcoming> {
    let message = v1::ListUpcomingRequest {
        page_size: params.page_size.unwrap_or_default(),
        page_token: params.page_token.unwrap_or_default(),
    };
    let request = http.read_request(message, params.stale, None).await?;
    let reply = http.schedules.list_upcoming(request).await?.into_inner();
    let body = Upcoming {
        starts: reply.starts.into_iter().map(UpcomingStart::from).collect(),
        next_page_token: format::optional_text(reply.next_page_token),
    };
    Ok(JsonResponse::new(reply.positions, body))
}

/// Show a schedule with its next ten times.
#[utoipa::path(get, operation_id = "get_schedule", path = "/schedules/{name}", tag = "schedules", params(("name" = String, Path), ReadParams), responses((status = 200, body = Schedule)))]
async fn get(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    Params(params): Params<ReadParams>,
) -> ApiResult<Schedule> {
    let message = v1::GetScheduleRequest { name };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    response(http.schedules.get(request.await?).await?)
}

/// The schedule to create. Needs either `cron` or `every`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ScheduleRequest {
    /// Run IDs begin with it, as in `report/2026-12-21T09:00:00+01:00`.
    name: String,
    /// Workflow of the runs. Each run uses the version that is current when it starts.
    workflow: String,
    /// Input of the runs. Passed on exactly as written.
    #[serde(default)]
    #[schema(value_type = Value)]
    input: Payload,
    /// Each run gets its time in place of `{{time}}`, `{{date}}` and `{{month}}` in the texts of the input.
    #[serde(default, deserialize_with = "format::deserialize_flag")]
    input_is_template: bool,
    /// Time limit of each run, such as `3d`. `0` for no limit.
    #[schema(value_type = Option<String>)]
    timeout: Option<TextOrLiteral>,
    /// Values to search the runs by, at most eight.
    #[serde(default)]
    #[schema(value_type = Attributes)]
    attributes: GivenAttributes,
    /// The runs wait for each other and for all other runs with the same serial key.
    serial_key: Option<String>,
    /// From -100 to 100. Work of a higher priority gets workers, and places at limits, before all other work.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    priority: i32,
    /// The customer or team that the runs work for. Within a priority, tenants take turns at workers and at limits.
    #[serde(default, deserialize_with = "holdfast_proto::json::optional_id")]
    tenant: Option<String>,
    /// Minute, hour, day of the month, month and day of the week, such as `0 9 * * MON-FRI`.
    cron: Option<String>,
    /// Time zone of `cron` or `from`, such as `Europe/Berlin`. Defaults to UTC.
    zone: Option<String>,
    /// Interval between two times, such as `15m`. Counted from `from`, or from 1970-01-01 UTC.
    #[schema(value_type = Option<String>)]
    every: Option<TextOrLiteral>,
    /// First time of the interval, such as `2027-01-08 09:00`. Whole days follow the clock of the time zone from then on.
    #[schema(value_type = Option<String>)]
    from: Option<TextOrLiteral>,
    /// What happens to a time that comes while the run of an earlier one is open. Defaults to `skip`.
    #[serde(default, deserialize_with = "format::deserialize_optional_choice")]
    overlap: Option<Overlap>,
    /// A time that has passed longer ago than this starts no run. Defaults to `10m`.
    #[schema(value_type = Option<String>)]
    catch_up: Option<TextOrLiteral>,
    /// Each run starts up to this much later than its time. Defaults to `0`.
    #[schema(value_type = Option<String>)]
    jitter: Option<TextOrLiteral>,
    /// If the schedule exists with another definition, it gets this one.
    #[serde(default, deserialize_with = "format::deserialize_flag")]
    or_update: bool,
}

/// Create a schedule. A repeat with the same definition has no effect.
#[utoipa::path(
    post, operation_id = "create_schedule", path = "/schedules", tag = "schedules",
    params(("Idempotency-Key" = Option<String>, Header)),
    request_body = ScheduleRequest, responses((status = 200, body = Schedule))
)]
async fn create(
    State(http): State<Arc<Http>>,
    key: IdempotencyKey,
    Body(request): Body<ScheduleRequest>,
) -> ApiResult<Schedule> {
    let message = to_message(request, &key)?;
    response(http.schedules.create(tonic::Request::new(message)).await?)
}

/// The fields of a schedule to change. Those that are left out stay as they are.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UpdateScheduleRequest {
    workflow: Option<String>,
    /// `null` is an input as well.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Value)]
    input: Option<Payload>,
    /// Whether the new `input` is a template.
    #[serde(default, deserialize_with = "format::deserialize_flag")]
    input_is_template: bool,
    /// `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<String>)]
    timeout: Option<Nullable<TextOrLiteral>>,
    /// They replace all attributes.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<Attributes>)]
    attributes: Option<GivenAttributes>,
    /// `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<String>)]
    serial_key: Option<Nullable<String>>,
    priority: Option<i32>,
    /// `null` removes it.
    #[serde(default, deserialize_with = "given_id")]
    #[schema(value_type = Option<String>)]
    tenant: Option<Nullable<String>>,
    /// Replaces an interval.
    cron: Option<String>,
    zone: Option<String>,
    /// Replaces a cron expression.
    #[schema(value_type = Option<String>)]
    every: Option<TextOrLiteral>,
    /// `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<String>)]
    from: Option<Nullable<TextOrLiteral>>,
    #[serde(default, deserialize_with = "format::deserialize_optional_choice")]
    overlap: Option<Overlap>,
    #[schema(value_type = Option<String>)]
    catch_up: Option<TextOrLiteral>,
    /// `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<String>)]
    jitter: Option<Nullable<TextOrLiteral>>,
}

type Nullable<T> = Option<T>;

/// Tells a field that is `null` from one that is left out.
fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

/// Works like `given`, for a string that may be written as an integer.
fn given_id<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Nullable<String>>, D::Error> {
    holdfast_proto::json::optional_id(deserializer).map(Some)
}

/// Change a schedule. It keeps its pause, its waiting runs and its history.
#[utoipa::path(
    post, operation_id = "update_schedule", path = "/schedules/{name}/update", tag = "schedules",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = UpdateScheduleRequest, responses((status = 200, body = Schedule))
)]
async fn update(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
    Body(new): Body<UpdateScheduleRequest>,
) -> ApiResult<Schedule> {
    if new.input_is_template && new.input.is_none() {
        return Err(Problem::field(
            "input",
            "send the template together with `input_is_template`",
        ));
    }
    let fields = [
        ("workflow", new.workflow.is_some()),
        ("input", new.input.is_some()),
        ("timeout", new.timeout.is_some()),
        ("attributes", new.attributes.is_some()),
        ("serial_key", new.serial_key.is_some()),
        ("priority", new.priority.is_some()),
        ("tenant", new.tenant.is_some()),
        ("cron", new.cron.is_some()),
        ("zone", new.zone.is_some()),
        ("every", new.every.is_some()),
        ("from", new.from.is_some()),
        ("overlap", new.overlap.is_some()),
        ("catch_up", new.catch_up.is_some()),
        ("jitter", new.jitter.is_some()),
    ];
    let fields = fields.into_iter().filter(|(_, is_given)| *is_given);
    let values = ScheduleRequest {
        name,
        workflow: new.workflow.unwrap_or_default(),
        input: new.input.unwrap_or_default(),
        input_is_template: new.input_is_template,
        timeout: new.timeout.flatten(),
        attributes: new.attributes.unwrap_or_default(),
        serial_key: new.serial_key.flatten(),
        priority: new.priority.unwrap_or_default(),
        tenant: new.tenant.flatten(),
        cron: new.cron,
        zone: new.zone,
        every: new.every,
        from: new.from.flatten(),
        overlap: new.overlap,
        catch_up: new.catch_up,
        jitter: new.jitter.flatten(),
        or_update: false,
    };
    let message = v1::UpdateScheduleRequest {
        schedule: Some(to_message(values, &key)?),
        fields: fields.map(|(field, _)| field.to_owned()).collect(),
    };
    response(http.schedules.update(tonic::Request::new(message)).await?)
}

fn to_message(
    request: ScheduleRequest,
    key: &IdempotencyKey,
) -> Result<v1::CreateScheduleRequest, Problem> {
    // The service takes an empty zone for UTC.
    if request.zone.as_deref() == Some("") {
        return Err(Problem::field("zone", "a value is required"));
    }
    let (attributes, warnings) = request.attributes.into_wire();
    let start = v1::StartRequest {
        workflow: request.workflow,
        input: request.input.into_bytes(),
        timeout_ms: duration("timeout", request.timeout.as_deref())?.unwrap_or_default(),
        attributes,
        warnings, // the service refuses a schedule with any
        serial_key: request.serial_key,
        priority: request.priority,
        tenant: request.tenant,
        ..v1::StartRequest::default()
    };
    Ok(v1::CreateScheduleRequest {
        name: request.name,
        start: Some(start),
        cron: request.cron.unwrap_or_default(),
        zone: request.zone.unwrap_or_default(),
        every_ms: duration_or_default("every", request.every.as_deref())?,
        overlap: v1::Overlap::from(request.overlap.unwrap_or_default()).into(),
        catch_up_ms: duration_or_default("catch_up", request.catch_up.as_deref())?,
        jitter_ms: duration("jitter", request.jitter.as_deref())?.unwrap_or_default(),
        request_id: key.repeatable(),
        from: request.from.as_deref().unwrap_or_default().to_owned(),
        input_is_template: request.input_is_template,
        or_update: request.or_update,
    })
}

fn duration(field: &str, text: Option<&str>) -> Result<Option<u64>, Problem> {
    let parsed = text.map(format::parse_duration).transpose();
    parsed.map_err(|problem| Problem::field(field, problem))
}

/// In the message, 0 stands for the default. A given 0 becomes 1 ms, which the service refuses as too short.
fn duration_or_default(field: &str, text: Option<&str>) -> Result<u64, Problem> {
    Ok(duration(field, text)?.map_or(0, |ms| ms.max(1)))
}

/// Why a schedule is paused.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PauseScheduleRequest {
    /// Shown with the schedule.
    reason: Option<String>,
}

/// Pause a schedule. Its times start no runs until it is resumed.
#[utoipa::path(
    post, operation_id = "pause_schedule", path = "/schedules/{name}/pause", tag = "schedules",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<PauseScheduleRequest>, responses((status = 200, body = Schedule))
)]
async fn pause(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
    Body(request): Body<PauseScheduleRequest>,
) -> ApiResult<Schedule> {
    let message = v1::PauseScheduleRequest {
        name,
        reason: request.reason.unwrap_or_default(),
        request_id: key.repeatable(),
    };
    response(http.schedules.pause(tonic::Request::new(message)).await?)
}

/// Resume a paused schedule. Times during the pause are not caught up.
#[utoipa::path(
    post, operation_id = "resume_schedule", path = "/schedules/{name}/resume", tag = "schedules",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = Schedule))
)]
async fn resume(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
) -> ApiResult<Schedule> {
    let request_id = key.repeatable();
    let message = v1::ResumeScheduleRequest { name, request_id };
    response(http.schedules.resume(tonic::Request::new(message)).await?)
}

fn requested(reply: tonic::Response<v1::RequestedRunsReply>) -> JsonResponse<RequestedRuns> {
    let reply = reply.into_inner();
    JsonResponse::new(reply.position, reply.into())
}

/// When to start a run by hand.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TriggerRequest {
    /// Time in the run ID. Without an offset it is in the time zone of the schedule. Defaults to now. Choose it yourself to be able to repeat the request safely. Required with an `Idempotency-Key`.
    #[schema(value_type = Option<String>, format = DateTime)]
    at: Option<TextOrLiteral>,
}

/// Start a run of a schedule now, or once the open one has ended.
#[utoipa::path(
    post, operation_id = "trigger_schedule", path = "/schedules/{name}/trigger", tag = "schedules",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<TriggerRequest>, responses((status = 200, body = RequestedRuns))
)]
async fn trigger(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
    Body(request): Body<TriggerRequest>,
) -> ApiResult<RequestedRuns> {
    let at = match &request.at {
        Some(at) => Some(time(&http, &name, "at", at).await?),
        None => None,
    };
    let message = v1::TriggerScheduleRequest {
        name,
        at_unix_ms: at.unwrap_or_default(),
        request_id: key.repeatable(),
        must_be_new: at.is_none(),
    };
    loop {
        let reply = http.schedules.trigger(tonic::Request::new(message.clone()));
        match reply.await {
            // Another request without a time came in the same millisecond.
            Err(error) if at.is_none() && error.code() == tonic::Code::AlreadyExists => {}
            reply => return Ok(requested(reply?)),
        }
    }
}

/// Parses a time on the clock of a schedule, which is read only if the text has no offset.
async fn time(http: &Http, schedule: &str, field: &str, text: &str) -> Result<u64, Problem> {
    let invalid = |problem: String| Problem::field(field, problem);
    let in_utc = format::parse_time(text).map_err(invalid)?;
    if forms::time_in(text, || None).is_some() {
        return Ok(in_utc);
    }
    let name = schedule.to_owned();
    let reply = http
        .schedules
        .get(tonic::Request::new(v1::GetScheduleRequest { name }));
    let zone = reply.await?.into_inner().schedule.unwrap_or_default().zone;
    if zone.is_empty() {
        return Ok(in_utc);
    }
    let zone = find_zone(&zone).map_err(|error| invalid(error.problem))?;
    let since_1970 = forms::time(text, &zone)
        .map_err(invalid)?
        .duration_since(UNIX_EPOCH);
    since_1970
        .map(millis)
        .map_err(|_| invalid(format!("{text:?} is before 1970")))
}

/// For which times to start runs.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BackfillRequest {
    /// First time. A time without an offset is in the time zone of the schedule.
    #[schema(value_type = String, format = DateTime)]
    from: TextOrLiteral,
    /// Last time, which is included. A date stands for its beginning.
    #[schema(value_type = String, format = DateTime)]
    to: TextOrLiteral,
    /// Return the runs without starting them.
    #[serde(default, deserialize_with = "format::deserialize_flag")]
    dry_run: bool,
}

/// Start a run for each time of a schedule in a range, at most 1,000.
#[utoipa::path(
    post, operation_id = "backfill_schedule", path = "/schedules/{name}/backfill", tag = "schedules",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = BackfillRequest, responses((status = 200, body = RequestedRuns))
)]
async fn backfill(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
    Body(request): Body<BackfillRequest>,
) -> ApiResult<RequestedRuns> {
    let message = v1::BackfillScheduleRequest {
        from_unix_ms: time(&http, &name, "from", &request.from).await?,
        to_unix_ms: time(&http, &name, "to", &request.to).await?,
        name,
        request_id: key.repeatable(),
        dry_run: request.dry_run,
    };
    let reply = http.schedules.backfill(tonic::Request::new(message));
    Ok(requested(reply.await?))
}

/// A schedule that was deleted.
#[derive(Debug, Serialize, ToSchema)]
pub struct DeletedSchedule {
    name: String,
}

/// Delete a schedule. Runs that it has started continue.
#[utoipa::path(
    delete, operation_id = "delete_schedule", path = "/schedules/{name}", tag = "schedules",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = DeletedSchedule))
)]
async fn remove(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
) -> ApiResult<DeletedSchedule> {
    let message = v1::DeleteScheduleRequest {
        name: name.clone(),
        request_id: key.repeatable(),
    };
    let reply = http.schedules.delete(tonic::Request::new(message)).await?;
    let position = reply.into_inner().position;
    Ok(JsonResponse::new(position, DeletedSchedule { name }))
}
