//! One process of a cluster: what it knows about the log, and its writer task, which makes all of its writes.
//!
//! The database has one [`Row`], which every write replaces. It names the leader's *tenure* (its period as the leader), and
//! how much of the log is *shown* (safe to read). Its *generation* counts the losses of commits that operators have accepted.

use std::{
    fmt,
    future::ready,
    sync::{Arc, Mutex, PoisonError, atomic::AtomicBool},
    time::Duration,
};

use dacapo_core::{
    Key, Position, Term,
    hooks::World,
    personal::AffectedKeys,
    planted::Planted,
    store::{BackedUp, Commit, Completion, Found, LookUp, Page, Query, QueryPage, Read, Recovered, StoreError},
    time::Timestamp,
};
use dacapo_http::FairWatch;
use tokio::{
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};

use super::{Acknowledged, Database, Extent, Replication, Row, Tenure, Written, clocks::DatabaseClock};
use crate::{
    clock::wait_while_paused,
    port::{Pending, StorePort},
};

/// The default of `heartbeat_deadline` in a cluster: the time after which instances give up on a paused leader.
pub const HEARTBEAT_DEADLINE: Duration = Duration::from_millis(1_500);

/// How often a member queries the replication status, and checks for [maintenance](super::maintenance).
const REPLICATION_INTERVAL: Duration = Duration::from_secs(5);

/// How a member behaves.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Config {
    /// Where clients reach this bus, such as `https://bus-1:7171`.
    pub address: String,
    /// A standby takes over when the row has not changed for this long.
    pub lease: Duration,
    /// How often a standby reads the row; also how long a commit that no other follows stays hidden from standbys.
    pub poll: Duration,
    /// How often an idle leader writes a heartbeat.
    pub beat: Duration,
    /// A write or a look-up fails if it gets no answer in this time.
    pub call_deadline: Duration,
    /// The deadline of pages and queries, which may have to scan many rows.
    pub read_deadline: Duration,
    /// Whether to lead on a database that can lose acknowledged commits.
    pub allow_asynchronous: bool,
    /// Whether timers fire by this bus's clock although the database's is far behind it.
    pub ignore_database_clock: bool,
    /// A planted bug, for the harness's own test.
    pub planted: Planted,
}

impl Config {
    /// The defaults, for a bus that clients reach at this address.
    pub fn new(address: impl Into<String>) -> Self {
        Self::with_lease(address, Duration::from_secs(1))
    }

    /// The defaults with another lease, and the times that follow from it.
    pub fn with_lease(address: impl Into<String>, lease: Duration) -> Self {
        Self {
            address: address.into(),
            lease,
            poll: (lease / 20).min(Duration::from_millis(50)),
            beat: lease / 5,
            call_deadline: lease * 3 / 2,
            read_deadline: lease * 10,
            allow_asynchronous: false,
            ignore_database_clock: false,
            planted: Planted::NONE,
        }
    }
}

/// What a member is doing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Role {
    /// It has not read the row yet.
    Starting,
    Standby,
    Leader(Tenure),
    /// Its tenure has ended for this reason, and its bus may not know yet.
    Deposed(StoreError),
    /// The database has lost commits. The message says which.
    Halted(String),
}

/// What a member knows of the log.
#[derive(Debug, Clone, Default)]
pub(crate) struct Knowledge {
    /// The latest row that was written and acknowledged, or read and found to hold all that is `known`.
    pub(crate) row: Row,
    /// When that row was first seen.
    pub(super) since: Option<Timestamp>,
    /// How many different rows were seen.
    pub(super) rows: u64,
    /// The furthest write that this member knows to have been acknowledged.
    pub(super) known: Option<Acknowledged>,
    /// Why this member could not take over now.
    pub(crate) problem: Option<String>,
}

impl Knowledge {
    /// How much of the log this member may have shown. No later answer may show less.
    pub(crate) fn shown(&self) -> Extent {
        self.watched().max(self.row.shown)
    }

    /// The extent up to which this member would notice a loss.
    pub(super) fn watched(&self) -> Extent {
        self.known.map_or_default(|known| known.extent)
    }

    /// Whether this member could notice the loss of what `row` shows. A takeover's row does not say whose commits those are.
    pub(super) fn can_watch(&self, row: &Row) -> bool {
        row.known_to_reader().is_some() || row.shown <= self.watched()
    }

    /// Records a new row that continues all that is known.
    pub(super) fn record(&mut self, row: Row, acknowledged: Option<Acknowledged>, now: Timestamp) {
        // What was known before an accepted loss does not apply any more.
        self.known = self.known.filter(|known| known.generation == row.generation);
        self.learn(acknowledged);
        self.row = row;
        self.since = Some(now);
        self.rows += 1;
    }

    /// Keeps the further of `known` and `acknowledged`.
    pub(super) fn learn(&mut self, acknowledged: Option<Acknowledged>) {
        let rank = |known: &Acknowledged| (known.generation, known.tenure.term, known.extent);
        self.known = self.known.into_iter().chain(acknowledged).max_by_key(rank);
    }
}

