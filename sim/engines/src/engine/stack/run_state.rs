//! The state that all hosts of a run share, and that outlives them: time, recorder, faults, network, store, operations,
//! running processes. It also wakes tasks when something changes, so that none has to poll.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use dacapo_core::{
    NodeName, ServiceName, Timestamp,
    hooks::{Identity, Point},
    store::Commit,
    trace::What,
};
use dacapo_harness::{
    basics::cast::{self, simulator::simulator},
    plans::{
        cluster,
        fault::{Harm, points},
        plan::{Plan, StoreKind},
    },
    runs::{
        engine::{
            chance::Chance,
            faults::{Down, FaultTable},
            pending_operations::PendingOperations,
            releases::Releases,
            times,
            waits::News,
        },
        liveness::LogProgress,
        marks,
        recorder::Recorder,
    },
};
use dacapo_properties::{Scenario, Violation};
#[cfg(feature = "turmoil")]
use futures_util::FutureExt as _;
use tokio::{sync::Notify, time::Instant};

use super::{
    cluster::Cluster,
    links::Links,
    network::{HostId, Reachability},
    sockets::Sockets,
};
use crate::{
    disk::restored,
    engine::{
        restore::{BackupSnapshot, Backups, RESPONSE_OF_FORMER_LOG},
        store::{Ending, RunStore, StoreActivity, StoreViolation, backup_violation},
    },
};

/// In place of a time that the engine has set: the run's time is that of the runtime.
const FROM_RUNTIME: u64 = u64::MAX;

/// One incarnation of a host. Every handle that its process has to the simulated world holds a reference to this.
#[derive(Debug)]
pub(crate) struct Incarnation {
    pub(crate) host: NodeName,
    pub(crate) id: HostId,
    /// Counts from 1.
    pub(crate) number: u64,
    dead: AtomicBool,
    silent: AtomicBool,
}

impl Incarnation {
    pub(crate) fn new(host: NodeName, id: HostId, number: u64) -> Self {
        Self { host, id, number, dead: AtomicBool::new(false), silent: AtomicBool::new(false) }
    }

    /// Whether the process has died, so that nothing that it does counts any more.
    pub(crate) fn is_dead(&self) -> bool {
        self.dead.load(Ordering::Relaxed)
    }

    /// Whether it died in a power cut, so that its peers are not told that its sockets have ended.
    pub(crate) fn is_silent(&self) -> bool {
        self.silent.load(Ordering::Relaxed)
    }

    pub(crate) fn die(&self, silent: bool) {
        self.silent.store(silent, Ordering::Relaxed);
        self.dead.store(true, Ordering::Relaxed);
    }
}

