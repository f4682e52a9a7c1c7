//! Which of several buses to use. Instances and clients share these rules:
//!
//! * Use the bus that worked last. After a redirect, use the one that it names; after a failure, the next one.
//! * While a bus does not respond, ask all buses which one leads: a frozen bus still accepts connections.
//!
//! With one address that never redirects, nothing here starts a timer or opens a connection.

use std::{
    future::pending,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::Term;
use futures_util::{StreamExt as _, stream::SelectAll};
use hyper::{HeaderMap, StatusCode, header::LOCATION};
use tokio::time::sleep;

use super::{
    BusAddress, Connect,
    roles::{Role, poll_roles},
};

/// The limit on redirects in a row. One is normal, two happen during a takeover, and more suggest a loop.
const REDIRECTS_MAX: usize = 4;

/// How long a bus may be silent before the others are asked.
const SILENCE_MAX: Duration = Duration::from_millis(100);

/// One search asks at most this many unlisted leaders that standbys name.
const NAMED_MAX: usize = 8;

/// The pause after all buses have failed grows by this step, up to a small part of the time that a takeover takes.
const PAUSE_STEP: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// The advice for [`NoBus::Misdirected`].
pub(crate) const SAME_SCHEME: &str = "use the same scheme for this client and in --advertise of every bus";

/// The buses of one log, and which of them is in use.
pub(crate) struct Buses<C> {
    listed: Vec<Arc<C>>,
    /// The listed hosts, with commas.
    names: String,
    state: Mutex<State<C>>,
    /// Lets only one of the waiting attempts search for the leader.
    searching: tokio::sync::Mutex<()>,
}

struct State<C> {
    current: Arc<C>,
    /// The latest leader that a bus has named and that is not listed.
    unlisted: Option<Arc<C>>,
    /// The index of the bus chosen after the last failure. Redirects do not move it, so that every address gets its turn.
    turn: usize,
    /// The last bus that said that it leads. `finds` counts how often a leader was found.
    leader: Option<Arc<C>>,
    finds: u64,
    /// That leader's term. A failure clears it, because the terms of a restored log may be lower.
    term: Option<Term>,
}

/// The bus chosen for one attempt, and the value of `State::finds` at that time.
pub(crate) struct Choice<C> {
    pub(crate) bus: Arc<C>,
    finds: u64,
}

/// How an attempt at one bus has failed.
pub(crate) enum Miss<E> {
    /// The bus redirects to the leader.
    Redirect(BusAddress),
    /// Another bus may be tried.
    TryNext(E),
    /// No other bus is tried now.
    Final(E),
}

/// Why no bus has answered.
pub(crate) enum NoBus<E> {
    /// The last attempt has failed with this error.
    Failed(E),
    /// The leader keeps changing, or is disputed. That may be temporary.
    Unsettled(String),
    /// A redirect was not allowed to be followed.
    Misdirected(String),
}

impl<C: Connect> Buses<C> {
    pub(crate) fn new(listed: Vec<C>) -> Self {
        let listed: Vec<_> = listed.into_iter().map(Arc::new).collect();
        let current = Arc::clone(listed.first().expect("there is at least one bus"));
        Self {
            names: listed.iter().map(|bus| bus.host()).collect::<Vec<_>>().join(","),
            listed,
            state: Mutex::new(State { current, unlisted: None, turn: 0, leader: None, finds: 0, term: None }),
            searching: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn names(&self) -> &str {
        &self.names
    }

    pub(crate) fn are_several(&self) -> bool {
        self.listed.len() > 1 || self.state().unlisted.is_some()
    }

    /// Makes attempts until one succeeds, or each bus has had its turn. An attempt is dropped if another bus takes over
    /// while it waits. It is then repeated, unless `overtaken` returns an error.
    pub(crate) async fn try_each<T, E, F: Future<Output = Result<T, Miss<E>>>>(
        &self,
        attempt: impl Fn(Arc<C>) -> F,
        overtaken: impl Fn() -> Result<(), E>,
    ) -> Result<(T, Choice<C>), NoBus<E>> {
        let (mut failures, mut redirects) = (0, 0);
        loop {
            let choice = self.choose();
            let ended = tokio::select! {
                biased;
                ended = attempt(Arc::clone(&choice.bus)) => Some(ended),
                () = self.takeover(&choice) => None,
            };
            match ended {
                Some(Ok(answer)) => return Ok((answer, choice)),
                Some(Err(Miss::TryNext(_))) if failures + 1 < self.known().len() => {
                    self.leave(&choice);
                    failures += 1;
                    redirects = 0;
                    continue;
                }
                Some(Err(Miss::TryNext(error) | Miss::Final(error))) => {
                    self.leave(&choice);
                    return Err(NoBus::Failed(error));
                }
                Some(Err(Miss::Redirect(to))) => {
                    self.follow(&choice, &to).inspect_err(|_| self.leave(&choice)).map_err(NoBus::Misdirected)?;
                }
                None => overtaken().map_err(NoBus::Failed)?,
            }
            // A takeover counts as a redirect too.
            redirects += 1;
            if redirects > REDIRECTS_MAX {
                self.leave(&self.choose());
                return Err(NoBus::Unsettled(format!(
                    "more than {REDIRECTS_MAX} redirects in a row; give each bus its own address with --advertise"
                )));
            }
        }
    }

    /// Switches from a bus that has failed to the next one, unless another attempt has already switched.
    pub(crate) fn leave(&self, choice: &Choice<C>) {
        let known = self.known();
        let mut state = self.state();
        if state.current.host() != choice.bus.host() {
            return;
        }
        let mut turns = (1..=known.len()).map(|step| (state.turn + step) % known.len());
        if let Some(turn) = turns.find(|turn| known[*turn].host() != choice.bus.host()) {
            state.turn = turn;
            state.current = Arc::clone(&known[turn]);
            state.term = None;
        }
    }

    /// Completes when a bus other than the chosen one is found to lead. That one is used from then on.
    pub(crate) async fn takeover(&self, choice: &Choice<C>) {
        if !self.are_several() {
            return pending().await;
        }
        sleep(SILENCE_MAX).await;
        let _searching = self.searching.lock().await;
        self.search(|state| {
            state.finds != choice.finds && state.leader.as_ref().is_some_and(|bus| bus.host() != choice.bus.host())
        })
        .await;
    }

    /// Completes when a bus says that it leads. That one is used from then on.
    pub(crate) async fn find_leader(&self) {
        self.state().term = None;
        self.search(|state| state.term.is_some()).await;
    }

    /// If this bus is a standby, its leader is used from now on.
    pub(crate) async fn ask_for_leader(&self, choice: &Choice<C>) {
        if let Some((_, Role::Standby(leader))) = poll_roles(Arc::clone(&choice.bus)).next().await
            && let Err(why) = self.follow(choice, &leader)
        {
            tracing::debug!("{why}");
        }
    }

    /// Keeps asking the buses for their roles until `is_done`. Each leader with a higher term becomes the current bus.
    async fn search(&self, is_done: impl Fn(&State<C>) -> bool) {
        let mut asked = self.known();
        let mut answers: SelectAll<_> = asked.iter().cloned().map(poll_roles).collect();
        while !is_done(&self.state()) {
            match answers.next().await.expect("roles are asked for without end") {
                (bus, Role::Leader(term)) => {
                    let mut state = self.state();
                    if Some(term) > state.term {
                        state.leader = Some(Arc::clone(&bus));
                        state.finds += 1;
                        state.term = Some(term);
                        self.set_current(&mut state, bus);
                    }
                }
                // Only the leader's own claim counts: the address may be out of date, or unreachable for this client.
                (bus, Role::Standby(leader)) => {
                    let Ok(leader) = bus.redirected(&leader).map(Arc::new) else { continue };
                    if asked.iter().all(|bus| bus.host() != leader.host()) {
                        // Too many leaders were named, so the search starts afresh.
                        if asked.len() > self.listed.len() + NAMED_MAX {
                            asked = self.known();
                            answers = asked.iter().cloned().map(poll_roles).collect();
                        }
                        asked.push(Arc::clone(&leader));
                        answers.push(poll_roles(leader));
                    }
                }
                (_, Role::Unknown) => {}
            }
        }
    }

    /// Switches to the bus that `from` redirects to, unless another attempt has already switched.
    fn follow(&self, from: &Choice<C>, to: &BusAddress) -> Result<(), String> {
        let refused = |why| format!("{} redirects to {}, but {why}", from.bus.host(), to.authority());
        let bus = from.bus.redirected(to).map_err(refused)?;
        let mut state = self.state();
        if state.current.host() == from.bus.host() {
            self.set_current(&mut state, Arc::new(bus));
        }
        Ok(())
    }

    fn set_current(&self, state: &mut State<C>, bus: Arc<C>) {
        if self.listed.iter().all(|listed| listed.host() != bus.host()) {
            state.unlisted = Some(Arc::clone(&bus));
        }
        state.current = bus;
    }

    pub(super) fn choose(&self) -> Choice<C> {
        let state = self.state();
        Choice { bus: Arc::clone(&state.current), finds: state.finds }
    }

    fn known(&self) -> Vec<Arc<C>> {
        self.listed.iter().chain(&self.state().unlisted).cloned().collect()
    }

    fn state(&self) -> MutexGuard<'_, State<C>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How long to wait after all buses have failed `rounds` times in a row.
pub(crate) fn pause_after(rounds: u32) -> Duration {
    PAUSE_STEP.saturating_mul(rounds).min(PAUSE_MAX)
}

/// Returns the bus that a response redirects to. Other redirects, such as a proxy's to its log-in page, give `None`.
pub(crate) fn redirect_of(status: StatusCode, headers: &HeaderMap) -> Option<BusAddress> {
    headers.get(LOCATION).filter(|_| status == StatusCode::TEMPORARY_REDIRECT)?.to_str().ok()?.parse().ok()
}
