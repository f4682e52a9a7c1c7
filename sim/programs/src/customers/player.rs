//! The *player* runs the script of a trial: it sends recorded requests with the values of this run, and reports each response.
//!
//! A `Part` is a request's role. In their order: `Before`, `Unheard` (its response is ignored), `Tried` (what the trial is
//! about), `LogIn` (repeated after a crash), `Look`, `Retry`, `LookAgain`, `After`. A status of 0 means no response.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_core::{ServiceName, trace::What};
use dacapo_harness::{
    Harm,
    plans::plan::{Aim, Circumstance, Piece, Trial, TrialRequest},
};
use dacapo_picture::words::clipped;
use tokio::{
    task::spawn_local,
    time::{Instant, sleep, timeout},
};

use super::{
    cookies::{Cookies, Visit},
    http::{self, Attempt, BODY_BYTES_MAX},
    meeting, now, record, run_all, send_note,
    spelling::Spelling,
};
use crate::{
    host_message::Note,
    observe::protocols::{
        multipart,
        secrets::{is_secret, masked},
    },
    run_request::RunRequest,
    script::{
        Answer, Move, Part, RunResponse, Script, Stage,
        places::{self, Places},
        request::{called_in, filled, fixed_ids, secrets_in},
        text_of,
        trunk::{self, Handover},
        wait_us,
    },
};

/// The timeout of a request, and also the total time that all requests together wait for programs that restart.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout of a request once the time for restarts is used up.
const SHORT_WAIT: Duration = Duration::from_secs(5);

/// How often a request that fails after the trial is repeated. A connection pool may still hold a few dead connections.
const REPEATS: u32 = 3;

/// How many characters of a body go into records. `SHOWN_CHARS_MAX` is the limit for stories.
const RECORDED_CHARS_MAX: usize = 2_000;
const SHOWN_CHARS_MAX: usize = 100;

pub(crate) struct Player {
    trial: Trial,
    /// The service of each host.
    hosts: Vec<ServiceName>,
    /// The remaining time that requests may spend waiting for programs to restart.
    recovery: Cell<Duration>,
    /// Whether the tried request has received a response that confirms it.
    is_confirmed: Cell<bool>,
    /// Whether log-ins are repeated. Those that change something are repeated only if a restart may end their sessions.
    repeats_log_ins: bool,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    /// The best response so far to each request, by request id. Later requests take values from it.
    best: BTreeMap<u32, BestAnswer>,
    /// How often each request was sent, minus one.
    sent: BTreeMap<u32, u64>,
    /// The instance that gets the next request.
    replica: usize,
    shares_response: bool,
    secrets: BTreeSet<String>,
    cookies: Cookies,
    /// The response to the tried request in a baseline.
    confirmation: Option<Answer>,
    /// The time at which the background work of the test's last request will have ended.
    idle_at: Option<Instant>,
}

struct BestAnswer {
    /// Lower is better: a good response (`false`) wins over any other, and then the earlier part, such as the first racer.
    rank: (bool, Part),
    answer: Answer,
    places: Option<Places>,
}

/// A request with the values of this run.
struct FilledRequest {
    path: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
    is_guessed: bool,
}

impl Player {
    pub(crate) fn of(request: &RunRequest, trial: Trial) -> Self {
        let restarts = request
            .plan
            .faults
            .iter()
            .any(|it| matches!(it.what, Harm::Crash { .. } | Harm::PowerCut { .. } | Harm::Leave { .. }));
        Self {
            repeats_log_ins: restarts || trial.requests.iter().all(|it| it.is_read || !it.is_intrusive),
            hosts: request.system.hosts.iter().map(|host| host.service.clone()).collect(),
            recovery: TIMEOUT.max(Duration::from_micros(request.system.recovery_us)).into(),
            is_confirmed: false.into(),
            state: State { secrets: trial.secrets.clone(), ..State::default() }.into(),
            trial,
        }
    }