/// Shared by everything in a run.
pub(crate) struct RunState {
    pub(crate) plan: Arc<Plan>,
    pub(crate) releases: Releases,
    pub(crate) chance: Chance,
    pub(crate) sockets: Box<dyn Sockets>,
    started_at: Instant,
    /// The run's time, when the engine sets it, and once the run is over. Otherwise `FROM_RUNTIME`.
    engine_time_us: AtomicU64,
    recorder: Mutex<Option<Recorder>>,
    faults: Mutex<FaultTable>,
    store: Mutex<RunStore>,
    /// This lock is taken before the others.
    cluster: Option<Mutex<Cluster>>,
    backups: Mutex<Backups>,
    progress: Mutex<LogProgress>,
    pending: Mutex<PendingOperations>,
    /// The names of the hosts, by their ids.
    names: Arc<[NodeName]>,
    ids: BTreeMap<NodeName, HostId>,
    /// How many regular instances each service has.
    instances: BTreeMap<ServiceName, u64>,
    /// Wakes the engine.
    engine_waker: Notify,
    /// When the engine wakes up in any case.
    engine_wakes_at_us: AtomicU64,
    /// A process has ended, or died at a point of the plan.
    hosts_changed: AtomicBool,
    /// The log or the pending operations have changed.
    work_changed: AtomicBool,
    /// Wakes each customer, by number.
    customers: Vec<Notify>,
    /// Wakes the administrator.
    administrator: Notify,
    /// Set when all work is done, and customers only make the final reads.
    pub(crate) inspecting: AtomicBool,
    /// Set when all faults have ended. Handler faults check it.
    pub(crate) healed: Arc<AtomicBool>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A host that panicked fails the run anyway; its locks must not hide why.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RunState {
    /// Must be called within the run's runtime, because its time begins now.
    pub(crate) fn new(
        scenario: &dyn Scenario,
        plan: Arc<Plan>,
        chance: Chance,
        recorder: Recorder,
        names: Vec<NodeName>,
        instances: BTreeMap<ServiceName, u64>,
        network: impl FnOnce(Links) -> Box<dyn Sockets>,
    ) -> Self {
        let releases = Releases::of(scenario, &plan);
        let progress = releases.progress(scenario);
        let names: Arc<[NodeName]> = names.into();
        let (settings, drawn) = (plan.settings.clone(), chance.clone());
        let links = Links::new(&names, Box::new(move |one, other| times::link_us(&settings, &drawn, one, other)));
        Self {
            sockets: network(links),
            started_at: Instant::now(),
            engine_time_us: AtomicU64::new(FROM_RUNTIME),
            recorder: Mutex::new(Some(recorder)),
            faults: Mutex::new(FaultTable::of_plan(chance.clone(), &plan, dacapo_harness::runs::engine::EPOCH_US)),
            store: Mutex::new(RunStore::new(scenario, &plan, &Chance::new(plan.seed, None))),
            cluster: plan.is_of_cluster().then(|| Mutex::new(Cluster::new(&plan, &progress))),
            backups: Mutex::default(),
            progress: Mutex::new(progress),
            pending: Mutex::new(PendingOperations::new(&plan.operations)),
            ids: names.iter().cloned().zip((0..).map(HostId)).collect(),
            names,
            instances,
            engine_waker: Notify::new(),
            engine_wakes_at_us: AtomicU64::new(0),
            hosts_changed: AtomicBool::new(true),
            work_changed: AtomicBool::new(true),
            customers: (0..plan.settings.customers).map(|_| Notify::new()).collect(),
            administrator: Notify::new(),
            inspecting: AtomicBool::new(false),
            healed: Arc::new(AtomicBool::new(false)),
            plan,
            releases,
            chance,
        }
    }

    /// The run's time.
    pub(crate) fn now(&self) -> Timestamp {
        match self.engine_time_us.load(Ordering::Relaxed) {
            FROM_RUNTIME => Timestamp(self.started_at.elapsed().as_micros() as u64),
            engine_time_us => Timestamp(engine_time_us),
        }
    }

    /// Sets the run's time. An engine does so from the beginning, or never.
    pub(crate) fn set_time(&self, now_us: u64) {
        self.engine_time_us.store(now_us, Ordering::Relaxed);
    }

    /// Freezes the time. What is dropped after the run may still ask for it, when there is no runtime any more.
    pub(crate) fn freeze_time(&self) {
        self.set_time(self.now().0);
    }

    /// Converts a time of the run to an instant of the caller's runtime.
    pub(crate) fn instant(&self, us: u64) -> Instant {
        match self.engine_time_us.load(Ordering::Relaxed) {
            FROM_RUNTIME => self.started_at + Duration::from_micros(us),
            engine_time_us => Instant::now() + Duration::from_micros(us.saturating_sub(engine_time_us)),
        }
    }

    pub(crate) fn record(&self, node: &NodeName, what: What) {
        let now = self.now();
        if let Some(recorder) = lock(&self.recorder).as_mut() {
            recorder.record(now, node, what);
            self.chance.set_step(recorder.step());
        }
    }

    pub(crate) fn mark(&self, node: &NodeName, name: &str) {
        self.record(node, What::Mark { name: name.to_owned() });
    }

    /// Runs a function on the recorder. Returns `None` after [`take_recorder`](Self::take_recorder).
    pub(crate) fn with_recorder<R>(&self, function: impl FnOnce(&mut Recorder) -> R) -> Option<R> {
        lock(&self.recorder).as_mut().map(function)
    }

    pub(crate) fn take_recorder(&self) -> Option<Recorder> {
        lock(&self.recorder).take()
    }

    pub(crate) fn faults(&self) -> MutexGuard<'_, FaultTable> {
        lock(&self.faults)
    }

