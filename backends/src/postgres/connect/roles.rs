//! Tracks which of several hosts is the primary, and which replica keeps up with it.
//!
//! Each host has a task that polls it. So no call waits for a host that is dead or paused, and a promotion is noticed
//! while the old primary still answers. A wrong choice only costs time, because the log's row fences stale writes.

use std::time::Duration;

use dacapo_core::store::StoreError;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    Address,
    connection::{Connection, Request},
};
use crate::{cluster::Sight, postgres::line::column};

/// How often a host is asked.
const INTERVAL: Duration = Duration::from_millis(200);
/// How often a host is asked while a promotion is awaited.
const INTERVAL_WITHOUT_PRIMARY: Duration = Duration::from_millis(50);
/// How often a host is asked after it has refused the login.
const INTERVAL_AFTER_REFUSAL: Duration = Duration::from_secs(2);
/// A host that takes longer is not waited for, if another one will do.
const SLOW: Duration = Duration::from_millis(400);
/// A poll that takes longer fails, and its connection is reopened.
const DEADLINE: Duration = Duration::from_secs(5);

pub(super) struct Roles {
    view: watch::Sender<View>,
    _tasks: JoinSet<()>,
}

struct View {
    hosts: Vec<HostStatus>,
    primary: Option<usize>,
}

#[derive(Clone, Default)]
struct HostStatus {
    /// The latest answer.
    answer: Option<Result<Role, StoreError>>,
    /// The progress in the previous answer. A replica that has reached the primary's previous progress keeps up.
    previous: Option<Vec<i64>>,
    is_slow: bool,
}

#[derive(Clone)]
struct Role {
    /// Eight hexadecimal digits, which each promotion raises; none on a replica.
    timeline: Option<String>,
    /// The generation, term and writes of the log's row. Empty if there is no log.
    progress: Vec<i64>,
    /// When the server started. It is equal for two hosts that lead to one server, as two poolers do.
    started: String,
}

impl Roles {
    pub(super) fn watch(address: &Address) -> Self {
        let view = watch::Sender::new(View { hosts: vec![HostStatus::default(); address.hosts.len()], primary: None });
        let tasks = (0..address.hosts.len()).map(|host| poll_host(address.clone(), host, view.clone())).collect();
        Self { view, _tasks: tasks }
    }

    /// Picks the host for this sight. It waits only until the hosts have answered their first poll.
    pub(super) async fn choose(&self, sight: Sight) -> Result<usize, StoreError> {
        let is_known = |view: &View| {
            view.hosts.iter().all(|host| host.answer.is_some() || (host.is_slow && view.choice(sight).is_some()))
        };
        let mut changes = self.view.subscribe();
        let view = changes.wait_for(is_known).await.expect("the sender is here");
        view.choice(sight).ok_or_else(|| view.no_primary_error())
    }

    /// Returns when a call to this host is not worth waiting for any more.
    pub(super) async fn replaced(&self, host: usize, sight: Sight) {
        let is_replaced = |view: &View| {
            let is_usable = sight == Sight::Replica && view.fast_role(host).is_some();
            !is_usable && view.choice(sight).is_some_and(|other| other != host)
        };
        let _ = self.view.subscribe().wait_for(is_replaced).await;
    }
}

impl View {
    fn role(&self, host: usize) -> Option<&Role> {
        self.hosts[host].answer.as_ref()?.as_ref().ok()
    }

    /// The host's role, unless the host is slow.
    fn fast_role(&self, host: usize) -> Option<&Role> {
        self.role(host).filter(|_| !self.hosts[host].is_slow)
    }

    /// For `Sight::Replica`, the furthest replica that is fast and keeps up, if there is one. Otherwise the primary.
    fn choice(&self, sight: Sight) -> Option<usize> {
        if sight != Sight::Replica {
            return self.primary;
        }
        let least = self.primary.and_then(|host| self.hosts[host].previous.as_ref());
        let keeps_up = |role: &Role| least.is_none_or(|least| !role.progress.is_empty() && role.progress >= *least);
        let replicas = (0..self.hosts.len()).filter_map(|host| {
            let replica = self.fast_role(host).filter(|role| role.timeline.is_none() && keeps_up(role))?;
            Some((&replica.progress, host))
        });
        replicas.max().map(|(_, host)| host).or(self.primary)
    }