pub(super) type Reply<T> = oneshot::Sender<Result<T, StoreError>>;

/// A command from the server to the writer task. The server waits for each reply, so commands never pile up.
pub(super) enum Command {
    Lead(Reply<Recovered>),
    Commit(Arc<Commit>, Reply<()>),
    GiveUp(Reply<()>),
}

/// The store port of a bus in a cluster. It works only while [`serve`](crate::server::serve) runs with it.
pub struct Member {
    pub(crate) node: Arc<Node>,
    sender: mpsc::UnboundedSender<Command>,
    receiver: Mutex<Option<mpsc::UnboundedReceiver<Command>>>,
}

/// The state that the writer task shares with readers.
pub(crate) struct Node {
    pub(super) database: Arc<dyn Database>,
    pub(super) world: World,
    pub(crate) config: Config,
    pub(crate) role: FairWatch<Role>,
    pub(crate) knowledge: FairWatch<Knowledge>,
    /// How often this member has found that the log does not continue what it knew.
    pub(crate) losses: FairWatch<u64>,
    /// `None` while the database does not answer that query.
    pub(crate) replication: FairWatch<Option<Replication>>,
    pub(super) database_clock: FairWatch<DatabaseClock>,
    /// Whether an operator has confirmed a log that may have been restored.
    pub(super) is_log_confirmed: AtomicBool,
}

impl Member {
    /// A member that knows nothing yet.
    pub fn new(database: Arc<dyn Database>, world: World, config: Config) -> Self {
        let node = Node {
            database,
            world,
            config,
            role: FairWatch::new(Role::Starting),
            knowledge: FairWatch::new(Knowledge::default()),
            losses: FairWatch::new(0),
            replication: FairWatch::new(None),
            database_clock: FairWatch::new(DatabaseClock::Unread),
            is_log_confirmed: AtomicBool::new(false),
        };
        let (sender, receiver) = mpsc::unbounded_channel();
        Self { node: Arc::new(node), sender, receiver: Mutex::new(Some(receiver)) }
    }

    /// Returns the writer task. Dropping it is like killing the process.
    pub(crate) fn writer_task(&self) -> impl Future<Output = ()> + use<> {
        let commands = self.receiver.lock().unwrap_or_else(PoisonError::into_inner).take();
        let (node, commands) = (Arc::clone(&self.node), commands.expect("a member has one server"));
        async move {
            tokio::select! {
                biased;
                () = node.run_commands(commands) => {}
                () = node.watch_replication() => {}
                () = node.watch_clock() => {}
            }
        }
    }

    /// Releases the lead, so that a standby takes over at once. If that fails, the lease runs out instead.
    pub(crate) async fn give_up(&self) {
        if matches!(self.node.role.get(), Role::Leader(_)) {
            self.node.check_for_maintenance().await;
        }
        let _ = timeout(self.node.config.call_deadline, self.command(Command::GiveUp)).await;
    }

    fn command<T: Send + 'static>(&self, order: impl FnOnce(Reply<T>) -> Command) -> Pending<T> {
        let (reply, answer) = oneshot::channel();
        // If the task is gone, the reply's sender is dropped with the command.
        let _ = self.sender.send(order(reply));
        Box::pin(async move { answer.await.expect("the task that writes outlives the bus") })
    }
}

impl Node {
    async fn run_commands(&self, mut commands: mpsc::UnboundedReceiver<Command>) {
        // All tenures of this process share one id. So if an unanswered write of its own took effect, it need not await the lease.
        let holder = self.world.entropy.next_u64();
        while let Some(command) = commands.recv().await {
            match command {
                Command::Lead(reply) => match self.stand_by(holder, || !reply.is_closed()).await {
                    Ok(Some((row, recovered))) => {
                        self.role.set(Role::Leader(row.tenure));
                        // A server that no longer waits for the reply is shutting down, and sends `GiveUp` next.
                        let _ = reply.send(Ok(recovered));
                        self.lead(row, &mut commands).await;
                    }
                    // The server has stopped waiting for the lead.
                    Ok(None) => {}
                    Err(error) => drop(reply.send(Err(error))),
                },
                // `lead` takes the commands of a tenure, so these two have come outside of one.
                Command::Commit(_, reply) => drop(reply.send(Err(self.deposed().await))),
                Command::GiveUp(reply) => drop(reply.send(Ok(()))),
            }
        }
    }

    async fn watch_replication(&self) {
        let mut reported = None;
        loop {
            let replication = self.call(Database::replication).await.ok();
            let missing = "a synchronous replica is missing: commits wait until it is back";
            let concern_of = |it: &Replication| it.risk().or_else(|| (it.missing() > 0).then(|| missing.to_owned()));
            let concern = replication.as_ref().and_then(concern_of);
            if concern != reported
                && let Some(concern) = &concern
            {
                tracing::warn!("{concern}");
            }
            reported = concern;
            self.replication.set(replication);
            self.check_for_maintenance().await;
            sleep(REPLICATION_INTERVAL).await;
        }
    }

