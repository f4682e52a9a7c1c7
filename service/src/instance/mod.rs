//! The instance machine: one process of a service, without IO.
//!
//! ```text
//! handle_input(now, Input)          mutate
//! poll_output() -> Option<Output>   then drain
//! poll_timeout() -> Option<Timestamp>
//! ```
//!
//! | file | what lives there |
//! |---|---|
//! | `config`, `io`, `forwarding` | how an instance is set up; its inputs, outputs, the [`Machine`] trait and its wrappers |
//! | `public`, `erased` | the machine with the type of its service, and without it |
//! | `session` | connect, `hello`, `welcome`, heartbeats, coming back |
//! | `identity` | checking at the start of each session that the log has not been replaced |
//! | `forgetting`, `refolding` | declaring personal fields; folding states and the view anew when a person was forgotten |
//! | `questions` | the numbered requests to the bus that await a reply |
//! | `states`, `fetches`, `eviction` | the states in memory; bringing one up to its head; dropping some |
//! | `forms` | events in their current form; keys that an unreadable event blocks |
//! | `dropped` | keys that hold a type which another release folds |
//! | `panics` | what becomes of a panic in the service's code |
//! | `queries`, `pages` | whole keys and single pages, read for a handler |
//! | `context`, `decision`, `ids` | what a handler sees; what becomes of what it read and emitted; derived ids |
//! | `narrowing` | which expectations and guards count only the types that are folded |
//! | `lineages`, `facts`, `keyed_facts` | the names from which the idempotency keys of calls derive |
//! | `deliveries`, `handling` | the open deliveries; handling them and processing the bus's reply |
//! | `requests`, `record`, `former_numbers` | routes: idempotent publishing, answers; what is kept of a request, and how its digest reads numbers |
//! | [`past`] | the same folds and handlers on a recorded log, without a bus |
//! | `snapshots`, `script_reads` | reading several keys at one position: from states, and from a script's view |
//! | `waits` | what a request has waited for in vain |
//! | `turns`, `queues` | runs that write the same key, one after the other; who waits for which key |
//! | `timers`, `tick_health` | requests that the instance sends to itself; which of them fail |
//! | `deferred` | deliveries that wait for something outside of the instance |
//! | `views`, `rebuild`, `reconcile` | following the log, replaying the past, comparing all heads |
//! | `read_models` | feeding the service's own tables |
//!
//! Deliberately absent: IO (except for read models), clocks, randomness, and any memory of past responses, which the log has.

mod config;
mod context;
mod decision;
mod deferred;
mod deliveries;
mod dropped;
mod erased;
mod eviction;
pub(crate) mod facts;
mod fetches;
mod forgetting;
mod former_numbers;
mod forms;
mod forwarding;
mod handling;
mod identity;
pub(crate) mod ids;
mod invocations;
mod io;
pub(crate) mod keyed_facts;
mod lineages;
mod narrowing;
mod pages;
mod panics;
pub mod past;
mod public;
mod queries;
mod questions;
mod queues;
mod read_models;
mod rebuild;
mod reconcile;
mod record;
mod refolding;
mod requests;
#[cfg(feature = "lua")]
mod script_reads;
mod session;
mod snapshots;
mod states;
#[cfg(test)]
mod tests;
mod tick_health;
mod timers;
mod turns;
mod views;
mod waits;

use std::collections::{BTreeSet, VecDeque};

use dacapo_core::{
    Event, EventType, Now, Receipt, ServiceName, Timestamp,
    digest::{StableHasher, digest_of},
    invocation::{self, Kind},
    marks::Mark,
    sizes::RecordedSizes,
    trace::{How, What},
    underway::{self, Doing},
    wire::{Events, FromBus, Notice, ToBus},
};

