//! Connects groups to the bus. A *group* is all old clients of one client type, which the bus sees as one instance.
//! Each group has a task that talks to the bus, and shares its state with the sockets of its clients.

use std::{
    collections::BTreeMap,
    future::pending,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dacapo_core::{Event, Key, ServiceName, Timestamp, TokenName, Version, access::Speaker, bus::ConnId};
use tokio::{sync::Notify, time::sleep};

use super::{
    group::{Group, Output},
    members::Client,
    messages::Register,
};
use crate::server::{
    outbox::{Item, Outbox},
    shared::{Arrival, DriverGone, Phase, Shared},
};

/// The groups by client type. A group that the bus has registered is never removed, so `services_max` bounds their number.
#[derive(Default)]
pub(in crate::server) struct Groups(Mutex<BTreeMap<ServiceName, Arc<RunningGroup>>>);

struct RunningGroup {
    name: ServiceName,
    state: Mutex<State>,
    /// Wakes the group's task.
    changed: Notify,
    /// Signals that the task has polled the group.
    polled: Notify,
}

struct State {
    group: Group,
    /// For each client, the signal that wakes its writer.
    writers: BTreeMap<Client, Arc<Notify>>,
    /// The token of the last registration, for the record of a change of types.
    registered_by: Option<TokenName>,
}

impl RunningGroup {
    fn update(&self, change: impl FnOnce(&mut State)) {
        change(&mut lock(&self.state));
        self.changed.notify_one();
    }
}

/// A client's membership in a group. It has none until the client has registered.
pub(super) struct Membership {
    client: Client,
    groups: Arc<Groups>,
    joined_group: Mutex<Option<Arc<RunningGroup>>>,
    events_ready: Arc<Notify>,
}

impl Membership {
    pub(super) fn new(client: Client, groups: Arc<Groups>) -> Self {
        Self { client, groups, joined_group: Mutex::default(), events_ready: Arc::default() }
    }

    /// Returns when the client has taken what was pending, or has left. The caller has checked its rights.
    pub(super) async fn register(
        &self,
        shared: &Arc<Shared>,
        register: &Register,
        registered_by: Option<TokenName>,
    ) -> Result<(), String> {
        if self.joined_group().is_some_and(|running| running.name != register.client_type) {
            self.leave();
        }
        let running = {
            let mut groups = lock(&self.groups.0);
            let running =
                groups.entry(register.client_type.clone()).or_insert_with_key(|name| self.start_group(shared, name));
            running.update(|state| {
                state.group.join(self.client, register.event_types.clone());
                state.writers.insert(self.client, Arc::clone(&self.events_ready));
                state.registered_by = registered_by;
            });
            Arc::clone(running)
        };
        *lock(&self.joined_group) = Some(Arc::clone(&running));
        while self.joined_group().is_some() {
            let polled = running.polled.notified();
            if let Some(answer) = lock(&running.state).group.registration(self.client) {
                return answer;
            }
            polled.await;
        }
        Ok(())
    }

    pub(super) fn leave(&self) {
        if let Some(running) = lock(&self.joined_group).take() {
            running.update(|state| {
                state.group.leave(self.client);
                state.writers.remove(&self.client);
            });
            running.polled.notify_waiters();
        }
    }

    pub(super) fn acknowledge(&self, now: Timestamp, key: Key, version: Version) {
        if let Some(running) = self.joined_group() {
            running.update(|state| state.group.members.acknowledge(now, key, version));
        }
    }

    /// Takes the client's next event, if there is one and it may be sent.
    pub(super) fn take_event(&self, now: Timestamp, may_be_sent: impl Fn(&Event) -> bool) -> Option<Arc<Event>> {
        let running = self.joined_group()?;
        let members = &mut lock(&running.state).group.members;
        members.peek(self.client).filter(|event| may_be_sent(event))?;
        running.changed.notify_one();
        members.take(now, self.client)
    }

    /// Returns when there may be an event to take.
    pub(super) async fn wait_for_events(&self) {
        self.events_ready.notified().await;
    }

    fn joined_group(&self) -> Option<Arc<RunningGroup>> {
        lock(&self.joined_group).clone()
    }

    fn start_group(&self, shared: &Arc<Shared>, name: &ServiceName) -> Arc<RunningGroup> {
        let group = Group::new(name.clone(), shared.config.limits.clone());
        let state = Mutex::new(State { group, writers: BTreeMap::new(), registered_by: None });
        let running =
            Arc::new(RunningGroup { name: name.clone(), state, changed: Notify::new(), polled: Notify::new() });
        let (shared, groups, driven) = (Arc::clone(shared), Arc::clone(&self.groups), Arc::clone(&running));
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = shared.dead() => {}
                _ = run_group(&shared, &groups, &driven) => {}
            }
        });
        running
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.leave();
    }
}

