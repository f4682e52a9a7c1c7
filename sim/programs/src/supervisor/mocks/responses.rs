//! Finishes an attempt to call a mock: records it in the trace, and builds the response that its caller gets.
//!
//! A courier repeats a failing call for ten minutes by default, and a run cannot wait that long. So after the faults, a call that
//! keeps failing gets a `Retry-After` beyond its deadline. Its courier then ends it as it would have at the deadline.
//! Some statuses use up no deadline, so a 503 takes their place.

use std::{collections::BTreeMap, io, time::Duration};

use dacapo_core::{
    call::{Called, Served, WAIT_MS_MAX},
    details::is_safe,
    trace::What,
};
use dacapo_harness::{
    basics::cast,
    runs::outside::{Fate, Returned},
};
use dacapo_service::outside::{BODY_BYTES_MAX, MockResponse, Reply};
use serde::de::IgnoredAny;

use super::{Attempt, InFlight, Job, calls::Call};
use crate::{observe::protocols::http::Message, run_request::Ending, supervisor::Run, system::MockKind};

/// A call that the mock itself fails is retried for this long after the faults.
const REPEATED_FOR_US: u64 = 10_000_000;

const UNAVAILABLE: u16 = 503;

/// A handler that has requested a call with a stored error this many times is taken never to stop.
const HOPELESS_CALLS_MAX: usize = 50;