pub(crate) use self::requests::NEEDS_IDEMPOTENCY_KEY;
#[cfg(feature = "net")]
pub(crate) use self::session::is_permanent;
pub use self::{
    config::{HandlerFaults, InstanceConfig},
    context::Context,
    io::{CatchingUp, Input, Machine, Output},
    public::Instance,
    requests::REQUEST_ANSWERED,
    requests::RequestHeaders,
};
use self::{
    context::{AnyContext, HandlerRun, Step},
    deliveries::Deliveries,
    erased::AnyService,
    fetches::{Fetches, Waiter},
    forms::Forms,
    identity::Identity,
    panics::Panics,
    queries::Queries,
    questions::{Purpose, Questions},
    queues::Queues,
    read_models::ReadModels,
    rebuild::Rebuild,
    reconcile::Reconcile,
    requests::Requests,
    session::{Connection, Link, SHUTTING_DOWN},
    snapshots::Snapshots,
    states::States,
    timers::Timers,
    views::View,
};
use crate::{
    service::{Interrupt, Response, Route},
    timer::Timer,
};

/// With debug assertions, every state is checked once in this many inputs.
const STATES_CHECKED_EVERY: u64 = 64;

/// One process of any service.
#[derive(Clone)]
pub(crate) struct AnyInstance {
    service: Box<dyn AnyService>,
    config: InstanceConfig,
    name: ServiceName,
    /// Sorted.
    types: Vec<EventType>,
    /// Sorted.
    view_types: Vec<EventType>,
    /// See [`Machine::record_times`].
    records_times: bool,
    /// The instance was asked to shut down, and is finishing its open requests.
    is_leaving: bool,
    panics: Panics,
    now: Now,
    /// The number of inputs so far. It orders what happens within one microsecond.
    input: u64,
    outputs: VecDeque<Output>,
    /// The deliveries and requests that should check again whether they can continue. Checking twice does no harm.
    runnable: VecDeque<Waiter>,
    connection: Connection,
    identity: Identity,
    personal: forgetting::Personal,
    questions: Questions,
    states: States,
    snapshots: Snapshots,
    step: Step,
    fetches: Fetches,
    forms: Forms,
    dropped: dropped::DroppedTypeCheck,
    queries: Queries,
    deliveries: Deliveries,
    requests: Requests,
    timers: Timers,
    /// The external services that the service may call.
    outsides: Vec<ServiceName>,
    view: View,
    read_models: ReadModels,
    queues: Queues,
    rebuild: Rebuild,
    reconcile: Reconcile,
    reported_sizes: RecordedSizes<4>,
}

impl AnyInstance {
    #[inline(never)]
    fn boxed(service: Box<dyn AnyService>, config: InstanceConfig) -> Box<dyn Machine> {
        Box::new(Self::new(service, config))
    }

    fn new(service: Box<dyn AnyService>, config: InstanceConfig) -> Self {
        assert!(config.credit > 0, "an instance without credit gets no delivery");
        assert!(config.states_max > 0, "an instance needs room for a state");
        let mut view = View::default();
        view.position = service.followed();
        let identity = Identity::new(service.checkpoint());
        let sorted = |types: Vec<EventType>| types.into_iter().collect::<BTreeSet<_>>().into_iter().collect();
        Self {
            name: service.name(),
            types: sorted(service.types()),
            view_types: sorted(service.view_types()),
            timers: Timers::new(service.timers()),
            outsides: service.outsides(),
            read_models: ReadModels::new(service.read_models()),
            dropped: dropped::DroppedTypeCheck::new(service.known_types()),
            states: States::new(service.new_state()),
            snapshots: Snapshots::default(),
            step: Step::default(),
            service,
            records_times: !config.record,
            config,
            panics: Panics::Unwind,
            now: Now::default(),
            input: 0,
            outputs: VecDeque::new(),
            runnable: VecDeque::new(),
            connection: Connection::new(),
            identity,
            personal: forgetting::Personal { followed: view.position, ..Default::default() },
            questions: Questions::default(),
            fetches: Fetches::default(),
            is_leaving: false,
            forms: Forms::default(),
            queries: Queries::default(),
            deliveries: Deliveries::default(),
            requests: Requests::default(),
            view,
            queues: Queues::default(),
            rebuild: Rebuild::default(),
            reconcile: Reconcile::default(),
            reported_sizes: RecordedSizes::default(),
        }
    }

