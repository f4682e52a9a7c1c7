//! What is recorded of an attempt, and what its caller gets.
//!
//! A courier repeats a failing call for ten minutes by default, and a run cannot wait that long. So after the faults, a call that
//! keeps failing gets a `Retry-After` beyond its deadline. Its courier then ends it as it would have at the deadline.

use std::{collections::BTreeMap, io, time::Duration};

use dacapo_core::{
    call::{Called, Served},
    details::is_safe,
    trace::What,
};
use dacapo_harness::{
    cast,
    outside::{Fate, Returned},
};
use dacapo_service::outside::{BODY_BYTES_MAX, MockResponse, Reply};
use serde::de::IgnoredAny;

use super::{Attempt, InFlight, Job, calls::Call};
use crate::{observe::protocols::http::Message, run_request::Ending, supervisor::Run, system::MockKind};

/// For so long after the faults, a call is repeated that the mock itself lets fail.
const REPEATED_FOR_US: u64 = 10_000_000;

/// A handler that has asked so often for a call with a stored error will not stop.
const HOPELESS_CALLS_MAX: usize = 50;

impl Run<'_> {
    /// Takes the mock's response, if it was asked and has given one.
    pub(super) fn finish_job(&mut self, job: Job, mut of_mock: Option<Message>) -> io::Result<()> {
        let Job { attempt, fate, decision, is_deferred, .. } = job;
        let served = match of_mock.clone() {
            None => Served::Not,
            Some(wrapped) if self.specs[attempt.route.mock].mock == Some(MockKind::Function) => {
                let MockResponse { served, headers, .. } = serde_json::from_slice(&wrapped.body)?;
                of_mock = match &served {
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
            attempt.call.as_ref().is_some_and(|call| Duration::from_micros(attempt.way_us) * 2 > call.timeout);
        let (returned, mishap) = fate.settle(decision, &served, is_late);
        self.record_attempt(&attempt, served, mishap)?;
        if is_deferred || fate == Fate::Copy {
            return Ok(());
        }
        let retry_after = attempt.call.as_ref().and_then(|call| self.retry_after(call, fate, &returned));
        let (takes_us, mut response) = match returned {
            Returned::OfMock(reply) => (attempt.way_us, of_mock.or_else(|| Some(message_of(reply)))),
            Returned::OfFault(reply) => (attempt.way_us, Some(message_of(reply))),
            Returned::BrokenOff(reply) => {
                let response = of_mock.unwrap_or_else(|| message_of(reply));
                self.send_on_way(attempt.way_us, InFlight::BrokenResponse(attempt.connection, response));
                return Ok(());
            }
            Returned::Lost => (u64::MAX, None),
            Returned::Nothing => (0, None),
        };
        if let (Some(Message { headers, .. }), Some(pause)) = (&mut response, retry_after) {
            headers.retain(|(name, _)| name != "retry-after");
            headers.push(("retry-after".into(), pause.as_millis().div_ceil(1_000).to_string()));
        }
        self.send_on_way(takes_us, InFlight::Response(attempt.connection, response));
        Ok(())
    }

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
            return self.say(mock, format!("{method} {target} of {caller}: {mishap}"));
        };
        let called = Called { outside, key: attempt.id.key.clone(), request: attempt.call_request(), served, mishap };
        self.record(&node, What::Called { called: Box::new(called) })
    }

    /// The pause that a response asks a courier for, unless that is left to the mock.
    fn retry_after(&mut self, call: &Call, fate: Fate, returned: &Returned) -> Option<Duration> {
        let healed_us = self.request.plan.settings.duration_us;
        match returned {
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

fn message_of(Reply { status, body, .. }: Reply) -> Message {
    message_with(status, body, BTreeMap::new())
}

fn message_with(status: u16, body: String, mut headers: BTreeMap<String, String>) -> Message {
    let is_json = serde_json::from_str::<IgnoredAny>(&body).is_ok();
    let content_type = if is_json { "application/json" } else { "text/plain; charset=utf-8" };
    headers.entry("content-type".to_owned()).or_insert_with(|| content_type.to_owned());
    Message { status, headers: headers.into_iter().collect(), body: body.into(), ..Message::default() }
}