    fn record(&mut self, host: usize, answer: Result<Role, StoreError>) {
        let previous = self.role(host).or(answer.as_ref().ok()).map(|role| role.progress.clone());
        self.hosts[host] = HostStatus { answer: Some(answer), previous, is_slow: false };
        // The current primary comes first, so it stays unless another one is better.
        let hosts = self.primary.into_iter().chain(0..self.hosts.len());
        let primaries = hosts.filter_map(|host| Some((host, self.role(host).filter(|role| role.timeline.is_some())?)));
        let best = primaries.reduce(|best, other| {
            let ((best_host, best_role), (other_host, other_role)) = (best, other);
            let is_same_server = other_role.started == best_role.started;
            let is_better = if is_same_server {
                self.hosts[best_host].is_slow && !self.hosts[other_host].is_slow
            } else {
                (&other_role.timeline, &other_role.progress) > (&best_role.timeline, &best_role.progress)
            };
            if is_better { other } else { best }
        });
        self.primary = best.map(|(host, _)| host);
    }

    fn no_primary_error(&self) -> StoreError {
        let mut reasons = Vec::new();
        for (answer, number) in self.hosts.iter().flat_map(|host| &host.answer).zip(1..) {
            match answer {
                Ok(_) => reasons.push(format!("host {number} is a replica")),
                Err(StoreError::Io(why)) => reasons.push(why.clone()),
                Err(error) => return error.clone(),
            }
        }
        StoreError::Io(format!("no host is the primary ({})", reasons.join("; ")))
    }
}

async fn poll_host(address: Address, host: usize, view: watch::Sender<View>) {
    let mut connection = None;
    loop {
        let mut asking = Box::pin(ask(&address, host, &mut connection));
        let answer = if let Ok(answer) = timeout(SLOW, &mut asking).await {
            answer
        } else {
            view.send_modify(|view| view.hosts[host].is_slow = true);
            asking.await
        };
        let has_primary = |view: &View| view.primary.is_some_and(|primary| view.fast_role(primary).is_some());
        let pause = match &answer {
            Err(StoreError::NotAStore(_)) => INTERVAL_AFTER_REFUSAL,
            Ok(_) if !has_primary(&view.borrow()) => INTERVAL_WITHOUT_PRIMARY,
            _ => INTERVAL,
        };
        view.send_modify(|view| view.record(host, answer));
        sleep(pause).await;
    }
}

async fn ask(address: &Address, host: usize, cached: &mut Option<Connection>) -> Result<Role, StoreError> {
    let host = &address.hosts[host];
    let mut connection = match cached.take().and_then(|mut cached| cached.is_open().then_some(cached)) {
        Some(connection) => connection,
        None => Connection::open(address, host).await?,
    };
    let role = timeout(DEADLINE, role(&mut connection, &address.schema())).await;
    let role = role.map_err(|_| StoreError::Io(format!("{host} did not respond within {DEADLINE:?}")))??;
    *cached = Some(connection);
    Ok(role)
}

async fn role(connection: &mut Connection, schema: &str) -> Result<Role, StoreError> {
    let sql = format!(
        "SELECT CASE WHEN NOT pg_is_in_recovery() THEN left(pg_walfile_name(pg_current_wal_lsn()), 8) END,
            pg_postmaster_start_time()::text, to_regclass('{schema}.lead') IS NOT NULL"
    );
    let rows = connection.send(Request::Statement(&sql, &[])).await?.rows;
    let mut role = Role { timeline: column(rows.first(), 0)?, started: column(rows.first(), 1)?, progress: Vec::new() };
    if column(rows.first(), 2)? {
        let sql = format!("SELECT ARRAY[generation, term, writes] FROM {schema}.lead WHERE one = 1");
        role.progress = column(connection.send(Request::Statement(&sql, &[])).await?.rows.first(), 0)?;
    }
    Ok(role)
}