    pub(crate) fn store(&self) -> MutexGuard<'_, RunStore> {
        lock(&self.store)
    }

    pub(super) fn cluster(&self) -> Option<MutexGuard<'_, Cluster>> {
        self.cluster.as_ref().map(lock)
    }

    /// In a cluster, the bus that took over last.
    pub(super) fn leader(&self) -> Option<NodeName> {
        self.cluster().map(|cluster| cluster.leader.clone())
    }

    pub(crate) fn backups(&self) -> MutexGuard<'_, Backups> {
        lock(&self.backups)
    }

    /// The log that an instance follows. `None` if a restore has replaced that log.
    pub(crate) fn log_of(&self, node: &NodeName) -> Option<usize> {
        // After a lossy failover no answer is judged, and an instance may never need another welcome.
        if self.cluster.is_some() {
            return Some(0);
        }
        self.with_recorder(|recorder| recorder.log_of(node)).flatten()
    }

    pub(crate) fn progress(&self) -> MutexGuard<'_, LogProgress> {
        lock(&self.progress)
    }

    pub(crate) fn pending(&self) -> MutexGuard<'_, PendingOperations> {
        lock(&self.pending)
    }

    /// Changes the pending operations, and wakes the tasks that wait for one.
    pub(crate) fn update_pending<R>(&self, change: impl FnOnce(&mut PendingOperations) -> R) -> R {
        let result = change(&mut lock(&self.pending));
        self.wake_customers();
        self.notify_work();
        result
    }

    pub(super) fn wake_customers(&self) {
        for customer in &self.customers {
            customer.notify_one();
        }
    }

    /// Rewinds the run's records to the progress of a restored log.
    pub(crate) fn rewind_to(&self, progress: LogProgress) {
        self.pending().learn(News::LogEnds(progress.position()));
        *self.progress() = progress;
        if self.pending().has_waits() {
            self.wake_customers();
        }
    }

    /// Returns when the pending operations have changed since the customer last waited.
    pub(crate) async fn pending_changed(&self, customer: u32) {
        self.customers[customer as usize].notified().await;
    }

    /// Updates the run's records for a commit that is durable.
    pub(crate) fn observe(&self, commit: &Commit) {
        self.progress().observe(commit);
        self.faults().observe(commit);
        let news = self.pending().observe(commit, self.now().0);
        if !news.is_empty() {
            self.wake_customers();
        }
        self.wake_for_deadlines();
        self.notify_work();
    }

    pub(super) fn notify_work(&self) {
        self.work_changed.store(true, Ordering::Relaxed);
        if self.healed.load(Ordering::Relaxed) {
            self.administrator.notify_one();
            self.engine_waker.notify_one();
        }
    }

    /// Returns when the log or the pending operations have changed, once all is healed.
    pub(crate) async fn work_changed(&self) {
        self.administrator.notified().await;
    }

    /// Whether the log or the pending operations have changed since the engine last asked.
    pub(crate) fn take_work_changed(&self) -> bool {
        self.work_changed.swap(false, Ordering::Relaxed)
    }

    /// Tells the engine that a process has ended or died, so that it updates the hosts.
    pub(crate) fn notify_host_changed(&self) {
        self.hosts_changed.store(true, Ordering::Relaxed);
        self.engine_waker.notify_one();
    }

    /// Whether a process has ended or died since the engine last asked.
    pub(crate) fn take_hosts_changed(&self) -> bool {
        self.hosts_changed.swap(false, Ordering::Relaxed)
    }

    /// Lets the engine sleep until this time, or until something wakes it.
    pub(crate) async fn sleep_or_wake(&self, until_us: u64) {
        self.engine_wakes_at_us.store(until_us, Ordering::Relaxed);
        tokio::select! {
            biased;
            () = self.engine_waker.notified() => {}
            () = tokio::time::sleep_until(self.instant(until_us)) => {}
        }
    }

    /// Wakes the engine if a fault that lets deadlines pass may have something to do.
    pub(super) fn wake_for_deadlines(&self) {
        if self.faults().watches_deadlines() {
            self.wake_engine();
        }
    }

    pub(super) fn wake_engine(&self) {
        self.engine_waker.notify_one();
    }

    /// Makes sure that the engine wakes up by this time.
    pub(crate) fn wake_engine_by(&self, due_us: u64) {
        if due_us < self.engine_wakes_at_us.load(Ordering::Relaxed) {
            self.engine_wakes_at_us.store(due_us, Ordering::Relaxed);
            self.engine_waker.notify_one();
        }
    }

    /// Whether something has woken the engine since it last asked or slept.
    #[cfg(feature = "turmoil")]
    pub(crate) fn take_engine_wake_up(&self) -> bool {
        self.engine_waker.notified().now_or_never().is_some()
    }

    /// The regular instances of a service that a customer may send to: all of them, or for the final reads only those that run.
    pub(crate) fn instances_of(&self, service: &ServiceName) -> Vec<NodeName> {
        let count = self.instances.get(service).copied().unwrap_or(1);
        let mut hosts: Vec<NodeName> = (0..count).map(|n| cast::instance(service, n as usize)).collect();
        if self.inspecting.load(Ordering::Relaxed) {
            hosts.retain(|host| self.id(host).is_some_and(|id| self.sockets.reachable(id) == Reachability::Runs));
        }
        hosts
    }

    pub(crate) fn id(&self, host: &NodeName) -> Option<HostId> {
        self.ids.get(host).copied()
    }

    /// The names of the hosts, by their ids.
    #[cfg(feature = "turmoil")]
    pub(crate) fn names(&self) -> &[NodeName] {
        &self.names
    }

    pub(crate) fn name(&self, host: HostId) -> &NodeName {
        &self.names[host.0]
    }

    /// Calls the store under the disk's current faults. Returns the result, and what has happened on the disk.
    pub(crate) fn call_store<T>(&self, call: impl FnOnce(&mut RunStore) -> T) -> (T, StoreActivity) {
        let has_disk = self.plan.settings.store == StoreKind::Disk;
        let disk = has_disk.then(|| self.faults().disk(&cast::bus()));
        let follower_crashes = if has_disk { self.faults().follower() } else { None };
        let now_us = self.now().0;
        let mut store = self.store();
        if let Some(disk) = disk {
            store.prepare(&disk, now_us);
            store.follower_crashes = follower_crashes;
        }
        let answer = call(&mut store);
        (answer, store.take_activity())
    }

    /// Tells the store that an incarnation of the bus has ended.
    pub(crate) fn end_store(&self, ending: Ending) {
        let ((), activity) = self.call_store(|store| store.end(ending));
        for mark in activity.marks {
            self.mark(&cast::bus(), mark);
        }
        if let Some(violation) = activity.violation {
            self.accuse(violation);
        }
    }

    /// Makes the backup that this fault will restore later.
    pub(crate) fn make_snapshot(&self, bus: &Incarnation, fault: u32) {
        let as_of = self.with_recorder(|recorder| recorder.step()).unwrap_or_default();
        let (made, activity) = self.call_store(RunStore::snapshot);
        if let Ok(store) = made {
            match store.copy.as_deref().map(restored::restore) {
                Some(Ok(restored)) => self.record(&bus.host, restored.into_record()),
                Some(Err(error)) => {
                    self.accuse(backup_violation(format!("a backup that was said to be made: {error}")));
                }
                None => {}
            }
            let (progress, ended) = (self.progress().clone(), self.pending().ended());
            self.backups().insert(fault, BackupSnapshot { store, progress, ended, as_of });
        }
        self.record_store_activity(bus, activity);
    }

    /// Restores a backup, and rewinds the run's records to it. No bus may be running.
    pub(crate) fn replace_log(&self, backup: BackupSnapshot) {
        let record = backup.record();
        let BackupSnapshot { store, progress, ended, .. } = backup;
        let brought_back = self.store().restore(store);
        self.rewind_to(progress);
        self.record(&simulator(), record);
        for commit in brought_back.map_err(|violation| self.accuse(violation)).unwrap_or_default() {
            self.observe(&commit);
            self.record(&cast::bus(), What::Found { commit: Arc::new(commit) });
        }
        for (customer, operation, attempt) in self.update_pending(|pending| pending.begin_again_from(&ended)) {
            let error = RESPONSE_OF_FORMER_LOG.to_owned();
            self.record(&cast::customer(customer), What::OperationUnknown { operation, attempt, error });
        }
    }

    /// Reports a violation that no property can see in the trace.
    pub(crate) fn accuse(&self, violation: StoreViolation) {
        let StoreViolation { property, sentence, message } = violation;
        self.with_recorder(|recorder| {
            let step = recorder.step();
            recorder.accuse(Violation { property, sentence, step, message, steps: Vec::new() });
        });
        self.engine_waker.notify_one();
    }

    /// Records what has happened in a call of the store, and reaches its fault points. Returns whether the bus has survived.
    pub(crate) fn record_store_activity(&self, incarnation: &Incarnation, activity: StoreActivity) -> bool {
        for mark in activity.marks {
            self.mark(&incarnation.host, mark);
        }
        for commit in activity.proved {
            self.observe(&commit);
            self.record(&incarnation.host, What::CommitDurable { commit });
        }
        for record in activity.stored.into_iter().chain(activity.followed) {
            self.record(&incarnation.host, record);
        }
        if let Some(violation) = activity.violation {
            self.accuse(violation);
        }
        let point = |name| Point { name, identity: Identity::None };
        self.reach_times(incarnation, point(points::DISK_WRITE), activity.writes)
            && self.reach_times(incarnation, point(points::DISK_SYNC), activity.syncs)
            && self.reach_times(incarnation, point(points::BACKUP_WRITE), activity.backup_writes)
    }

    /// Records that an incarnation has reached a fault point, and begins the faults that wait for it. Returns whether it survives.
    pub(crate) fn reach(&self, incarnation: &Incarnation, point: Point) -> bool {
        self.reach_times(incarnation, point, 1)
    }

    fn reach_times(&self, incarnation: &Incarnation, point: Point, times: u64) -> bool {
        if incarnation.is_dead() {
            return false;
        }
        let now_us = self.now().0;
        let (begun, down) = {
            let mut faults = self.faults();
            let mut begun = faults.reach_times(&incarnation.host, point, times, now_us);
            // In a cluster, a fault that waits for a point of "the bus" is aimed at the member that reaches that point.
            if self.cluster.is_some() && faults.waits_for_points() && cluster::buses().contains(&incarnation.host) {
                for fault in faults.reach_times(&cast::bus(), point, times, now_us) {
                    faults.aim(fault, &incarnation.host);
                    begun.push(fault);
                }
            }
            let down = if begun.is_empty() { None } else { faults.down(&incarnation.host, now_us) };
            (begun, down)
        };
        if begun.is_empty() {
            return true;
        }
        for fault in begun {
            self.begin_fault(fault);
        }
        // The engine must apply the new faults to links and hosts, and schedule their ends.
        self.engine_waker.notify_one();
        match down {
            Some(down @ (Down::Killed | Down::Silent)) => {
                let mark = if point.name == dacapo_harness::plans::fault::points::COMMIT_DURABLE {
                    marks::COMMIT_UNHEARD
                } else {
                    marks::DIED_AT_POINT
                };
                self.mark(&incarnation.host, mark);
                incarnation.die(down == Down::Silent);
                self.notify_host_changed();
                false
            }
            Some(Down::Leaving) | None => true,
        }
    }

    /// Records that a fault begins, and applies its one-off effect. In a cluster, a fault on the bus hits the leader.
    pub(crate) fn begin_fault(&self, fault: u32) {
        self.record(&simulator(), What::FaultBegun { fault });
        if let Some(leader) = self.leader() {
            self.faults().aim(fault, &leader);
        }
        let harm = self.faults().fault(fault).map(|fault| fault.what.clone());
        let Some(Harm::Reset { a, b }) = harm else { return };
        // The database is no host, so a reset between it and a bus goes to the cluster.
        if let Some((a, b)) = self.id(&a).zip(self.id(&b)) {
            self.sockets.break_off(self, a, b);
        } else if let Some(mut cluster) = self.cluster() {
            cluster.reset(if a == cluster::database() { &b } else { &a });
        }
    }
}
