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
use dacapo_harness::engine::{releases::Releases, waits::News};
use dacapo_properties::Violation;
use futures_util::FutureExt as _;
use tokio::{sync::Notify, time::Instant};

use super::{
    cluster::Cluster,
    links::Links,
    network::{HostId, Reachability},
    sockets::Sockets,
};
use crate::{
    cast, cluster,
    disk::restored,
    engine::{
        chance::Chance,
        faults::{Down, FaultTable},
        pending_operations::PendingOperations,
        phases::simulator,
        restore::{BackupSnapshot, Backups, TOLD_OF_FORMER_LOG},
        store::{Ending, RunStore, StoreActivity, StoreViolation, no_backup},
        times,
    },
    fault::{Harm, points},
    liveness::LogProgress,
    marks,
    plan::{Plan, StoreKind},
    recorder::Recorder,
};

/// One incarnation of a host. Whatever a process of it holds of the simulated world holds the incarnation, too.
#[derive(Debug)]
pub(crate) struct Incarnation {
    pub(crate) host: NodeName,
    pub(crate) id: HostId,
    /// From 1.
    pub(crate) number: u64,
    dead: AtomicBool,
    silent: AtomicBool,
}

impl Incarnation {
    pub(crate) fn new(host: NodeName, id: HostId, number: u64) -> Self {
        Self { host, id, number, dead: AtomicBool::new(false), silent: AtomicBool::new(false) }
    }

    /// Nothing that it does counts any more.
    pub(crate) fn is_dead(&self) -> bool {
        self.dead.load(Ordering::Relaxed)
    }

