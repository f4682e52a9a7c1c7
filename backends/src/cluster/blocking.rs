//! A [`Database`] as a blocking store, for tools and for the conformance suite. A bus uses a [`Member`](super::Member).

use std::{
    fmt,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use dacapo_core::{
    Position, Term,
    hooks::Entropy as _,
    store::{
        Cleaning, Commit, Completion, Found, LookUp, Page, Query, QueryPage, Read, Reader, Recovered, Store, StoreError,
    },
    system::SystemEntropy,
};
use tokio::{
    runtime::{Builder, Handle},
    sync::oneshot,
    time::{sleep, timeout},
};

use super::{Database, Extent, Loss, Row, Sight, Snapshot, Tenure};
use crate::port::Pending;

/// A call fails if it gets no answer in this time. It is long because a query without an index may scan the whole log.
const DEADLINE: Duration = Duration::from_secs(120);

/// A writer assumes that a leader is gone after this time without a heartbeat. It suffices for leases below 15 s.
const MAX_SILENCE: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(50);

/// A blocking wrapper of a [`Database`]. Its calls run on a thread of its own, so it also works inside an async runtime.
///
/// [`Store::recover`] starts a new term even if a bus leads. It names no leader in the row, so no client is redirected
/// here, and any bus may take over at once.
pub struct Blocking<D: ?Sized = dyn Database> {
    database: Arc<D>,
    thread: Arc<RuntimeThread>,
    sight: Sight,
    /// How much of the log was visible in the last answer. A replica that is behind this is not used.
    shown: Extent,
    /// The row as this store last wrote it. `None` before a recovery, and after a write whose outcome is unknown.
    row: Option<Row>,
}

impl<D: Database> Blocking<D> {
    /// Runs `opening` on the wrapper's own runtime, for a database that must be opened on the runtime that uses it.
    pub fn open(opening: impl Future<Output = Result<D, StoreError>> + Send + 'static) -> Result<Self, StoreError> {
        let thread = RuntimeThread::start()?;
        Ok(Self::with_thread(Arc::new(thread.run(opening)?), thread))
    }
}

impl<D: Database + ?Sized> Blocking<D> {
    /// Wraps an open database. Reads see the log up to its end.
    pub fn new(database: Arc<D>) -> Result<Self, StoreError> {
        Ok(Self::with_thread(database, RuntimeThread::start()?))
    }

    fn with_thread(database: Arc<D>, thread: Arc<RuntimeThread>) -> Self {
        Self { database, thread, sight: Sight::End, shown: Extent::default(), row: None }
    }

    /// Another handle, which reads with this sight.
    #[must_use]
    pub fn seeing(&self, sight: Sight) -> Self {
        Self { sight, ..Self::with_thread(Arc::clone(&self.database), Arc::clone(&self.thread)) }
    }

    /// Makes a call, and waits for its answer.
    pub fn call<T: Send + 'static>(&self, call: impl FnOnce(&D) -> Pending<T>) -> Result<T, StoreError> {
        self.call_without_deadline(|database| {
            let answer = timeout(DEADLINE, call(database));
            let timed_out = |_| StoreError::Io(format!("the database did not respond within {DEADLINE:?}"));
            Box::pin(async move { answer.await.map_err(timed_out)? })
        })
    }

    pub(crate) fn call_without_deadline<T: Send + 'static>(
        &self,
        call: impl FnOnce(&D) -> Pending<T>,
    ) -> Result<T, StoreError> {
        let _entered = self.thread.runtime.enter();
        self.thread.run(call(&self.database))
    }

    /// Reads with this handle's sight. The primary answers for a replica that fails or has fallen behind.
    pub fn ask<T: Send + 'static>(
        &mut self,
        question: impl Fn(&D, Sight) -> Pending<Snapshot<T>>,
    ) -> Result<T, StoreError> {
        let ask = |sight| self.call(|database| question(database, sight));
        let snapshot = match (self.sight, ask(self.sight)) {
            (Sight::Replica, Ok(snapshot)) if snapshot.row.shown < self.shown => ask(Sight::Shown)?,
            (Sight::Replica, Err(error @ StoreError::Io(_))) => ask(Sight::Shown).map_err(|_| error)?,
            (_, answer) => answer?,
        };
        self.shown = snapshot.row.shown;
        Ok(snapshot.answer)
    }

    /// Returns the row, and whether a bus leads. A leader that does not change the row within `silence` counts as gone.
    pub fn watch_leader(&self, silence: Duration) -> Result<(Row, bool), StoreError> {
        let database = Arc::clone(&self.database);
        self.call(|_| {
            Box::pin(async move {
                let first = database.row().await?;
                let may_have_leader = first.leader.is_some() && first.lost.is_none();
                let polls = if may_have_leader { silence.as_millis() / POLL.as_millis() } else { 0 };
                for _ in 0..polls {
                    sleep(POLL).await;
                    let row = database.row().await?;
                    if row != first {
                        let has_leader = row.leader.is_some();
                        return Ok((row, has_leader));
                    }
                }
                Ok((first, false))
            })
        })
    }

    /// Returns the row, or fails if a bus leads.
    pub(crate) fn leaderless_row(&self) -> Result<Row, StoreError> {
        match self.watch_leader(MAX_SILENCE)? {
            (Row { leader: Some(leader), .. }, true) => Err(StoreError::NotAStore(format!(
                "the log is in use: the bus at {leader} leads it; ask that bus, or stop all of them first"
            ))),
            (row, _) => Ok(row),
        }
    }

    /// As [`Store::recover`], but [`StoreError::NotAStore`] if a bus leads.
    pub fn recover_alone(&mut self) -> Result<Recovered, StoreError> {
        self.take_over(self.leaderless_row()?)
    }

    /// Makes the last commit visible to all readers.
    pub fn show(&mut self) -> Result<(), StoreError> {
        let row = self.row.clone().ok_or_else(not_recovered)?;
        // If the write comes too late, the bus that has taken over makes the commit visible.
        self.write(row.clone(), row.beaten(), None).map(drop)
    }

    fn take_over(&mut self, seen: Row) -> Result<Recovered, StoreError> {
        if let Some(loss) = Loss::of(&seen) {
            return Err(StoreError::NotAStore(format!("{loss}; see `dacapo accept-loss --help`")));
        }
        let tenure = Tenure { term: seen.tenure.term.next(), holder: SystemEntropy::new().next_u64() };
        let next = Row { tenure, leader: None, writes: 0, ..seen.clone() };
        if self.write(seen, next, None)? {
            let recovered = self.call(Database::recovered)?;
            if recovered.row.tenure == tenure {
                return Ok(recovered.answer);
            }
        }
        Err(StoreError::Io("a bus has written to the log meanwhile".to_owned()))
    }

    /// Replaces the row `seen` with `next`. Returns `false` if the row has changed meanwhile.
    fn write(&mut self, seen: Row, next: Row, commit: Option<Arc<Commit>>) -> Result<bool, StoreError> {
        let written = self.call(|database| database.write(seen, next.clone(), commit)).and_then(|it| it.is_done());
        match written {
            Ok(true) => self.row = Some(next),
            Err(StoreError::Io(_)) => self.row = None,
            // Too late, or refused: nothing was written.
            _ => {}
        }
        written
    }
}

