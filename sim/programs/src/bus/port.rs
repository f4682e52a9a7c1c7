//! Wraps the store of the bus, so that the supervisor learns of each commit before the store does, and again when it is
//! durable. So the trace has exactly the commits that are in the log, whenever the process is killed.

use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use dacapo_backends::{
    port::{Pending, StorePort},
    recording::{is_in, proof_of},
    threaded::ThreadedStore,
};
use dacapo_core::{
    Position, Term,
    store::{
        Cleaning, Commit, Completion, Found, LaneChange, LaneRecord, LookUp, Page, Query, QueryPage, Read, Recovered,
        StoreError,
    },
    trace::What,
};
use tokio::sync::{mpsc, watch};

use super::{record, report};
use crate::host_message::OfBus;

/// A store that reports its commits to the supervisor.
pub(super) struct WitnessedStore(Arc<Witness>);

struct Witness {
    store: ThreadedStore,
    /// The last commit, if its outcome is unknown.
    doubtful: Mutex<Option<Arc<Commit>>>,
    /// The number of commits handed to the store. `reported` counts those whose outcome has been reported.
    begun: AtomicU64,
    reported: watch::Sender<u64>,
    parked_lanes: mpsc::UnboundedSender<LaneRecord>,
}

impl WitnessedStore {
    /// Each lane that is parked is sent to `parked_lanes`.
    pub(super) fn new(
        store: ThreadedStore,
        doubtful: Option<Arc<Commit>>,
        parked_lanes: mpsc::UnboundedSender<LaneRecord>,
    ) -> Self {
        let (doubtful, begun, reported) = (Mutex::new(doubtful), AtomicU64::new(0), watch::Sender::new(0));
        Self(Arc::new(Witness { store, doubtful, begun, reported, parked_lanes }))
    }

    /// Delays the result of a read until all earlier commits are reported. A reader can see a commit before its writer returns.
    fn after_commits<T: Send + 'static>(&self, read: Pending<T>) -> Pending<T> {
        let witness = Arc::clone(&self.0);
        Box::pin(async move {
            let (read, begun) = (read.await, witness.begun.load(Relaxed));
            // The sender lives as long as `witness`.
            let _ = witness.reported.subscribe().wait_for(|reported| *reported >= begun).await;
            read
        })
    }
}

impl Witness {
    fn doubtful(&self) -> std::sync::MutexGuard<'_, Option<Arc<Commit>>> {
        self.doubtful.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn notify_if_parked(&self, lane: &LaneRecord) {
        if lane.parked.is_some() {
            // Nobody listens when the process ends.
            let _ = self.parked_lanes.send(lane.clone());
        }
    }

    fn report_outcome(&self, commit: &Commit, result: &Result<(), StoreError>) {
        if let Err(error) = result {
            let failed = What::CommitFailed { sequence: commit.sequence, error: error.to_string() };
            report(OfBus::Record(record(failed)));
        } else {
            *self.doubtful() = None;
            report(OfBus::Durable);
            for change in &commit.lanes {
                if let LaneChange::Put(lane) = change {
                    self.notify_if_parked(lane);
                }
            }
        }
        self.reported.send_modify(|reported| *reported += 1);
    }
}

impl StorePort for WitnessedStore {
    fn recover(&self) -> Pending<Recovered> {
        let (witness, recovered) = (Arc::clone(&self.0), self.after_commits(self.0.store.recover()));
        Box::pin(async move {
            let recovered = recovered.await?;
            let doubtful = witness.doubtful().clone();
            // If the outcome of the last commit is unknown, look for it in the store, and report it if it is there.
            if let Some(commit) = doubtful {
                let proof = match proof_of(&commit) {
                    Some(look_up) => Some(witness.store.look_up(Arc::new(look_up)).await?),
                    None => None,
                };
                if is_in(&commit, &recovered, proof) {
                    report(OfBus::Durable);
                }
                *witness.doubtful() = None;
            }
            recovered.lanes.iter().for_each(|lane| witness.notify_if_parked(lane));
            Ok(recovered)
        })
    }

    fn commit(&self, commit: Arc<Commit>) -> Pending<()> {
        let witness = Arc::clone(&self.0);
        report(OfBus::Committing(record(What::CommitDurable { commit: Arc::clone(&commit) })));
        *witness.doubtful() = Some(Arc::clone(&commit));
        witness.begun.fetch_add(1, Relaxed);
        let committed = witness.store.commit(Arc::clone(&commit));
        // This runs in a task of its own, since a bus that stops drops the futures that it waits for.
        let task = tokio::spawn(async move {
            let result = committed.await;
            witness.report_outcome(&commit, &result);
            result
        });
        Box::pin(async move { task.await.unwrap_or_else(|error| Err(StoreError::Io(error.to_string()))) })
    }

    fn look_up(&self, look_up: Arc<LookUp>) -> Pending<Found> {
        self.after_commits(self.0.store.look_up(look_up))
    }

    fn read(&self, read: Arc<Read>) -> Pending<Page> {
        self.after_commits(self.0.store.read(read))
    }

    fn query(&self, query: Query) -> Pending<QueryPage> {
        self.0.store.query(query)
    }

    fn completions(&self, positions: Vec<Position>) -> Pending<Vec<Completion>> {
        self.0.store.completions(positions)
    }

    fn current_term(&self) -> Pending<Term> {
        self.0.store.current_term()
    }

    fn keys_about(&self, persons: Vec<dacapo_core::Key>) -> Pending<Option<dacapo_core::personal::AffectedKeys>> {
        self.0.store.keys_about(persons)
    }

    fn clean(&self) -> Pending<Cleaning> {
        self.0.store.clean()
    }
}