/// A group's connection to the bus.
type Link = Option<(ConnId, Arc<Outbox>)>;

/// The task of a group: passes its outputs to the bus, and the bus's responses back, until the group is unused.
async fn run_group(shared: &Shared, groups: &Groups, running: &RunningGroup) -> Result<(), DriverGone> {
    let mut link: Link = None;
    let now = || shared.world.clock.now().monotonic;
    loop {
        tokio::task::consume_budget().await;
        let (outputs, timeout, token) = {
            let State { group, writers, registered_by: token } = &mut *lock(&running.state);
            if shared.phase() == Phase::Draining {
                group.end();
            }
            let outputs = group.poll(now());
            for (_, writer) in writers.iter().filter(|(client, _)| group.members.peek(**client).is_some()) {
                writer.notify_one();
            }
            (outputs, group.timeout(), token.clone())
        };
        running.polled.notify_waiters();
        for output in outputs {
            shared.hand_in(to_arrival(shared, &mut link, output, token.as_ref())).await?;
        }
        // A group has no timeout while it has neither a client nor a connection.
        if timeout.is_none() && remove_if_unused(groups, running) {
            return Ok(());
        }
        let receiving = async {
            match &link {
                Some((_, outbox)) => outbox.next(usize::MAX).await,
                None => pending().await,
            }
        };
        let items = tokio::select! {
            biased;
            items = receiving => items,
            () = running.changed.notified() => continue,
            () = sleep(timeout.unwrap_or_default()), if timeout.is_some() => continue,
        };
        let group = &mut lock(&running.state).group;
        // The outbox yields `None` when the connection is to end.
        if items.is_none() {
            group.closed(now());
        }
        for item in items.into_iter().flatten() {
            match item {
                Item::Frame(frame) => group.frame(now(), frame),
                Item::Answer(answer) => group.answer(now(), answer),
            }
        }
    }
}

/// Turns an output of the group into a message for the bus's driver.
fn to_arrival(shared: &Shared, link: &mut Link, output: Output, token: Option<&TokenName>) -> Arrival {
    // Credit bounds what waits in the outbox.
    let (conn, outbox) = link.get_or_insert_with(|| (shared.next_conn(), Arc::new(Outbox::new(usize::MAX))));
    let conn = *conn;
    match output {
        // Each client's rights are checked on its own socket; a group publishes nothing.
        Output::Connect => Arrival::Connected { conn, outbox: Arc::clone(outbox), speaker: Speaker::Anyone },
        Output::Frame(frame) => Arrival::Frame { conn, frame, room: None },
        Output::Admin(admin) => Arrival::Admin { conn, admin, by: token.cloned() },
        Output::Disconnect => {
            *link = None;
            Arrival::Disconnected { conn }
        }
    }
}

fn remove_if_unused(groups: &Groups, running: &RunningGroup) -> bool {
    let mut groups = lock(&groups.0);
    let state = lock(&running.state);
    let is_unused = !state.group.is_registered() && state.writers.is_empty();
    is_unused && groups.remove(&running.name).is_some()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