impl Run<'_> {
    /// Finishes a job. `from_mock` is the mock's response, if the mock was called and has responded.
    pub(super) fn finish_job(&mut self, job: Job, mut from_mock: Option<Message>) -> io::Result<()> {
        let Job { attempt, fate, decision, is_deferred, .. } = job;
        let served = match from_mock.clone() {
            None => Served::Not,
            // A mock that is a function wraps its response in JSON.
            Some(wrapped) if self.specs[attempt.route.mock].mock == Some(MockKind::Function) => {
                let MockResponse { served, headers, .. } = serde_json::from_slice(&wrapped.body)?;
                from_mock = match &served {
                    Served::Answered(status, body) => Some(message_with(*status, body.clone(), headers)),
                    Served::Not | Served::Objected(_) => None,
                };
                served
            }
            Some(mut response) => {
                response.decompress(BODY_BYTES_MAX);
                Served::Answered(response.status, String::from_utf8_lossy(&response.body).into_owned())
            }
        };
        if let (Some(call), Served::Answered(200..300, _)) = (&attempt.call, &served)
            && !is_safe(&call.request.method)
            && !self.faults.will_restore().is_empty()
        {
            self.mocks.carried_out.push((attempt.route.mock, call.clone()));
        }
        let is_late =
            attempt.call.as_ref().is_some_and(|call| Duration::from_micros(attempt.delay_us) * 2 > call.timeout);
        let (returned, mishap) = fate.settle(decision, &served, is_late);
        self.record_attempt(&attempt, served, mishap)?;
        // Nobody waits for the response to a late attempt, or to a copy that the network has made.
        if is_deferred || fate == Fate::Copy {
            return Ok(());
        }
        let mut retry_after = attempt.call.as_ref().and_then(|call| self.retry_after(call, fate, &returned));
        if let (Some(call), Returned::OfMock(_), Some(response)) = (&attempt.call, &returned, &mut from_mock)
            && may_use_no_deadline(response.status)
        {
            if retry_after.is_some() && call.attempts > 1 {
                (response.status, retry_after) = (UNAVAILABLE, Some(Duration::from_millis(WAIT_MS_MAX)));
            } else {
                let asked = response.header("retry-after").and_then(|seconds| seconds.parse().ok());
                let longest = Duration::from_micros(REPEATED_FOR_US);
                retry_after = asked.map(|seconds| Duration::from_secs(seconds).min(longest));
            }
        }
        let (delay_us, mut response) = match returned {
            Returned::OfMock(reply) => (attempt.delay_us, from_mock.or_else(|| Some(message_of(reply)))),
            Returned::OfFault(reply) => (attempt.delay_us, Some(message_of(reply))),
            Returned::BrokenOff(reply) => {
                let response = from_mock.unwrap_or_else(|| message_of(reply));
                self.send_delayed(attempt.delay_us, InFlight::BrokenResponse(attempt.connection, response));
                return Ok(());
            }
            // The connection of a lost response breaks when the faults end, since `send_delayed` waits no longer than that.
            Returned::Lost => (u64::MAX, None),
            Returned::Nothing => (0, None),
        };
        if let (Some(Message { headers, .. }), Some(pause)) = (&mut response, retry_after) {
            headers.retain(|(name, _)| name != "retry-after");
            headers.push(("retry-after".into(), pause.as_millis().div_ceil(1_000).to_string()));
        }
        self.send_delayed(delay_us, InFlight::Response(attempt.connection, response));
        Ok(())
    }

    /// Records a courier's attempt, or a request to which the mock objects. Of any other request, only a mishap is logged.
    fn record_attempt(&mut self, attempt: &Attempt, served: Served, mishap: Option<String>) -> io::Result<()> {
        let (caller, mock) = (self.names[attempt.route.caller].clone(), attempt.route.mock);
        let (node, outside) = if let Some(call) = &attempt.call {
            let instance = caller.as_str().rsplit('-').next().and_then(|number| number.parse().ok());
            (cast::instance(&call.courier, instance.unwrap_or_default()), call.outside.clone())
        } else if matches!(served, Served::Objected(_)) {
            (caller, self.specs[mock].service.clone())
        } else {
            let Message { method, target, .. } = &attempt.request;
            let Some(mishap) = mishap else { return Ok(()) };
            return self.log_line(mock, format!("{method} {target} of {caller}: {mishap}"));
        };
        let called = Called { outside, key: attempt.id.key.clone(), request: attempt.call_request(), served, mishap };
        self.record(&node, What::Called { called: Box::new(called) })
    }

    /// The `Retry-After` to send to a courier, or `None` to leave that header to the mock.
    fn retry_after(&mut self, call: &Call, fate: Fate, returned: &Returned) -> Option<Duration> {
        let healed_us = self.request.plan.settings.duration_us;
        match returned {
            // A provider that still fails after the faults has stored an error for the idempotency key.
            Returned::OfFault(_) if self.faults.is_healed() && fate == Fate::Answered => {
                if self.mocks.calls.repeats_since(call, healed_us) > HOPELESS_CALLS_MAX {
                    self.end(Ending::CallsForEver(format!(
                        "{} keeps asking for {} {} for {} under an idempotency key for which {} has stored an error; limit \
                         these calls",
                        call.event.source, call.request.method, call.request.path, call.event.key, call.outside
                    )));
                }
                Some(call.deadline)
            }
            // A fault's own `Retry-After` is cut to the end of the faults, unless it is beyond the deadline.
            Returned::OfFault(reply) if reply.retry_after >= call.deadline => Some(reply.retry_after),
            Returned::OfFault(reply) if !reply.retry_after.is_zero() => {
                Some(reply.retry_after.min(Duration::from_micros(self.until_healed_us())))
            }
            Returned::OfMock(Reply { status: 400.., .. }) => {
                (self.plan_us() > healed_us.max(call.committed_us) + REPEATED_FOR_US).then_some(call.deadline)
            }
            _ => None,
        }
    }
}

/// Whether a courier may repeat a call that gets this status for days.
fn may_use_no_deadline(status: u16) -> bool {
    matches!(status, 401 | 403 | 425 | 429)
}

fn message_of(Reply { status, body, .. }: Reply) -> Message {
    message_with(status, body, BTreeMap::new())
}

fn message_with(status: u16, body: String, mut headers: BTreeMap<String, String>) -> Message {
    let is_json = serde_json::from_str::<IgnoredAny>(&body).is_ok();
    let content_type = if is_json { "application/json" } else { "text/plain; charset=utf-8" };
    headers.entry("content-type".to_owned()).or_insert_with(|| content_type.to_owned());
    Message { status, headers: headers.into_iter().collect(), body: body.into(), ..Message::default() }
}
