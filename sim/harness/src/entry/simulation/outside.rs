//! Mocks of the external services that services call, and promises about them.

use std::sync::Arc;

use dacapo_core::{
    Event, ServiceName,
    call::{CallRequest, Served},
};
use dacapo_properties::scenario::Mock;
use dacapo_service::{Response, outside::MockResponse};

use super::{Always, Eventually, Observation, Promise};

type ServeFn<S> = Arc<dyn Fn(&mut S, &CallRequest) -> Response + Send + Sync>;
type HeaderValue<S> = Arc<dyn Fn(&S, &CallRequest) -> String + Send + Sync>;

/// An external service in a simulation; created by [`outside`].
#[derive(Clone)]
pub struct Outside<S> {
    name: ServiceName,
    start: S,
    serve: ServeFn<S>,
    headers: Vec<(String, HeaderValue<S>)>,
}

/// Creates a mock of an external service from its name, its initial state, and a closure that serves a request. The closure
/// must depend on nothing else. The mock never fails or is slow by itself: faults do that.
///
/// # Panics
/// If `name` is not a valid service name.
#[track_caller]
pub fn outside<S>(
    name: &str,
    start: S,
    serve: impl Fn(&mut S, &CallRequest) -> Response + Send + Sync + 'static,
) -> Outside<S> {
    Outside { name: ServiceName::of(name), start, serve: Arc::new(serve), headers: Vec::new() }
}

impl<S: Clone + Send + 'static> Outside<S> {
    /// Its name.
    pub fn name(&self) -> &ServiceName {
        &self.name
    }

    /// Adds a header to its responses. The closure sees its state after the request.
    #[must_use]
    pub fn header(mut self, name: &str, value: impl Fn(&S, &CallRequest) -> String + Send + Sync + 'static) -> Self {
        self.headers.push((name.to_owned(), Arc::new(value)));
        self
    }

    /// Creates an instance of the mock for one run, with the headers of its responses.
    #[doc(hidden)]
    pub fn mock(&self) -> Mock {
        let Self { start: mut state, serve, headers, .. } = self.clone();
        Box::new(move |request| {
            let Response { status, body, .. } = serve(&mut state, request);
            let mut response = MockResponse::from(Served::Answered(status, body));
            for (name, value) in &headers {
                response = response.with_header(name, value(&state, request));
            }
            response
        })
    }

    /// If the observation is a call that this mock served, replays it on `state` and returns true.
    fn replay(&self, state: &mut S, observation: Observation<'_>) -> bool {
        let Observation::Called(called) = observation else { return false };
        let is_done = called.outside == self.name && called.served != Served::Not;
        if is_done {
            (self.serve)(state, &called.request);
        }
        is_done
    }
}

impl Promise {
    /// Checks the state of an outside after each request that it has carried out.
    pub fn outside<S: Clone + Send + Sync + 'static>(
        self,
        outside: Outside<S>,
        judge: impl Fn(&S) -> Result<(), String> + Send + Sync + 'static,
    ) -> Always {
        let start = outside.start.clone();
        self.all_sights(
            start,
            move |state, observation| if outside.replay(state, observation) { judge(state) } else { Ok(()) },
        )
    }

    /// Compares the state of an outside with the log, when everything is completed.
    pub fn outside_at_the_end<S: Clone + Send + Sync + 'static>(
        self,
        outside: Outside<S>,
        judge: impl Fn(&S, &[Event]) -> Result<(), String> + Send + Sync + 'static,
    ) -> Eventually {
        self.all_sights_at_the_end(
            (outside.start.clone(), Vec::<Event>::new()),
            move |(state, log), observation| {
                outside.replay(state, observation);
                // An event that was only later proved durable is observed a second time.
                if let Observation::Event(event) = observation
                    && log.last().is_none_or(|last| last.position < event.position)
                {
                    log.push(event.clone());
                }
            },
            move |(state, log)| judge(state, log),
        )
    }
}