    /// Returns once this member does not lead, with the reason.
    pub(crate) async fn deposed(&self) -> StoreError {
        match self.role.wait_until(|role| !matches!(role, Role::Leader(_))).await {
            Role::Deposed(error) => error,
            _ => not_leading(),
        }
    }

    pub(super) fn now(&self) -> Timestamp {
        self.world.clock.now().monotonic
    }

    pub(super) async fn call<T>(&self, call: impl FnOnce(&dyn Database) -> Pending<T>) -> Result<T, StoreError> {
        self.call_within(self.config.call_deadline, call).await
    }

    pub(super) async fn call_within<T>(
        &self,
        deadline: Duration,
        call: impl FnOnce(&dyn Database) -> Pending<T>,
    ) -> Result<T, StoreError> {
        wait_while_paused(&self.world).await;
        let answer = timeout(deadline, call(&*self.database)).await;
        wait_while_paused(&self.world).await;
        answer.unwrap_or_else(|_| Err(late(deadline)))
    }

    /// Replaces the row if it is still `seen`, and returns whether it did.
    pub(super) async fn write(&self, seen: &Row, next: &Row, commit: Option<Arc<Commit>>) -> Result<bool, StoreError> {
        let written = match self.commit_with_planted_bug(seen, next, commit.as_ref()).await {
            Some(written) => written,
            None => self.call(|database| database.write(seen.clone(), next.clone(), commit)).await,
        };
        self.record_write(next, &written?)
    }

    /// Records the outcome of a write, and returns whether the row was replaced.
    pub(super) fn record_write(&self, next: &Row, written: &Written) -> Result<bool, StoreError> {
        let is_written = written.is_done()?;
        if is_written {
            self.knowledge.update(|knowledge| knowledge.record(next.clone(), Some(next.known_to_writer()), self.now()));
        }
        Ok(is_written)
    }
}

impl Written {
    /// Whether the row was replaced. A warning leaves that unknown.
    pub(super) fn is_done(&self) -> Result<bool, StoreError> {
        match self {
            Self::Acknowledged => Ok(true),
            Self::TooLate => Ok(false),
            Self::Warned(warning) => Err(StoreError::Io(format!("a write may not be replicated: {warning}"))),
        }
    }
}

/// The error for a call that exceeded its deadline.
pub(super) fn late(deadline: Duration) -> StoreError {
    StoreError::Io(format!("the database did not respond within {deadline:?}"))
}

pub(super) fn is_locked(error: &StoreError) -> bool {
    matches!(error, StoreError::Io(reason) if reason.starts_with(super::LOCKED))
}

pub(super) fn not_leading() -> StoreError {
    StoreError::Io("this bus does not lead any more".to_owned())
}

impl StorePort for Member {
    /// Waits as a standby until this member leads.
    fn recover(&self) -> Pending<Recovered> {
        drop(self.command(Command::GiveUp));
        self.command(Command::Lead)
    }

    fn clean(&self) -> Pending<dacapo_core::store::Cleaning> {
        Box::pin(std::future::ready(Ok(crate::personal::left_to_the_database())))
    }

    fn commit(&self, commit: Arc<Commit>) -> Pending<()> {
        self.command(|reply| Command::Commit(commit, reply))
    }

    fn look_up(&self, look_up: Arc<LookUp>) -> Pending<Found> {
        self.node.ask(self.node.config.call_deadline, move |database, sight| database.look_up(sight, look_up.clone()))
    }

    fn read(&self, read: Arc<Read>) -> Pending<Page> {
        self.node.ask(self.node.config.read_deadline, move |database, sight| database.read(sight, read.clone()))
    }

    fn query(&self, query: Query) -> Pending<QueryPage> {
        self.node.ask(self.node.config.read_deadline, move |database, sight| database.query(sight, query.clone()))
    }

    fn completions(&self, of: Vec<Position>) -> Pending<Vec<Completion>> {
        self.node.ask(self.node.config.read_deadline, move |database, sight| database.completions(sight, of.clone()))
    }

    fn keys_about(&self, persons: Vec<Key>) -> Pending<Option<AffectedKeys>> {
        let node = Arc::clone(&self.node);
        Box::pin(async move { node.call_within(node.config.read_deadline, |it| it.keys_about(persons)).await })
    }

    /// Does not query the database, because a heartbeat detects a takeover sooner.
    fn current_term(&self) -> Pending<Term> {
        Box::pin(ready(Ok(self.node.knowledge.get().row.tenure.term)))
    }

    fn back_up(&self, _: Option<u64>) -> Pending<BackedUp> {
        let message = "this log is in a database; back it up with the database's own tools, or with `dacapo copy`";
        Box::pin(ready(Err(StoreError::NotAStore(message.to_owned()))))
    }

    fn member(&self) -> Option<&Member> {
        Some(self)
    }
}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member").field("role", &self.node.role.get()).finish_non_exhaustive()
    }
}
