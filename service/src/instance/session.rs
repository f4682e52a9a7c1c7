//! Manages the connection to the bus: connecting, `hello` and `welcome`, heartbeats, and reconnecting.
//!
//! After `welcome`, the instance first checks that the bus still has the log that the instance knows (see `identity`).
//!
//! An instance never exits because the bus went away. Every failure of a connection (refusal, silence, an error frame,
//! an overdue answer) is handled alike: close it, wait, connect again, and resume the unfinished work.
//!
//! An instance that is asked to exit accepts no more requests, and finishes the open ones. Their deadlines bound that time.
//! Without a bus, it waits only for the requests whose events may be in the log.

use std::time::Duration;

use dacapo_core::{
    Timestamp,
    digest::digest_of,
    wire::{self, Bye, Capabilities, ErrorCode, FromBus, Hello, Ping, Ready, Welcome},
};

use super::{AnyInstance, Output};

/// How long a bus may take to answer `hello`: as long as its default heartbeat deadline.
const WELCOME_DEADLINE: Duration = Duration::from_secs(5);

pub(super) const SHUTTING_DOWN: &str = "the instance is shutting down; repeat the request";

/// The connection as the instance sees it.
#[derive(Debug, Clone)]
pub(super) enum Link {
    /// Not started.
    Idle,
    /// There is no connection. The next attempt is at `until`.
    Down { until: Timestamp },
    /// The driver is opening a connection.
    Connecting,
    /// `hello` was sent, and `welcome` must arrive by `until`.
    Greeting { until: Timestamp },
    /// The bus said `welcome`.
    Up(Session),
    /// The process was asked to end.
    Ended,
}

/// A session that the bus granted.
#[derive(Debug, Clone)]
pub(super) struct Session {
    pub(super) welcome: Welcome,
    received_at: Timestamp,
    sent_at: Timestamp,
    /// When to check next whether a ping is needed.
    ping_at: Timestamp,
    /// The log has been identified, so the instance's cached knowledge and unfinished work are valid again.
    pub(super) resumed: bool,
    pub(super) ready: bool,
}

impl Session {
    fn heartbeat_deadline(&self) -> Duration {
        Duration::from_millis(self.welcome.heartbeat_deadline_ms.max(1))
    }

    pub(super) fn record_send(&mut self, now: Timestamp) {
        self.sent_at = now;
    }

    /// Whether a ping is due, because one side has sent nothing for a third of the deadline. Other frames in both
    /// directions are as good as a ping and its answer; in that case the next check is when they are that old.
    fn needs_ping(&mut self, now: Timestamp) -> bool {
        let interval = self.heartbeat_deadline() / 3;
        let quiet_at = self.sent_at.min(self.received_at) + interval;
        let needed = quiet_at <= now;
        self.ping_at = if needed { now + interval } else { quiet_at };
        needed
    }

    pub(super) fn delivery_deadline(&self) -> Duration {
        Duration::from_millis(self.welcome.delivery_deadline_ms.max(2))
    }
}

/// The link to the bus, with the number of consecutive failed attempts to connect.
#[derive(Debug, Clone)]
pub(super) struct Connection {
    /// Its `hello` asks for early deliveries.
    pub(super) is_early: bool,
    /// Its `hello` says that it is a courier, and asks for pauses.
    pub(super) is_courier: bool,
    /// Its `hello` says that it notes the attempts of its calls.
    pub(super) notes_attempts: bool,
    pub(super) link: Link,
    pub(super) attempts: u32,
    /// The number of the last ping.
    nonce: u64,
}

impl Connection {
    pub(super) fn new() -> Self {
        Self { is_early: false, is_courier: false, notes_attempts: false, link: Link::Idle, attempts: 0, nonce: 0 }
    }

    pub(super) fn session(&self) -> Option<&Session> {
        match &self.link {
            Link::Up(session) => Some(session),
            _ => None,
        }
    }

    /// Whether there is a session whose log has been identified.
    pub(super) fn is_up(&self) -> bool {
        self.session().is_some_and(|session| session.resumed)
    }

    /// Whether there is a session whose log has not been identified yet.
    pub(super) fn is_identifying(&self) -> bool {
        self.session().is_some_and(|session| !session.resumed)
    }

    /// Returns when the link must be checked next. `asked_at` is when the oldest unanswered question was sent to the bus.
    pub(super) fn next_deadline(&self, asked_at: Option<Timestamp>) -> Option<Timestamp> {
        match &self.link {
            Link::Idle | Link::Connecting | Link::Ended => None,
            Link::Down { until } | Link::Greeting { until } => Some(*until),
            Link::Up(session) => {
                let silent_at = session.received_at + session.heartbeat_deadline();
                let overdue_at = asked_at.map(|asked_at| asked_at + session.delivery_deadline());
                Some(session.ping_at.min(silent_at).min(overdue_at.unwrap_or(silent_at)))
            }
        }
    }
}

