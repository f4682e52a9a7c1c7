//! Finds what a host has printed about a request that it has failed with a 5xx.

use dacapo_core::trace::What;
use dacapo_picture::detail::{Action, Kind, Request};

use super::{Facts, trail::is_client_request};

/// Some servers log an error only after their response.
const LATE_US: u64 = 100_000;

/// Returns the exception, if one was printed, and the 5xx response. It is empty if the request has not failed.
pub(super) fn find<'a>(facts: &Facts<'a, '_>, request: &Request<'a>) -> Vec<&'a Action> {
    let mut calls = request.actions.iter().filter(|it| is_client_request(it));
    let failed = calls.find_map(|call| Some((call, facts.reply(call).filter(|reply| reply.is_error)?)));
    let Some((call, response)) = failed else { return Vec::new() };
    // Behind a proxy, another host has failed first.
    let origin =
        request.actions.iter().find(|it| it.kind == Kind::Reply && it.meaning.content == response.meaning.content);
    let is_printed = |it: &&Action| {
        let is_of_host = it.host == response.host || origin.is_some_and(|origin| origin.host == it.host);
        let may_be_own = it.is_guess || it.request.is_none_or(|step| step == request.step);
        it.kind == Kind::Log && it.is_error && is_of_host && may_be_own && !it.meaning.content.contains(" HTTP/1.")
    };
    let meanwhile = facts.past.detail.actions.iter().filter(|it| it.id > call.id && it.at.0 <= response.at.0 + LATE_US);
    // An exception is printed above or below its stack frames, which are indented.
    let is_frame = |step: u64| {
        facts.past.at(step).is_some_and(|it| matches!(&it.what, What::Said { text } if text.starts_with([' ', '\t'])))
    };
    let has_frames = |it: &Action| is_frame(it.step.saturating_sub(1)) || is_frame(it.step + 1);
    let exception = meanwhile.filter(is_printed).max_by_key(|it| (has_frames(it), it.request == Some(request.step)));
    exception.into_iter().chain([response]).collect()
}
