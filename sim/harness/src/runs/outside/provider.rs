//! Simulates what a real provider does before its actual work: rate limiting, queueing, and checking idempotency keys.
//!
//! The mock does the work. `docs/reference/providers.md` has the sources of these rules:
//!
//! * The rate limiter and the queues come first, so they also affect a repeat of a completed request.
//! * A key gets 409 or 422 while its work runs. That work completes even if its caller has stopped waiting, or has died.
//! * A stored error is permanent.
//! * Only the first request with a key can be slow or store an error. Keys are ignored in a request that only reads.
//! * Any other repeat reaches the mock, which decides whether the provider recognises it.
//!
//! A `Provider` has no engine, clock or randomness. Its owner passes in the faults and the time, and calls the mock.

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{Key, ServiceName, Timestamp, call::CallRequest, details::is_safe};
use dacapo_service::outside::Reply;

/// An external service around its mock.
#[derive(Debug, Default)]
pub struct Provider {
    keys: BTreeMap<String, KeyState>,
    /// The requests whose work is running, each with the time at which it ends.
    running: Vec<(Timestamp, Request)>,
    /// The requests that are stuck in a queue: at most one for each caller and event key, besides those that were overtaken.
    queued: Vec<QueuedRequest>,
}

/// An attempt that has reached a provider.
#[derive(Debug, Clone)]
pub struct Request {
    /// The number by which the provider's owner knows it.
    pub id: u64,
    pub caller: ServiceName,
    /// The key of the call's event.
    pub key: Key,
    pub http: CallRequest,
}

/// What goes wrong with a request.
#[derive(Debug, Clone, Copy)]
pub enum ProviderFault {
    /// The work takes `work`. The caller gets a 504 at once, or no response. Meanwhile, repeats get `status`.
    Busy {
        work: Duration,
        gateway_timeout: bool,
        status: u16,
    },
    Throttled {
        retry_after: Duration,
    },
    ErrorStored {
        applied: bool,
        status: u16,
    },
    /// The request stays in a queue until the next call for its event key has passed. The caller gets a 504.
    Late,
}

/// What a provider does with a request.
#[derive(Debug, Clone)]
pub struct Decision {
    /// Whether the mock gets it.
    pub reaches_mock: bool,
    /// What is unusual, for the story of a run. Without a remark, the caller gets the mock's response.
    pub(super) remark: Option<String>,
    /// The reply that the caller gets instead of the mock's.
    pub(super) reply: Option<Reply>,
}

#[derive(Debug, Clone, Copy)]
enum KeyState {
    Running { status: u16 },
    Failed { status: u16 },
    Ended,
}

#[derive(Debug)]
struct QueuedRequest {
    request: Request,
    is_overtaken: bool,
}

impl Provider {
    /// Receives a request. Call [`catch_up`](Self::catch_up) before and after this.
    pub fn receive(&mut self, now: Timestamp, request: &Request, fault: Option<ProviderFault>) -> Decision {
        if let Some(ProviderFault::Throttled { retry_after }) = fault {
            let reply = Reply { retry_after, ..reply(429) };
            let header = if retry_after.is_zero() { "" } else { " with Retry-After" };
            return Decision::without_work(Some(reply), &format!("the caller gets a 429{header}"));
        }
        let is_in_lane = |it: &&mut QueuedRequest| it.request.caller == request.caller && it.request.key == request.key;
        // A different call for the same event key overtakes a queued request. A repeat of that request is not queued a second time.
        match self.queued.iter_mut().find(is_in_lane) {
            Some(earlier) if earlier.request.http.idempotency_key != request.http.idempotency_key => {
                earlier.is_overtaken = true;
            }
            earlier if matches!(fault, Some(ProviderFault::Late)) => {
                if earlier.is_none() {
                    self.queued.push(QueuedRequest { request: request.clone(), is_overtaken: false });
                }
                return Decision::without_work(Some(reply(504)), "it is stuck in a queue, and the caller gets a 504");
            }
            _ => {}
        }
        self.look_up_key(now, request, fault)
    }

    /// Carries out one delayed request of this caller that is due. If `now` is `None`, all are due.
    pub fn catch_up(&mut self, now: Option<Timestamp>, caller: &ServiceName) -> Option<(Request, Decision)> {
        let has_ended = |(end, it): &(Timestamp, Request)| it.caller == *caller && now.is_none_or(|now| *end <= now);
        if let Some(index) = self.running.iter().position(has_ended) {
            let (_, request) = self.running.remove(index);
            let decision = self.work(&request).no_reply("this is the slow attempt, which ends only now, unheard");
            return Some((request, decision));
        }
        let is_free = |it: &QueuedRequest| it.request.caller == *caller && (it.is_overtaken || now.is_none());
        let index = self.queued.iter().position(is_free)?;
        let request = self.queued.remove(index).request;
        let decision = self.look_up_key(now.unwrap_or_default(), &request, None);
        Some((request, decision.no_reply("this is the stuck attempt, which arrives only now, unheard")))
    }