    /// Its sockets end without a word.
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
    began: Instant,
    /// The run's time, if the runtime does not tell it: where the engine does, and once the run is over. Otherwise
    /// [`u64::MAX`].
    engine_time_us: AtomicU64,
    recorder: Mutex<Option<Recorder>>,
    faults: Mutex<FaultTable>,
    store: Mutex<RunStore>,
    /// Taken before the other locks.
    cluster: Option<Mutex<Cluster>>,
    backups: Mutex<Backups>,
    progress: Mutex<LogProgress>,
    pending: Mutex<PendingOperations>,
    /// By host id.
    names: Arc<[NodeName]>,
    ids: BTreeMap<NodeName, HostId>,
    /// How many standing instances each service has.
    instances: BTreeMap<ServiceName, u64>,
    /// Wakes the engine.
    attention: Notify,
    /// When the engine looks in any case.
    armed_us: AtomicU64,
    /// A process has ended, or died at a point of the plan.
    hosts_changed: AtomicBool,
    /// The log or the pending operations have changed.
    work_changed: AtomicBool,
    /// Wakes each customer, by number.
    customers: Vec<Notify>,
    /// Wakes the administrator.
    administrator: Notify,
    /// Set when all is done and customers only look.
    pub(crate) inspecting: AtomicBool,
    /// Set when all faults have ended; handler faults look here.
    pub(crate) healed: Arc<AtomicBool>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A host that panicked fails the run anyway; its locks must not hide why.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RunState {
    /// Must be called within the run's runtime, because its time begins now.
    pub(crate) fn new(
        plan: Arc<Plan>,
        chance: Chance,
        recorder: Recorder,
        progress: LogProgress,
        names: Vec<NodeName>,
        instances: BTreeMap<ServiceName, u64>,
        network: impl FnOnce(Links) -> Box<dyn Sockets>,
    ) -> Self {
        let names: Arc<[NodeName]> = names.into();
        let (settings, drawn) = (plan.settings.clone(), chance.clone());
        let links = Links::new(&names, Box::new(move |one, other| times::link_us(&settings, &drawn, one, other)));
        Self {
            sockets: network(links),
            began: Instant::now(),
            engine_time_us: AtomicU64::new(u64::MAX),
            recorder: Mutex::new(Some(recorder)),
            faults: Mutex::new(FaultTable::of_plan(chance.clone(), &plan, crate::engine::EPOCH_US)),
            store: Mutex::new(RunStore::new(&plan)),
            cluster: plan.is_of_cluster().then(|| Mutex::new(Cluster::new(&plan, &progress))),
            backups: Mutex::default(),
            progress: Mutex::new(progress),
            pending: Mutex::new(PendingOperations::new(&plan.operations)),
            ids: names.iter().cloned().zip((0..).map(HostId)).collect(),
            names,
            instances,
            attention: Notify::new(),
            armed_us: AtomicU64::new(0),
            hosts_changed: AtomicBool::new(true),
            work_changed: AtomicBool::new(true),
            customers: (0..plan.settings.customers).map(|_| Notify::new()).collect(),
            administrator: Notify::new(),
            inspecting: AtomicBool::new(false),
            healed: Arc::new(AtomicBool::new(false)),
            plan,
            releases: Releases::default(),
            chance,
        }
    }

    /// The run's time.
    pub(crate) fn now(&self) -> Timestamp {
        match self.engine_time_us.load(Ordering::Relaxed) {
            u64::MAX => Timestamp(self.began.elapsed().as_micros() as u64),
            engine_time_us => Timestamp(engine_time_us),
        }
    }

    /// The engine says what time it is in the run. It does so from the beginning, or never.
    pub(crate) fn set_time(&self, now_us: u64) {
        self.engine_time_us.store(now_us, Ordering::Relaxed);
    }

    /// The time stands still from now on: what is dropped after the run may ask for it, without a runtime.
    pub(crate) fn end_time(&self) {
        self.set_time(self.now().0);
    }

    /// This time of the run, as the runtime of the caller counts.
    pub(crate) fn instant(&self, us: u64) -> Instant {
        match self.engine_time_us.load(Ordering::Relaxed) {
            u64::MAX => self.began + Duration::from_micros(us),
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

    /// Looks at the recorder. It is there until [`take_recorder`](Self::take_recorder).
    pub(crate) fn with_recorder<R>(&self, look: impl FnOnce(&mut Recorder) -> R) -> Option<R> {
        lock(&self.recorder).as_mut().map(look)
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

    /// Which log an instance goes by, if that is the present one.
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

    /// Looks into the pending operations.
    pub(crate) fn pending(&self) -> MutexGuard<'_, PendingOperations> {
        lock(&self.pending)
    }

    /// Changes the pending operations. Whoever waits for an operation looks again.
    pub(crate) fn write<R>(&self, change: impl FnOnce(&mut PendingOperations) -> R) -> R {
        let written = change(&mut lock(&self.pending));
        self.wake_customers();
        self.note_work();
        written
    }

    pub(super) fn wake_customers(&self) {
        for customer in &self.customers {
            customer.notify_one();
        }
    }

    /// The log was replaced by one that has come so far.
    pub(crate) fn go_back_to(&self, progress: LogProgress) {
        self.pending().learn(News::LogEnds(progress.position()));
        *self.progress() = progress;
        if self.pending().has_waits() {
            self.wake_customers();
        }
    }

    /// Returns when the pending operations have changed since the customer last waited.
    pub(crate) async fn book_changed(&self, customer: u32) {
        self.customers[customer as usize].notified().await;
    }

    /// A commit is durable.
    pub(crate) fn observe(&self, commit: &Commit) {
        self.progress().observe(commit);
        self.faults().observe(commit);
        let news = self.pending().observe(commit, self.now().0);
        if !news.is_empty() {
            self.wake_customers();
        }
        self.attend_to_deadlines();
        self.note_work();
    }

    pub(super) fn note_work(&self) {
        self.work_changed.store(true, Ordering::Relaxed);
        if self.healed.load(Ordering::Relaxed) {
            self.administrator.notify_one();
            self.attention.notify_one();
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

    /// A process has ended, or died: the engine looks after the hosts.
    pub(crate) fn note_host(&self) {
        self.hosts_changed.store(true, Ordering::Relaxed);
        self.attention.notify_one();
    }

    /// Whether a process has ended or died since the engine last asked.
    pub(crate) fn take_hosts_changed(&self) -> bool {
        self.hosts_changed.swap(false, Ordering::Relaxed)
    }

    /// Returns at this time, or when something needs the engine before.
    pub(crate) async fn attention(&self, until_us: u64) {
        self.armed_us.store(until_us, Ordering::Relaxed);
        tokio::select! {
            biased;
            () = self.attention.notified() => {}
            () = tokio::time::sleep_until(self.instant(until_us)) => {}
        }
    }

    /// The engine looks now, if a fault that lets deadlines pass may have something to do.
    pub(super) fn attend_to_deadlines(&self) {
        if self.faults().watches_deadlines() {
            self.attend();
        }
    }

    /// The engine looks now.
    pub(super) fn attend(&self) {
        self.attention.notify_one();
    }

    /// The engine looks at this time, or earlier.
    pub(crate) fn attend_by(&self, due_us: u64) {
        if due_us < self.armed_us.load(Ordering::Relaxed) {
            self.armed_us.store(due_us, Ordering::Relaxed);
            self.attention.notify_one();
        }
    }

    /// Whether something has needed the engine since it last asked or waited.
    pub(crate) fn take_attention(&self) -> bool {
        self.attention.notified().now_or_never().is_some()
    }

    /// The standing instances of a service that a customer may ask: all, or, for those who only look at the end, the
    /// ones that run.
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

    /// By host id.
    pub(crate) fn names(&self) -> &[NodeName] {
        &self.names
    }

    pub(crate) fn name(&self, host: HostId) -> &NodeName {
        &self.names[host.0]
    }

    /// Calls the store with the disk as the faults have it, and tells what the call has met.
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
        (answer, store.passed())
    }

    /// An incarnation of the bus is over.
    pub(crate) fn end_store(&self, ending: Ending) {
        let ((), passed) = self.call_store(|store| store.end(ending));
        for mark in passed.marks {
            self.mark(&cast::bus(), mark);
        }
        if let Some(accusation) = passed.broken {
            self.accuse(accusation);
        }
    }

    /// Somebody makes a backup for a fault that will put it in the store's place.
    pub(crate) fn keep_backup(&self, bus: &Incarnation, fault: u32) {
        let as_of = self.with_recorder(|recorder| recorder.step()).unwrap_or_default();
        let (made, passed) = self.call_store(RunStore::keep);
        if let Ok(store) = made {
            match store.copy.as_deref().map(restored::restore) {
                Some(Ok(restored)) => self.record(&bus.host, restored.into_record()),
                Some(Err(error)) => {
                    self.accuse(no_backup(format!("a backup that was said to be made: {error}")));
                }
                None => {}
            }
            let (progress, ended) = (self.progress().clone(), self.pending().ended());
            self.backups().keep(fault, BackupSnapshot { store, progress, ended, as_of });
        }
        self.pass(bus, passed);
    }

    /// A backup takes the store's place. No bus is at work.
    pub(crate) fn replace_log(&self, kept: BackupSnapshot) {
        let record = kept.record();
        let BackupSnapshot { store, progress, ended, .. } = kept;
        let brought_back = self.store().put_in_place(store);
        self.go_back_to(progress);
        self.record(&simulator(), record);
        for commit in brought_back.map_err(|accusation| self.accuse(accusation)).unwrap_or_default() {
            self.observe(&commit);
            self.record(&cast::bus(), What::Found { commit: Arc::new(commit) });
        }
        for (customer, operation, attempt) in self.write(|pending| pending.begin_again_from(&ended)) {
            let error = TOLD_OF_FORMER_LOG.to_owned();
            self.record(&cast::customer(customer), What::OperationUnknown { operation, attempt, error });
        }
    }

    /// Something that no property can see.
    pub(crate) fn accuse(&self, accusation: StoreViolation) {
        let StoreViolation { property, sentence, message } = accusation;
        self.with_recorder(|recorder| {
            let step = recorder.step();
            recorder.accuse(Violation { property, sentence, step, message, steps: Vec::new() });
        });
        self.attention.notify_one();
    }

    /// An incarnation of the bus hears of what a call of its store has met; whether it goes on.
    pub(crate) fn pass(&self, incarnation: &Incarnation, passed: StoreActivity) -> bool {
        for mark in passed.marks {
            self.mark(&incarnation.host, mark);
        }
        for commit in passed.proved {
            self.observe(&commit);
            self.record(&incarnation.host, What::CommitDurable { commit });
        }
        for record in passed.stored.into_iter().chain(passed.followed) {
            self.record(&incarnation.host, record);
        }
        if let Some(accusation) = passed.broken {
            self.accuse(accusation);
        }
        let point = |name| Point { name, identity: Identity::None };
        self.reach_times(incarnation, point(points::DISK_WRITE), passed.writes)
            && self.reach_times(incarnation, point(points::DISK_SYNC), passed.syncs)
            && self.reach_times(incarnation, point(points::BACKUP_WRITE), passed.backup_writes)
    }

    /// An incarnation reaches a point. Faults that begin there begin; whether the incarnation goes on.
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
            self.begin(fault);
        }
        // Whatever began changes links and hosts, and will end.
        self.attention.notify_one();
        match down {
            Some(down @ (Down::Killed | Down::Silent)) => {
                let mark = if point.name == crate::fault::points::COMMIT_DURABLE {
                    marks::COMMIT_UNHEARD
                } else {
                    marks::DIED_AT_POINT
                };
                self.mark(&incarnation.host, mark);
                incarnation.die(down == Down::Silent);
                self.note_host();
                false
            }
            Some(Down::Leaving) | None => true,
        }
    }

    /// A fault begins.
    pub(crate) fn begin(&self, fault: u32) {
        self.record(&simulator(), What::FaultBegun { fault });
        if let Some(leader) = self.leader() {
            self.faults().aim(fault, &leader);
        }
        let harm = self.faults().fault(fault).map(|fault| fault.what.clone());
        let Some(Harm::Reset { a, b }) = harm else { return };
        if let Some((a, b)) = self.id(&a).zip(self.id(&b)) {
            self.sockets.break_off(self, a, b);
        } else if let Some(mut cluster) = self.cluster() {
            cluster.reset(if a == cluster::database() { &b } else { &a });
        }
    }
}