impl AnyInstance {
    pub(super) fn on_start(&mut self) {
        assert!(matches!(self.connection.link, Link::Idle), "an instance starts once");
        self.connect();
    }

    fn connect(&mut self) {
        self.connection.link = Link::Connecting;
        self.outputs.push_back(Output::Connect);
    }

    pub(super) fn on_connected(&mut self) {
        if !matches!(self.connection.link, Link::Connecting | Link::Down { .. }) {
            return;
        }
        self.connection.link = Link::Greeting { until: self.now.monotonic + WELCOME_DEADLINE };
        let hello = Hello {
            service: self.name.clone(),
            instance: self.config.name.clone(),
            incarnation: self.config.incarnation,
            types: self.types.clone(),
            moves: self.service.instead(),
            folds: self.dropped.known.folds(),
            start: self.traced_start(),
            is_start_stated: self.service.is_start_stated(),
            credit: self.config.credit,
            bearer: self.config.bearer.clone(),
            capabilities: Capabilities {
                requests: false,
                early: self.connection.is_early,
                pauses: self.connection.is_courier,
                courier: self.connection.is_courier,
                retry_parked: self.service.retries_parked(),
                notes_attempts: self.connection.notes_attempts,
            },
        };
        self.send(hello);
    }

    pub(super) fn on_disconnected(&mut self) {
        if matches!(self.connection.link, Link::Connecting | Link::Greeting { .. } | Link::Up(_)) {
            self.lose_session();
            self.back_off(false);
        }
    }

    /// Closes the connection and reconnects later. `wait_longest` is set when reconnecting soon is pointless.
    pub(super) fn hang_up(&mut self, wait_longest: bool) {
        self.outputs.push_back(Output::Close);
        self.lose_session();
        self.back_off(wait_longest);
    }

    /// Schedules the next attempt. The wait doubles from `reconnect_first` to `reconnect_max`. Its second half is jitter,
    /// which depends only on the seed and the attempt.
    fn back_off(&mut self, wait_longest: bool) {
        let max = self.config.reconnect_max.max(Duration::from_millis(1));
        let doubled = self.config.reconnect_first.saturating_mul(1 << self.connection.attempts.min(20));
        let wait = if wait_longest { max } else { doubled.clamp(Duration::from_millis(1), max) };
        self.connection.attempts = self.connection.attempts.saturating_add(1);
        let half_us = u64::try_from(wait.as_micros() / 2).unwrap_or(u64::MAX);
        let jitter_us = digest_of(self.config.seed, &self.connection.attempts) % (half_us + 1);
        self.connection.link = Link::Down { until: self.now.monotonic + Duration::from_micros(half_us + jitter_us) };
    }

    /// Resets everything that depended on the connection.
    fn lose_session(&mut self) {
        self.questions.clear();
        self.deliveries.lose_session();
        self.fetches.lose_session();
        self.snapshots = super::Snapshots::default();
        self.queries.lose_session();
        self.lose_requests_session();
        self.view.lose_session();
        self.read_models.lose_session();
        self.rebuild.lose_session();
        self.reconcile.lose_session();
    }

    /// Handles the frames that arrive before `welcome`. Returns the frame instead if a session is already established.
    pub(super) fn handle_handshake_frame(&mut self, frame: FromBus) -> Option<FromBus> {
        match (&mut self.connection.link, frame) {
            (Link::Up(session), frame) => {
                session.received_at = self.now.monotonic;
                Some(frame)
            }
            (Link::Greeting { .. }, FromBus::Welcome(welcome)) => {
                self.on_welcome(welcome);
                None
            }
            (Link::Greeting { .. }, FromBus::Error(error)) => {
                self.hang_up(is_permanent(error.code));
                None
            }
            (Link::Greeting { .. }, FromBus::Closing(_)) => {
                self.hang_up(false);
                None
            }
            _ => None,
        }
    }

    fn on_welcome(&mut self, mut welcome: Welcome) {
        self.learn_folds(&welcome.folded.take().unwrap_or_default());
        let now = self.now.monotonic;
        let (resumed, ready) = (false, false);
        let mut session = Session { welcome, received_at: now, sent_at: now, ping_at: now, resumed, ready };
        session.ping_at = now + session.heartbeat_deadline() / 3;
        self.connection.link = Link::Up(session);
        self.connection.attempts = 0;
        // Personal fields are declared first, from the first rule on. Then the log is identified, and `resume` is called.
        self.declare(0);
    }