    fn look_up_key(&mut self, now: Timestamp, request: &Request, fault: Option<ProviderFault>) -> Decision {
        if is_safe(&request.http.method) {
            return Decision::WORK;
        }
        let key = &request.http.idempotency_key;
        match (self.keys.get(key).copied(), fault) {
            (Some(KeyState::Running { status }), _) => {
                let remark = format!("an earlier attempt still runs, so the caller gets a {status}");
                Decision::without_work(Some(reply(status)), &remark)
            }
            (Some(KeyState::Failed { status }), _) => {
                Decision::without_work(Some(reply(status)), &format!("the caller gets the stored {status}"))
            }
            (None, Some(ProviderFault::Busy { work, gateway_timeout, status })) => {
                self.keys.insert(key.clone(), KeyState::Running { status });
                self.running.push((now + work, request.clone()));
                if gateway_timeout {
                    Decision::without_work(Some(reply(504)), "its work has only begun when the caller gets a 504")
                } else {
                    Decision::without_work(None, "its work has only begun, and takes longer than the caller waits")
                }
            }
            (None, Some(ProviderFault::ErrorStored { applied, status })) => {
                self.keys.insert(key.clone(), KeyState::Failed { status });
                let remark = Some(format!("the caller gets a {status}, which is stored for that key"));
                Decision { reaches_mock: applied, reply: Some(reply(status)), remark }
            }
            _ => self.work(request),
        }
    }

    fn work(&mut self, request: &Request) -> Decision {
        self.keys.insert(request.http.idempotency_key.clone(), KeyState::Ended);
        Decision::WORK
    }
}

impl Decision {
    /// The mock gets the request, and responds.
    pub const WORK: Self = Self { reaches_mock: true, remark: None, reply: None };

    /// The request failed before it reached the provider.
    pub const UNREACHED: Self = Self { reaches_mock: false, remark: None, reply: None };

    fn without_work(reply: Option<Reply>, remark: &str) -> Self {
        Self { reaches_mock: false, reply, remark: Some(remark.to_owned()) }
    }

    fn no_reply(self, remark: &str) -> Self {
        Self { reaches_mock: self.reaches_mock, reply: None, remark: Some(remark.to_owned()) }
    }
}

/// A response without a body.
pub(super) fn reply(status: u16) -> Reply {
    Reply { status, body: String::new(), retry_after: Duration::ZERO }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUSY: Option<ProviderFault> =
        Some(ProviderFault::Busy { work: Duration::from_micros(10), gateway_timeout: false, status: 422 });

    /// The status that the caller gets, and whether the mock was asked.
    fn send(provider: &mut Provider, method: &str, key: &str, fault: Option<ProviderFault>) -> (Option<u16>, bool) {
        let http = CallRequest { method: method.into(), idempotency_key: key.into(), ..CallRequest::default() };
        let request = Request { id: 0, caller: ServiceName::of("shop"), key: Key::of("order"), http };
        let decision = provider.receive(Timestamp::ZERO, &request, fault);
        let status = if decision.remark.is_some() { decision.reply.map(|reply| reply.status) } else { Some(201) };
        (status, decision.reaches_mock)
    }

    fn takes_effect(provider: &mut Provider, at_us: Option<u64>) -> bool {
        let caught_up = provider.catch_up(at_us.map(Timestamp), &ServiceName::of("shop"));
        caught_up.is_some_and(|(_, decision)| decision.reaches_mock)
    }

    #[test]
    fn a_key_is_refused_until_its_slow_work_takes_effect() {
        let provider = &mut Provider::default();
        assert_eq!(send(provider, "POST", "a", BUSY), (None, false));
        assert_eq!(send(provider, "POST", "a", None), (Some(422), false));
        assert_eq!(send(provider, "GET", "a", None), (Some(201), true));
        assert_eq!(send(provider, "POST", "b", None), (Some(201), true));
        assert_eq!([9, 10, 11].map(|at| takes_effect(provider, Some(at))), [false, true, false]);
        assert_eq!(send(provider, "POST", "a", BUSY), (Some(201), true));
    }

    #[test]
    fn an_error_is_stored_and_a_429_is_not() {
        for (applied, status) in [(false, 500), (true, 424)] {
            let (provider, retry_after) = (&mut Provider::default(), Duration::from_secs(1));
            assert_eq!(send(provider, "POST", "a", Some(ProviderFault::Throttled { retry_after })), (Some(429), false));
            assert_eq!(
                send(provider, "POST", "a", Some(ProviderFault::ErrorStored { applied, status })),
                (Some(status), applied)
            );
            assert_eq!(send(provider, "POST", "a", None), (Some(status), false));
        }
    }

    #[test]
    fn a_late_attempt_takes_effect_once_after_the_next_call_or_in_the_end() {
        let provider = &mut Provider::default();
        for _ in 0..2 {
            assert_eq!(send(provider, "POST", "charge", Some(ProviderFault::Late)), (Some(504), false));
            assert!(!takes_effect(provider, Some(1)));
        }
        assert_eq!(send(provider, "POST", "refund", Some(ProviderFault::Late)), (Some(201), true));
        assert_eq!([Some(1), None].map(|at| takes_effect(provider, at)), [true, false]);
        send(provider, "POST", "last", Some(ProviderFault::Late));
        assert_eq!([Some(1), None].map(|at| takes_effect(provider, at)), [false, true]);
    }
}
