//! Stand-ins for the systems that services call, and promises about them.

use std::sync::Arc;

use dacapo_core::{
    Event, ServiceName,
    call::{CallRequest, Served},
};
use dacapo_properties::scenario::{Mock, StandIn};
use dacapo_service::{Response, outside::MockResponse};

use super::{Always, Eventually, Observation, Promise};

type ServeFn<S> = Arc<dyn Fn(&mut S, &CallRequest) -> Response + Send + Sync>;
type HeaderValue<S> = Arc<dyn Fn(&S, &CallRequest) -> String + Send + Sync>;

/// Another system in a simulation; made by [`outside`].
#[derive(Clone)]
pub struct Outside<S> {
    name: ServiceName,
    start: S,
    serve: ServeFn<S>,
    headers: Vec<(String, HeaderValue<S>)>,
}

/// A stand-in for another system: its name, its state when a run begins, and what it does with a request. The closure
/// must depend on nothing else. It never fails or is slow by itself: faults see to that.
///
/// # Panics
/// When the name is no name.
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

    /// It, for one run.
    pub fn stand_in(&self) -> StandIn {
        let mut mock = self.mock();
        Box::new(move |request| mock(request).served)
    }

    /// It, for one run, with the headers of its responses.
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

    /// Does to a copy of its state what it has done in the run; whether that was anything.
    fn follow(&self, state: &mut S, observation: Observation<'_>) -> bool {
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
            move |state, observation| if outside.follow(state, observation) { judge(state) } else { Ok(()) },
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
                outside.follow(state, observation);
                // What was proved durable later comes once more.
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