fn not_recovered() -> StoreError {
    StoreError::Io("the log is not as this store left it; recover first".to_owned())
}

impl<D: Database + ?Sized> Reader for Blocking<D> {
    fn look_up(&mut self, look_up: &LookUp) -> Result<Found, StoreError> {
        self.ask(|database, sight| database.look_up(sight, Arc::new(look_up.clone())))
    }

    fn read(&mut self, read: &Read) -> Result<Page, StoreError> {
        self.ask(|database, sight| database.read(sight, Arc::new(read.clone())))
    }

    fn query(&mut self, query: &Query) -> Result<QueryPage, StoreError> {
        self.ask(|database, sight| database.query(sight, query.clone()))
    }

    fn completions(&mut self, positions: &[Position]) -> Result<Vec<Completion>, StoreError> {
        self.ask(|database, sight| database.completions(sight, positions.to_vec()))
    }

    fn current_term(&mut self) -> Result<Term, StoreError> {
        Ok(self.call(|database| database.look_up(self.sight, Arc::default()))?.row.tenure.term)
    }
}

impl<D: Database + ?Sized> Store for Blocking<D> {
    fn recover(&mut self) -> Result<Recovered, StoreError> {
        self.take_over(self.call(Database::row)?)
    }

    fn commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        if let Some(row) = self.row.clone().filter(|row| row.tenure.term == commit.term)
            && self.write(row.clone(), row.committed(commit), Some(Arc::new(commit.clone())))?
        {
            return Ok(());
        }
        // Nothing was written. The current term says why.
        let (mine, current) = (commit.term, self.call(Database::row)?.tenure.term);
        Err(match mine.cmp(&current) {
            std::cmp::Ordering::Less => StoreError::Fenced { mine, current },
            std::cmp::Ordering::Equal => not_recovered(),
            std::cmp::Ordering::Greater => {
                StoreError::Violation(format!("term {mine} was never handed out, the newest is {current}"))
            }
        })
    }

    fn clean(&mut self) -> Result<Cleaning, StoreError> {
        Ok(crate::personal::left_to_the_database())
    }

    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(self.seeing(Sight::End)))
    }
}

impl<D: ?Sized> fmt::Debug for Blocking<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Blocking").field("sight", &self.sight).field("row", &self.row).finish_non_exhaustive()
    }
}

/// A runtime on a thread that ends when this is dropped.
struct RuntimeThread {
    runtime: Handle,
    _alive: oneshot::Sender<()>,
}

impl RuntimeThread {
    fn start() -> Result<Arc<Self>, StoreError> {
        let failed = |error| StoreError::Io(format!("cannot start a thread for the database: {error}"));
        let runtime = Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let handle = runtime.handle().clone();
        let (alive, dropped) = oneshot::channel();
        thread::Builder::new().name("database".to_owned()).spawn(move || runtime.block_on(dropped)).map_err(failed)?;
        Ok(Arc::new(Self { runtime: handle, _alive: alive }))
    }

    fn run<T: Send + 'static>(&self, future: impl Future<Output = T> + Send + 'static) -> T {
        let (reply, answer) = mpsc::sync_channel(1);
        self.runtime.spawn(async move { drop(reply.send(future.await)) });
        answer.recv().expect("a call to the database does not panic")
    }
}