    /// Resumes all work, once the log has been identified.
    pub(super) fn resume(&mut self) {
        // If forgettings of personal data were missed, they are read first, and this is called again.
        if self.start_reading_missed() {
            return;
        }
        if let Link::Up(session) = &mut self.connection.link {
            session.resumed = true;
        }
        self.follow_view();
        self.start_read_models();
        self.resend_completions();
        self.resume_requests();
        self.schedule_reconcile();
        // Pending work is sent ahead of `ready`, so that the bus knows of it before it delivers.
        self.run_ready_work();
        if !self.start_rebuild() {
            self.send_ready();
        }
    }

    pub(super) fn send_ready(&mut self) {
        if let Link::Up(session) = &mut self.connection.link
            && !session.ready
        {
            session.ready = true;
            self.send(Ready {});
        }
    }

    /// Handles an `error` frame within a session. An error about a question that is no longer open is ignored.
    /// A question that can do without its answer is ended. Otherwise the instance hangs up, and asks again in the next session.
    pub(super) fn on_error_frame(&mut self, error: &wire::Error) {
        let is_transient = matches!(error.code, ErrorCode::Unavailable | ErrorCode::LimitReached);
        match error.request.map(|number| (number, self.questions.purpose(number).cloned())) {
            Some((_, None)) => {}
            Some((number, Some(super::Purpose::TickReport(timer)))) => {
                self.questions.end(number);
                self.timers.report_answered(timer, is_transient);
            }
            Some((number, Some(super::Purpose::Forgettings { is_first }))) if !is_transient => {
                self.questions.end(number);
                self.on_forgettings_page(None, is_first);
            }
            Some((_, Some(super::Purpose::Refolding))) if !is_transient => self.rebuild_view(),
            Some((number, Some(super::Purpose::Publish(id)))) if !is_transient => {
                self.questions.end(number);
                self.answer_refusal(id, &format!("the bus did not take the events: {}; {}", error.message, error.help));
            }
            // The bus says this of a stream that it does not have, such as one that got credit after its end.
            _ if error.code == ErrorCode::NotFound => {}
            _ => self.hang_up(is_permanent(error.code)),
        }
    }

    pub(super) fn check_link_deadlines(&mut self) {
        let now = self.now.monotonic;
        let overdue = |session: &Session, asked_at: Timestamp| asked_at + session.delivery_deadline() <= now;
        match &mut self.connection.link {
            Link::Down { until } if *until <= now => self.connect(),
            Link::Greeting { until } if *until <= now => self.hang_up(false),
            Link::Up(session) => {
                if session.received_at + session.heartbeat_deadline() <= now
                    || self.questions.oldest().is_some_and(|asked_at| overdue(session, asked_at))
                {
                    self.hang_up(false);
                } else if session.ping_at <= now {
                    if session.needs_ping(now) {
                        self.connection.nonce += 1;
                        let nonce = self.connection.nonce;
                        self.send(Ping { nonce });
                    }
                    self.record_sizes();
                }
            }
            Link::Idle | Link::Down { .. } | Link::Connecting | Link::Greeting { .. } | Link::Ended => {}
        }
    }

    pub(super) fn begin_shutdown(&mut self) {
        // A second demand to exit ends the instance at once.
        if std::mem::replace(&mut self.is_leaving, true) {
            return self.shut_down();
        }
        if !self.connection.is_up() {
            self.refuse_undecided_requests(SHUTTING_DOWN);
        }
    }

    pub(super) fn shut_down_if_drained(&mut self) {
        if self.is_leaving && self.external_request_count() == 0 {
            self.shut_down();
            self.run_ready_work();
        }
    }

    fn shut_down(&mut self) {
        if matches!(self.connection.link, Link::Ended) {
            return;
        }
        if self.connection.session().is_some() {
            self.send(Bye {});
        }
        if !matches!(self.connection.link, Link::Idle | Link::Down { .. }) {
            self.outputs.push_back(Output::Close);
        }
        self.lose_session();
        self.connection.link = Link::Ended;
        self.refuse_requests(SHUTTING_DOWN);
        self.outputs.push_back(Output::Exit);
    }
}

/// Whether reconnecting soon is pointless, because somebody must change something first.
pub(crate) fn is_permanent(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::TypesDiffer
            | ErrorCode::Unauthorized
            | ErrorCode::Forbidden
            | ErrorCode::Reserved
            | ErrorCode::Malformed
            | ErrorCode::UnknownKind
            | ErrorCode::TooLarge
            | ErrorCode::OutOfTurn
    )
}
