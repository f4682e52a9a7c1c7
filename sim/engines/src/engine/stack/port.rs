//! The store as seen by a simulated bus.
//!
//! The store outlives the bus, as a disk does. A call takes effect at once; its answer arrives after a random time. If
//! the bus crashes in between, the answer is lost, but not the effect. Durable commits are recorded here, as the store
//! reported them.

use std::{future::pending, hash::Hash, io, sync::Arc, time::Duration};

use bytes::Bytes;
use dacapo_backends::port::{Pending, Pieces, StorePort};
use dacapo_core::{
    hooks::{Identity, Point},
    names::{Key, Position, Term},
    personal::AffectedKeys,
    store::{
        BackedUp, Cleaning, Commit, Completion, Found, LookUp, Page, Query, QueryPage, Read, Reader, Recovered,
        StoreError,
    },
    trace::What,
};
use dacapo_harness::{
    plans::fault::points,
    runs::engine::{identity, times},
};
use futures_util::stream;
use tokio::time::sleep;

use super::run_state::{Incarnation, RunState};
use crate::engine::store::RunStore;

/// The size of the pieces in which a backup is sent.
const PIECE_BYTES: usize = 16 << 10;

/// The store, for one incarnation of the bus.
pub(crate) struct SimPort {
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
}

impl SimPort {
    pub(crate) fn new(run_state: &Arc<RunState>, incarnation: &Arc<Incarnation>) -> Self {
        Self { run_state: Arc::clone(run_state), incarnation: Arc::clone(incarnation) }
    }

    /// Returns the result after the time that this call takes. A bus that has died meanwhile never gets it.
    fn reply_after<T: Send + 'static>(&self, after_us: u64, result: Result<T, StoreError>) -> Pending<T> {
        let after = Duration::from_micros(after_us + self.run_state.faults().extra_store_us());
        let incarnation = Arc::clone(&self.incarnation);
        Box::pin(async move {
            sleep(after).await;
            if incarnation.is_dead() {
                return pending().await;
            }
            result
        })
    }

    /// Calls the store now; the answer comes after its time.
    fn call<T: Send + 'static>(
        &self,
        after_us: u64,
        call: impl FnOnce(&mut RunStore) -> Result<T, StoreError>,
    ) -> Pending<T> {
        if self.incarnation.is_dead() {
            return Box::pin(pending());
        }
        let (result, activity) = self.run_state.call_store(call);
        let extra_us = activity.extra_us;
        if !self.run_state.record_store_activity(&self.incarnation, activity) {
            return Box::pin(pending());
        }
        self.reply_after(after_us + extra_us, result)
    }

    fn run_query<T: Send + 'static>(
        &self,
        after_us: u64,
        question: impl FnOnce(&mut dyn Reader) -> Result<T, StoreError>,
    ) -> Pending<T> {
        self.call(after_us, |store| store.query(question))
    }

    fn read_us<I: Hash>(&self, kind: &str, identity: &I) -> u64 {
        times::read_us(&self.run_state.plan.settings, &self.run_state.chance, kind, identity)
    }

    fn commit_us<I: Hash>(&self, identity: &I) -> u64 {
        times::commit_us(&self.run_state.plan.settings, &self.run_state.chance, identity)
    }
}

impl StorePort for SimPort {
    fn recover(&self) -> Pending<Recovered> {
        let identity = ("recover", self.incarnation.number);
        self.call(self.commit_us(&identity), RunStore::recover)
    }

    fn commit(&self, commit: Arc<Commit>) -> Pending<()> {
        if self.incarnation.is_dead() {
            return Box::pin(pending());
        }
        let after_us = self.commit_us(&identity::of_commit(&commit));
        let sequence = commit.sequence;
        let fails = self.run_state.faults().fails_commit(&commit);
        let (committed, activity) = self.run_state.call_store(|store| store.commit(&commit, fails));
        if committed.durable {
            self.run_state.observe(&commit);
            self.run_state.record(&self.incarnation.host, What::CommitDurable { commit });
        } else if let Err(error) = &committed.reported {
            self.run_state.record(&self.incarnation.host, What::CommitFailed { sequence, error: error.to_string() });
        }
        let extra_us = activity.extra_us;
        let point = Point { name: points::COMMIT_DURABLE, identity: Identity::Sequence(sequence) };
        // Each of the two returns whether the bus has survived its fault points.
        if !self.run_state.record_store_activity(&self.incarnation, activity)
            || !self.run_state.reach(&self.incarnation, point)
        {
            return Box::pin(pending());
        }
        self.reply_after(after_us + extra_us, committed.reported)
    }

    fn look_up(&self, look_up: Arc<LookUp>) -> Pending<Found> {
        self.run_query(self.read_us("look up", &*look_up), |store| store.look_up(&look_up))
    }

    fn read(&self, read: Arc<Read>) -> Pending<Page> {
        self.run_query(self.read_us("read", &*read), |store| store.read(&read))
    }

    fn query(&self, query: Query) -> Pending<QueryPage> {
        self.run_query(self.read_us("query", &query), |store| store.query(&query))
    }

    fn completions(&self, positions: Vec<Position>) -> Pending<Vec<Completion>> {
        self.run_query(self.read_us("completions", &positions), |store| store.completions(&positions))
    }

    fn back_up(&self, _: Option<u64>) -> Pending<BackedUp> {
        self.call(self.commit_us(&("backup", self.incarnation.number)), RunStore::back_up)
    }

    fn take_backup(&self, backed_up: &BackedUp) -> io::Result<Pieces> {
        let taken = self.run_state.store().take_backup();
        let copy = taken.filter(|copy| copy.len() as u64 == backed_up.bytes);
        let pieces = copy.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the backup is not there any more"))?;
        let pieces: Vec<_> = pieces.chunks(PIECE_BYTES).map(|piece| Ok(Bytes::copy_from_slice(piece))).collect();
        Ok(Box::pin(stream::iter(pieces)))
    }

    fn keys_about(&self, persons: Vec<Key>) -> Pending<Option<AffectedKeys>> {
        self.run_query(self.read_us("keys about", &persons), |store| store.keys_about(&persons))
    }

    /// Does nothing, since no run searches the free pages of its files. [`crate::disk`] has tests of its own for that.
    fn clean(&self) -> Pending<Cleaning> {
        self.reply_after(0, Ok(Cleaning::Done(Vec::new())))
    }

    fn current_term(&self) -> Pending<Term> {
        self.run_query(self.read_us("current term", &self.incarnation.number), |store| store.current_term())
    }
}