    /// Plays the whole script, and returns the exit code of the process.
    pub(crate) fn run(self, script: Script) -> i32 {
        run_all(|| vec![spawn_local(self.play_script(script))])
    }

    /// Plays a script. A run with a trunk starts with only a branch point, and gets its script from the supervisor piece by piece.
    async fn play_script(mut self, script: Script) {
        if !matches!(script.0[..], [Move::BranchPoint]) {
            return self.play(&script.0).await;
        }
        let mut point = 0;
        let whole = loop {
            send_note(Note::BranchPoint);
            // The supervisor writes the file while this process sleeps.
            sleep(Duration::from_millis(1)).await;
            let handover = std::fs::read(Handover::file(point)).expect("the supervisor has written it");
            let leg = match serde_json::from_slice(&handover).expect("both are of one build") {
                Handover::Leg(leg) => leg,
                Handover::Whole(whole) => break whole,
            };
            self.trial.requests = Vec::from_iter(leg.request);
            self.state.borrow_mut().secrets.extend(secrets_in(&self.trial.requests));
            self.play(&leg.moves).await;
            point += 1;
        };
        let (_, sequel) = trunk::split(&whole).expect("it has this trunk");
        let trial = whole.plan.trial().cloned().unwrap_or_default();
        self.state.borrow_mut().secrets.extend(trial.secrets.iter().cloned());
        Self { state: self.state, recovery: self.recovery, ..Self::of(&whole, trial) }.play(&sequel.0).await;
    }

    async fn play(&self, moves: &[Move]) {
        let mut hold = None;
        for step in moves {
            match *step {
                Move::Send(Part::LogIn, _) if !self.repeats_log_ins => {}
                Move::Send(part, id) => {
                    let mut response = self.send(part, id, usize::from(part == Part::Tried(1)), 0).await;
                    // A page may show a message only once. So a second fetch counts, unless the page itself is gone by then.
                    if matches!(part, Part::Look | Part::LookAgain) && response.answer.is_page() {
                        let again = self.send(part, id, 0, 0).await;
                        if again.answer.is_page() || again.answer.has_failed() {
                            response = again;
                        }
                    }
                    send_note(Note::Response(response));
                }
                Move::Together([(part, id), (other_part, other)], gap_us) => {
                    let [first_us, second_us] = [gap_us.min(0), gap_us.max(0)].map(|us| us.unsigned_abs().into());
                    let both =
                        tokio::join!(self.send(part, id, 0, first_us), self.send(other_part, other, 1, second_us));
                    send_note(Note::Response(both.0));
                    send_note(Note::Response(both.1));
                }
                Move::Meet([(part, id), (other_part, other)]) => {
                    let hold = hold.expect("a script names its hold first");
                    for response in
                        meeting::race(hold, self.send(part, id, 0, 0), self.send(other_part, other, 1, 0)).await
                    {
                        send_note(Note::Response(response));
                    }
                    send_note(Note::Stage(Stage::Idle));
                }
                Move::Burst { id, is_in_turn: false } => self.send_at_once(id, Circumstance::BURST).await,
                Move::Burst { id, is_in_turn: true } => self.send_in_turn(id, Circumstance::BURST).await,
                Move::Greet(ref service, port) => self.warm_up(service, port).await,
                Move::ToReplica(replica) => self.state.borrow_mut().replica = replica,
                Move::Watch(id) => {
                    send_note(Note::Sending(Part::Unheard, id));
                    send_note(Note::Answered(Part::Unheard, id));
                }
                Move::ShareResponse => self.state.borrow_mut().shares_response = true,
                Move::Aim(Aim::Hold(ref aim)) => hold = Some(aim),
                // The supervisor finds these in the script.
                Move::Aim(_) | Move::Trace | Move::ReadStacks | Move::KeepHabits | Move::BranchPoint => {}
                Move::Reach(Stage::Idle) if hold.is_some() => {
                    meeting::wait_for_release().await;
                    send_note(Note::Stage(Stage::Idle));
                }
                Move::Rest(us) => sleep(Duration::from_micros(us)).await,
                Move::Pass(us) => {
                    send_note(Note::Pass(us));
                    sleep(Duration::from_micros(us)).await;
                }
                Move::PassUntilHeld(us) => {
                    send_note(Note::Pass(us));
                    meeting::wait_for_hold(Duration::from_micros(us)).await;
                }
                Move::Renew => self.state.borrow_mut().best.values_mut().for_each(|it| it.rank = (true, Part::Before)),
                Move::Reseed(offset) => send_note(Note::Reseed(offset)),
                Move::Reach(stage) => send_note(Note::Stage(stage)),
                Move::Expect(ref answer) => self.state.borrow_mut().confirmation = Some(answer.clone()),
                Move::UnlessConfirmed(_) if self.is_confirmed.get() => {}
                Move::UnlessConfirmed(ref moves) => Box::pin(self.play(moves)).await,
                Move::Load(id) => {
                    send_note(Note::Load(id));
                    sleep(Duration::from_millis(1)).await;
                }
                Move::Ask(ref question) => {
                    send_note(Note::Ask(question.clone()));
                    sleep(Duration::from_millis(1)).await;
                }
                Move::ReadTables(part) => {
                    send_note(Note::ReadTables(part));
                    // The supervisor ends this sleep only when it has read them.
                    sleep(Duration::from_millis(1)).await;
                }
            }
        }
    }

