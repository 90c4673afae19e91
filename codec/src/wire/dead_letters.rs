//! Translates the lists of dead letters, and what operators do with them.

use holdfast_proto::v1;
use holdfast_scheduler::{
    bounds,
    entry::{ChangeDeadLetters, LetterAction},
    values::step::truncated,
    views::{LetterFilter, LetterView, Reader},
};

use super::{
    leftovers, name,
    requests::{Checked, invalid, request_id},
    run_id,
};

pub fn filter(request: &v1::ListDeadLettersRequest, reader: Reader) -> Checked<LetterFilter> {
    let [run, workflow, cause] = [&request.run_id, &request.workflow, &request.cause]
        .map(|text| Some(text.as_str()).filter(|text| !text.is_empty()));
    let cause = cause.map(|key| key.trim().parse()).transpose();
    Ok(LetterFilter {
        run: run.map(run_id).transpose()?,
        workflow: workflow.map(|text| name("workflow", text)).transpose()?,
        cause: cause.map_err(|problem| invalid("cause", problem))?,
        reader,
    })
}

pub fn describe(view: &LetterView, request: &v1::ListDeadLettersRequest) -> v1::DeadLetter {
    let letter = &view.letter;
    let mut described = v1::DeadLetter {
        run_id: view.run.to_string(),
        request_id: letter.id.to_string(),
        name: letter.name.to_string(),
        sender_run_id: letter.sender.as_ref().map_or_default(ToString::to_string),
        workflow: letter.workflow.to_string(),
        version: letter.version.0,
        refusal: Some(v1::Failure {
            code: letter.code.clone(),
            message: letter.message.clone(),
        }),
        cause: letter.cause().to_string(),
        arrived_unix_ms: letter.arrived.0,
        refused_unix_ms: letter.refused.0,
        mistake: letter.class.is_mistake(),
        automatic_retry: view.is_automatic,
        lasting_steps: letter.lasting_steps.clone(),
        leftovers: leftovers::describe(&view.leftovers, request.payloads),
        target_run_id: letter
            .outgoing
            .as_ref()
            .map_or_default(|sent| sent.spec.run.to_string()),
        ..v1::DeadLetter::default()
    };
    if request.payloads {
        described.input = letter.input.clone();
        described.traceback.clone_from(&letter.traceback);
    }
    described
}

/// The command for a request with IDs.
pub fn change(
    request: &v1::ChangeDeadLettersRequest,
    action: LetterAction,
) -> Checked<ChangeDeadLetters> {
    let max = bounds::LETTERS_PER_COMMAND_MAX;
    if !(1..=max).contains(&request.request_ids.len()) || !request.cause.is_empty() {
        return Err(invalid(
            "request_ids",
            format!("give either 1 to {max} IDs of requests, or a cause"),
        ));
    }
    Ok(ChangeDeadLetters {
        run: run_id(&request.run_id)?,
        action,
        ids: request
            .request_ids
            .iter()
            .map(|id| request_id(id))
            .collect::<Checked<_>>()?,
        reason: truncated(&request.reason),
    })
}