    /// Removes all timers of the instance except the one named.
    pub(crate) fn with_only_timer(mut self, name: Option<&str>) -> Self {
        self.timers =
            Timers::new(self.service.timers().into_iter().filter(|timer| Some(timer.name()) == name).collect());
        self
    }

    fn send(&mut self, frame: impl Into<ToBus>) {
        if let Link::Up(session) = &mut self.connection.link {
            session.record_send(self.now.monotonic);
        }
        self.outputs.push_back(Output::Send(frame.into()));
    }

    fn record(&mut self, what: What) {
        if self.config.record {
            self.outputs.push_back(Output::Record(what));
        }
    }

    fn record_all(&mut self, records: Vec<What>) {
        for what in records {
            self.record(what);
        }
    }

    fn mark(&mut self, mark: Mark) {
        if self.config.record {
            self.record(What::Mark { name: mark.name.to_owned() });
        }
    }

    /// Runs a handler or route, without changing the instance. Returns its result, and what it read and emitted.
    fn run_code<T>(
        &self,
        body: impl FnOnce(&dyn AnyService, &mut AnyContext<'_>) -> Result<T, Interrupt>,
    ) -> (Result<T, Interrupt>, HandlerRun) {
        let mut ran = HandlerRun::default();
        let result = self.panics.guard(|| body(&*self.service, &mut Context::new(self, &mut ran)));
        let result = result.unwrap_or_else(|panic| {
            ran.emitted.clear();
            Err(Interrupt::Failed(panic))
        });
        ran.note_missing(&result);
        let Some(stopped) = &ran.stopped else { return (result, ran) };
        ran.emitted.clear();
        (Err(Interrupt::Failed(stopped.to_string())), ran)
    }

    /// Folds one event into its key's state. After a panic, the state is back at version 0, and is fetched again.
    fn apply(&mut self, event: &Event, how: How) {
        let formed = self.check_not_dropped(event).and_then(|()| self.convert(event));
        self.snapshots.copy_before(event, &mut self.states);
        self.begin_invocation(Kind::Fold, Some(event));
        let Self { states, service, config, panics, .. } = self;
        let folded = underway::calling(
            || Doing::of(&config.name, "applies", event),
            || states.fold(&**service, event, formed.as_deref(), *panics),
        );
        invocation::end();
        self.states.touch(&event.key);
        let Some(after) = folded else {
            self.rebuild.leave_out(&event.key);
            return self.fetches.want(&event.key, None);
        };
        if !self.config.record {
            return;
        }
        let state = self.states.get(&event.key).map(|entry| &entry.state);
        let digest = state.map_or(0, |state| underway::digest_with_value(StableHasher::digest(0, state), state));
        self.record(What::Applied {
            service: self.name.clone(),
            instance: self.config.name.clone(),
            incarnation: self.config.incarnation,
            code: self.service.code(),
            key: event.key.clone(),
            position: event.position,
            version: event.version,
            after,
            digest,
            how,
        });
    }

    /// Dispatches a frame from the bus to the part of the instance that it is for.
    fn on_frame(&mut self, frame: FromBus) {
        let Some(frame) = self.handle_handshake_frame(frame) else { return };
        match frame {
            FromBus::Deliver(deliver) => {
                // The bus adds to the delivered copy of a call, so the log's event differs from it.
                if self.connection.is_courier {
                    self.identity.record_sent(&deliver.event);
                } else {
                    self.identity.record_seen(&deliver.event);
                }
                self.on_deliver(deliver);
            }
            FromBus::Completed(completed) => self.on_completed(&completed),
            FromBus::Conflict(conflict) => self.on_conflict(conflict),
            FromBus::Fenced(fenced) => self.on_fenced(&fenced),
            FromBus::Rejected(rejected) => self.on_rejected(&rejected),
            FromBus::Events(page) => match page.notice() {
                Some(Notice::Personal) => self.on_notice(&page),
                // The courier that wraps this instance acts on these.
                Some(Notice::PausesGranted | Notice::GiveBack) => {}
                None => self.on_events(page),
            },
            FromBus::Rebuilt(rebuilt) => match self.questions.purpose(rebuilt.request) {
                Some(Purpose::View | Purpose::Probe) => self.on_view_caught_up(rebuilt.request, rebuilt.position),
                Some(Purpose::Rebuild) => self.on_rebuild_end(rebuilt.request, rebuilt.position),
                Some(Purpose::Proof) => self.questions.end(rebuilt.request),
                _ => {}
            },
            FromBus::Receipts(receipts) => {
                if let Some(Purpose::Publish(id)) = self.questions.purpose(receipts.request).cloned() {
                    self.questions.end(receipts.request);
                    self.on_receipts(id, &receipts.receipts);
                } else if let Some(&Purpose::Declaration(index)) = self.questions.purpose(receipts.request) {
                    self.questions.end(receipts.request);
                    self.on_declared(index, &receipts.receipts);
                } else if let Some(&Purpose::TickReport(timer)) = self.questions.purpose(receipts.request) {
                    self.questions.end(receipts.request);
                    self.timers.report_answered(timer, receipts.receipts.contains(&Receipt::Throttled));
                }
            }
            FromBus::Resume(_) => self.on_throttle_lifted(),
            FromBus::Error(error) => self.on_error_frame(&error),
            FromBus::Closing(_) => self.hang_up(false),
            FromBus::Welcome(_) | FromBus::Pong(_) => {}
        }
    }

    /// Dispatches a page of a stream, or the reply to a read.
    fn on_events(&mut self, page: Events) {
        let Some(purpose) = self.questions.purpose(page.request).cloned() else { return };
        match purpose {
            Purpose::Proof
            | Purpose::View
            | Purpose::Probe
            | Purpose::Rebuild
            | Purpose::ReadModel(_)
            | Purpose::Publish(_) => {}
            _ => self.questions.end(page.request),
        }
        if purpose == Purpose::Identity {
            return self.on_witness_page(&page);
        }
        // Every page is in the log's order.
        if let Some(last) = page.events.last() {
            self.identity.record_seen(last);
        }
        match purpose {
            Purpose::View | Purpose::Probe => self.on_view_page(page.request, &page),
            Purpose::Rebuild => self.on_rebuild_page(page.request, &page),
            Purpose::State(key) => self.on_state_page(&key, &page),
            Purpose::Query(key) => self.on_query_page(&key, &page),
            Purpose::Page { key, after, delivery } => self.on_key_page(&key, after, delivery, &page),
            Purpose::Answer(id) => self.on_look_up_result(id, &page),
            Purpose::Skips(asked_at) => self.on_skips_page(asked_at, &page),
            Purpose::ReadModel(place) => self.on_read_model_page(place, &page),
            Purpose::Checkpoint(place) => self.on_checkpoint_read(place, &page),
            Purpose::EndOfLog(asked_at) => self.on_end_of_log(asked_at, page.position),
            Purpose::Heads => self.on_heads_page(page),
            Purpose::Forgettings { is_first } => self.on_forgettings_page(Some(&page), is_first),
            Purpose::Refolding => self.on_refolding_page(&page),
            Purpose::Proof => self.on_proof_page(&page),
            Purpose::Identity | Purpose::Publish(_) | Purpose::Declaration(_) | Purpose::TickReport(_) => {}
        }
    }

    /// Runs every delivery and request that can continue, then requests the states that they lack.
    fn run_ready_work(&mut self) {
        while let Some(waiter) = self.next_to_run() {
            match waiter {
                Waiter::Delivery(position) => self.step_delivery(position),
                Waiter::Request(id) => self.step_request(id),
            }
        }
        self.send_fetches();
    }

    /// Records the sizes of what is in memory and open, with their limits, where a size has doubled or exceeds its limit.
    fn record_sizes(&mut self) {
        if !self.config.record {
            return;
        }
        let Some(credit) = self.connection.session().map(|session| u64::from(session.welcome.credit)) else { return };
        let states_max = self.config.states_max;
        // The needed states are counted only if the limit is exceeded.
        let states_max = if self.states.len() <= states_max { states_max } else { states_max + self.needed().len() };
        let all = [
            ("instance deliveries", self.deliveries.unanswered(), handling::OPEN_PER_CREDIT as u64 * credit),
            ("instance reads", self.fetches.in_flight(), fetches::READS_OPEN_MAX as u64),
            ("instance requests", self.external_request_count(), self.config.requests_max as u64),
            ("instance states", self.states.len(), states_max as u64),
        ];
        let mut sizes = Vec::new();
        for (index, (name, size, limit)) in all.into_iter().enumerate() {
            if self.reported_sizes.is_news(index, size as u64, limit) {
                sizes.push((name.to_owned(), size as u64, limit));
            }
        }
        if !sizes.is_empty() {
            self.record(What::Sizes { sizes });
        }
    }

    fn tick(&mut self) {
        self.check_link_deadlines();
        self.tick_deliveries();
        self.expire_requests();
        self.tick_view();
        self.retry_read_models();
        self.tick_reconcile();
    }
}

impl Machine for AnyInstance {
    fn handle_input(&mut self, now: Now, input: Input) {
        debug_assert!(now.monotonic >= self.now.monotonic, "the monotonic clock went back");
        self.now = now;
        self.input += 1;
        let has_ended = matches!(self.connection.link, Link::Ended);
        if let Input::Request { id, .. } = input
            && (has_ended || self.is_leaving)
        {
            let response = Response::error(503, SHUTTING_DOWN);
            return self.outputs.push_back(Output::Respond { id, response, is_repeat: false });
        }
        if has_ended {
            return;
        }
        match input {
            Input::Started => self.on_start(),
            Input::Connected => self.on_connected(),
            Input::Frame(frame) => self.on_frame(frame),
            Input::Disconnected => self.on_disconnected(),
            Input::Request { id, request } => self.on_request(id, request),
            Input::RequestGone { id } => self.on_request_gone(id),
            Input::Shutdown => self.begin_shutdown(),
            Input::Timeout => self.tick(),
        }
        // A page that wakes nobody has only brought a state that is needed. Trying to evict after each would cost their square.
        let may_free_states = !self.fetches.take_is_partial() || !self.runnable.is_empty();
        self.run_ready_work();
        self.shut_down_if_drained();
        self.run_timers();
        self.report_read_models();
        if may_free_states {
            self.evict_surplus_states();
        }
        if cfg!(debug_assertions) {
            self.check_work();
            // Checking every state and queue after every input would cost more than all the rest.
            if self.input.is_multiple_of(STATES_CHECKED_EVERY) {
                self.states.check_invariants();
                self.check_turns();
            }
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Timestamp> {
        if matches!(self.connection.link, Link::Ended) {
            return None;
        }
        let up = self.connection.is_up();
        [
            self.connection.next_deadline(self.questions.oldest()),
            self.deliveries.due().filter(|_| up),
            self.requests.next_deadline(),
            self.timers.next_deadline(self.now).filter(|_| !self.is_leaving),
            self.view.next_deadline(),
            self.read_models.next_deadline(),
            self.queues.due(),
            self.reconcile.due().filter(|_| up),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    fn routes(&self) -> Vec<Route> {
        self.service.routes()
    }

    fn timers(&self) -> Vec<Timer> {
        self.service.timers()
    }

    fn outsides(&self) -> Vec<ServiceName> {
        self.outsides.clone()
    }

    fn key_lifetime(&self, outside: &ServiceName) -> Option<std::time::Duration> {
        match self.service.key_lifetime(outside) {
            Some(crate::service::KEY_LIFETIME_UNSTATED) => None,
            stated => stated.or(Some(dacapo_core::call::FOR_EVER)),
        }
    }

    fn holds_unauthorized(&self, outside: &ServiceName) -> bool {
        self.service.holds_unauthorized(outside)
    }

    fn header_names(&self, outside: &ServiceName) -> crate::outside::HeaderNames {
        crate::outside::HeaderNames::new(self.service.key_header(outside), self.service.response_headers(outside))
    }

    fn incarnation(&self) -> u64 {
        self.config.incarnation
    }

    fn allow_early_deliveries(&mut self) {
        self.connection.is_early = true;
    }

    fn note_headers(&mut self, id: u64, headers: RequestHeaders) {
        self.requests.next_headers = Some((id, headers));
    }

    fn record_forgettings(&mut self) {
        self.personal.is_recorded = true;
    }

    fn record_times(&mut self) {
        self.records_times = true;
    }

    fn catch_panics(&mut self) {
        self.panics = Panics::Caught;
    }

    fn known_types(&self) -> crate::KnownTypes {
        self.dropped.known.clone()
    }

    fn has_personal_fields(&self) -> bool {
        !self.service.personal().is_empty()
    }

    fn has_read_models(&self) -> bool {
        !self.read_models.is_empty()
    }

    fn stale_read_model(&self) -> Option<String> {
        self.read_models.problem()
    }

    fn has_failing_read_model(&self) -> bool {
        self.read_models.any_fails()
    }

    fn keep_data_in(&mut self, directory: &crate::read_model::DataDirectory) {
        self.read_models.directory = directory.clone();
    }

    fn undeclared(&self) -> Option<&str> {
        self.personal.undeclared.as_deref()
    }

    fn failing_timers(&self) -> Vec<(&'static str, String)> {
        self.timers.failing()
    }

    fn catching_up(&self) -> Option<CatchingUp> {
        self.view_progress()
    }

    fn logs_replaced(&self) -> u64 {
        self.identity.replaced
    }

    fn check_invariants(&self) {
        self.states.check_invariants();
        self.view.check_invariants();
        self.check_turns();
        self.check_work();
    }

    fn digest(&self) -> u64 {
        let mut digest = digest_of(self.config.incarnation, &(&self.name, &self.config.name, self.connection.attempts));
        for (key, entry) in self.states.iter() {
            digest = digest_of(digest, &(key, entry.version, entry.folded, &entry.state));
        }
        for (position, open) in self.deliveries.iter() {
            digest = digest_of(digest, &(position, open.token, &open.decided, open.is_orphan, &open.heads));
        }
        digest = digest_of(digest, &self.requests.digest_content());
        digest = digest_of(digest, &self.fetches.keys().collect::<Vec<_>>());
        digest = digest_of(digest, &(self.view.content(), self.view.position, self.view.has_caught_up));
        digest = digest_of(digest, &self.identity.position());
        digest = digest_of(digest, &(self.rebuild.position, self.rebuild.done, self.reconcile.suspects()));
        let session = self.connection.session().map(|session| (session.welcome.session, session.ready));
        digest_of(digest, &(session, std::mem::discriminant(&self.connection.link)))
    }

    fn boxed_clone(&self) -> Box<dyn Machine> {
        Box::new(self.clone())
    }
}

impl AnyInstance {
    /// Checks the invariants of open work. There is little of it, so this is cheap.
    fn check_work(&self) {
        self.fetches.check_invariants();
        self.deliveries.check_invariants();
        assert!(self.runnable.is_empty(), "work was left lying");
        self.requests.check_invariants();
        assert!(self.snapshots.waiters().all(|it| self.work_of(it).is_some()), "a snapshot outlived its work");
        assert!(self.external_request_count() <= self.config.requests_max, "more requests are open than may be");
        let surplus = self.states.len().saturating_sub(self.config.states_max);
        assert!(surplus == 0 || surplus <= self.needed().len(), "{surplus} states too many are in memory");
        if let Some(session) = self.connection.session() {
            let (open, credit) = (self.deliveries.unanswered(), session.welcome.credit as usize);
            assert!(open <= handling::OPEN_PER_CREDIT * credit, "{open} deliveries are open, the credit is {credit}");
        } else {
            assert_eq!(self.deliveries.unanswered(), 0, "a delivery outlived its session");
            assert_eq!(self.questions.purposes().count(), 0, "a question outlived its session");
        }
        for purpose in self.questions.purposes() {
            if let Purpose::State(key) = purpose {
                assert!(self.fetches.contains(key), "nobody waits for {key}");
            }
        }
    }
}