    /// Sends `copies` copies of a request concurrently. The first copy is the tried request.
    async fn send_at_once(&self, id: u32, copies: usize) {
        if copies == 1 {
            return send_note(Note::Response(self.send(Part::Tried(0), id, 0, 0).await));
        }
        tokio::join!(Box::pin(self.send_at_once(id, copies - 1)), self.send(Part::Unheard, id, 0, 0));
    }

    /// Sends `copies` copies of a request one after the other. Stops at the first that gets no response.
    async fn send_in_turn(&self, id: u32, copies: usize) {
        send_note(Note::Response(self.send(Part::Tried(0), id, 0, 0).await));
        for _ in 1..copies {
            if self.send(Part::Unheard, id, 0, 0).await.answer.status == 0 {
                break;
            }
        }
    }

    /// Warms up each instance with the request that any browser sends, twice at once, since a race needs two workers.
    async fn warm_up(&self, service: &ServiceName, port: u16) {
        let ask = async |to| loop {
            let (from, headers) = (self.hosts.len(), vec![("host".to_owned(), "localhost".to_owned())]);
            let attempt = Attempt { from, to, method: "GET", path: "/favicon.ico", headers, body: &[] };
            let has_started = match http::exchange(attempt, port, Spelling::default()).await {
                Ok(response) => !matches!(response.status, 502..=504),
                Err(failure) => !matches!(failure, http::NoResponse::Other(_)),
            };
            sleep(Duration::from_secs(1)).await;
            if has_started {
                break;
            }
        };
        for to in (0..self.hosts.len()).filter(|n| self.hosts[*n] == *service) {
            // A timeout is ignored, since the test's own requests will show it if nothing responds.
            _ = timeout(TIMEOUT, async { tokio::join!(ask(to), ask(to)) }).await;
        }
    }

    /// Sends a request. The second of two has `lane` 1: it goes to another instance if there is one, from the same address.
    async fn send(&self, part: Part, id: u32, lane: usize, delay_us: u64) -> RunResponse {
        let request = self.trial.request(id).expect("scripts are made of their trial");
        let TrialRequest { service, port, method, is_read, .. } = request;
        let FilledRequest { path, headers, body, is_guessed } = self.fill(request, part);
        let pause_us = if matches!(part, Part::Before | Part::After) { self.pause_us(request) } else { delay_us };
        if pause_us > 0 {
            sleep(Duration::from_micros(pause_us)).await;
        }
        let nth = *self.state.borrow_mut().sent.entry(id).and_modify(|nth| *nth += 1).or_default();
        let (operation, customer) = (u64::from(id) + nth * Trial::IDS, lane as u32);
        let replica = lane + self.state.borrow().replica;
        let instances: Vec<usize> = (0..self.hosts.len()).filter(|n| self.hosts[*n] == *service).collect();
        let (from, to) =
            (self.hosts.len(), instances[if self.trial.asks_one_instance { 0 } else { replica % instances.len() }]);
        let shown_path = self.mask(&path);
        let shown_body = self.mask(&multipart::describe(&body).unwrap_or_else(|| text_of(&body, false)));
        let mut attempt = 0;
        let answer = loop {
            attempt += 1;
            let (began, is_patient) = (Instant::now(), !self.recovery.get().is_zero());
            record(
                customer,
                What::OperationSent {
                    operation,
                    attempt,
                    service: service.clone(),
                    method: method.clone(),
                    path: shown_path.clone(),
                    body: shown_body.clone(),
                },
            );
            send_note(Note::Sending(part, id));
            let exchange = http::exchange(
                Attempt { from, to, method, path: &path, headers: headers.clone(), body: &body },
                *port,
                Self::spelling(request, &path),
            );
            let result = timeout(if is_patient { TIMEOUT } else { SHORT_WAIT }, exchange).await;
            send_note(Note::Answered(part, id));
            let answer =
                match result.map_err(|_| Answer::TOO_LATE.to_owned()).and_then(|it| it.map_err(|no| no.to_string())) {
                    Ok(mut message) => {
                        message.decompress(BODY_BYTES_MAX);
                        Answer::of(&message)
                    }
                    Err(body) => Answer { body, ..Answer::default() },
                };
            let (status, body) = (answer.status, self.mask(&answer.body));
            let follows_tried = part >= Part::LogIn;
            let is_first_request = id == 1 && part == Part::Before;
            let is_starting = matches!(status, 0 | 502..=504) && (follows_tried || is_first_request);
            let may_be_dead_connection = follows_tried && answer.has_failed() && attempt <= REPEATS;
            let repeats = is_patient && (is_starting || may_be_dead_connection);
            record(
                customer,
                match status {
                    0 => What::OperationUnknown { operation, attempt, error: body },
                    _ if repeats => What::OperationUnknown { operation, attempt, error: format!("{status} {body}") },
                    _ => What::OperationAnswered { operation, attempt, status, body },
                },
            );
            if !repeats {
                break answer;
            }
            sleep(Duration::from_secs(1)).await;
            self.recovery.set(self.recovery.get().saturating_sub(began.elapsed()));
        };
        if !matches!(part, Part::Unheard | Part::Look | Part::LookAgain) {
            self.store_response(part, request, &path, &answer);
        }
        let sent = clipped(&shown_body.split_whitespace().collect::<Vec<_>>().join(" "), SHOWN_CHARS_MAX);
        let line = format!("{method} {}{}", clipped(&shown_path, SHOWN_CHARS_MAX), called_in(body));
        RunResponse {
            part,
            id,
            operation,
            line,
            sent,
            is_read: *is_read,
            is_guessed,
            fixed_ids: fixed_ids(request),
            answer,
        }
    }

    fn spelling(request: &TrialRequest, path: &str) -> Spelling {
        let mut spelling = Spelling { names: request.spellings.clone(), target: None };
        spelling.keep_target(path);
        spelling
    }

    fn fill(&self, request: &TrialRequest, part: Part) -> FilledRequest {
        let State { best, secrets, cookies, shares_response, .. } = &mut *self.state.borrow_mut();
        let mut is_guessed = false;
        // No racer knows the other's response, so in a baseline it must not use that response either.
        let may_know = *shares_response && part == Part::Tried(1);
        let is_known =
            |best: &&mut BestAnswer| may_know || !matches!((part, best.rank.1), (Part::Tried(_), Part::Tried(_)));
        // Looks up the value at `place` in the responses to the requests `from`, and notes it if it is a secret.
        let value = &mut |from: &[u32], place: &str| {
            // A new session takes precedence over the renewals of the old one.
            let mut from = from.to_vec();
            from.sort_by_key(|id| best.get(id).is_none_or(|best| best.rank.1 < Part::LogIn));
            let found = from.iter().find_map(|id| {
                let BestAnswer { answer, places, .. } = best.get_mut(id).filter(is_known)?;
                places.get_or_insert_with(|| Places::of(answer)).at(place)
            });
            is_guessed |= found.is_none();
            secrets
                .extend(found.clone().filter(|value| value.len() >= places::LONG && place.split('.').any(is_secret)));
            found
        };
        let body = filled(&request.body, value);
        let mut text = |pieces| String::from_utf8_lossy(&filled(pieces, value)).into_owned();
        let path = text(&request.path);
        let mut headers: Vec<_> = request.headers.iter().map(|(name, pieces)| (name.clone(), text(pieces))).collect();
        if !body.is_empty() || ["POST", "PUT", "PATCH"].contains(&request.method.as_str()) {
            headers.push(("content-length".to_owned(), body.len().to_string()));
        }
        let jar = cookies.get(Visit { customer: 0, service: &request.service, path: &path, now: now() });
        headers.extend((!jar.is_empty()).then(|| ("cookie".to_owned(), jar.join("; "))));
        FilledRequest { path, headers, body, is_guessed }
    }

    fn store_response(&self, part: Part, request: &TrialRequest, path: &str, answer: &Answer) {
        let is_confirmed = self.confirms(part, answer);
        let rank = (!is_confirmed || self.lacks_values(part, request.id, answer), part);
        let state = &mut *self.state.borrow_mut();
        if part == Part::Tried(0) {
            self.is_confirmed.set(is_confirmed);
        }
        if matches!(part, Part::Before | Part::After) {
            state.idle_at = Some(Instant::now() + Duration::from_micros(wait_us(request)));
        }
        if self.trial.keeps_cookies {
            state.cookies.store(Visit { customer: 0, service: &request.service, path, now: now() }, &answer.headers);
        }
        // A good response to a repeated log-in always replaces the earlier one.
        if !answer.has_failed()
            && state.best.get(&request.id).is_none_or(|other| rank < other.rank || rank == (false, Part::LogIn))
        {
            state.best.insert(request.id, BestAnswer { rank, answer: answer.clone(), places: None });
        }
    }

    /// Returns the pause before a request: the test's own, or longer if background work is still running.
    fn pause_us(&self, request: &TrialRequest) -> u64 {
        let left = self.state.borrow().idle_at.map(|at| at.saturating_duration_since(Instant::now()));
        request.pause_us.max(left.unwrap_or_default().as_micros() as u64)
    }

    /// Whether a response confirms its request. A client cannot see effects, so it retries after one of an unusual structure.
    fn confirms(&self, part: Part, answer: &Answer) -> bool {
        let state = self.state.borrow();
        let baseline = state.confirmation.as_ref().filter(|_| part == Part::Tried(0));
        answer.is_success() && baseline.is_none_or(|baseline| answer.has_shape_of(baseline))
    }

    /// Whether the response to a repeated request lacks a value that others take from it, as a refusal with status 200 does.
    fn lacks_values(&self, part: Part, id: u32, answer: &Answer) -> bool {
        if !matches!(part, Part::Tried(_) | Part::LogIn) {
            return false;
        }
        let places = Places::of(answer);
        let mut taken = self.trial.requests.iter().flat_map(TrialRequest::pieces).filter(|it| it.source() == Some(id));
        taken.any(
            |it| matches!(it, Piece::Flow { place, .. } if place.starts_with("body") && places.at(place).is_none()),
        )
    }

    /// Masks secrets in a text for the records, and shortens it. The final cut comes after masking, so that no half secret remains.
    fn mask(&self, text: &str) -> String {
        clipped(&masked(&clipped(text, 4 * RECORDED_CHARS_MAX), &self.state.borrow().secrets), RECORDED_CHARS_MAX)
    }
}
