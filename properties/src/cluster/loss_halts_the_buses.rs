//! Promise 24: a failover that loses durable writes is noticed, and no other failover is mistaken for one.
//!
//! Only a *witness* can notice: a process that was told that a lost commit or takeover is durable, or that has shown a
//! lost event. If all witnesses end before they reach the database, nothing is promised.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};

use dacapo_core::{
    Event, NodeName, Timestamp,
    digest::StableHasher,
    trace::{InCluster, Record, What, WriteKind},
};

use crate::{
    kinds::Kinds,
    known::Known,
    observer::Observer,
    property::{Moment, Promise, Verdict},
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "loss_halts_the_buses",
    sentence: "a bus that knows of a write which the database has lost writes nothing more and halts all buses; without \
               a loss none does",
    source: "ARCHITECTURE.md, promise 24",
};

/// A witness that no fault hinders must notice the loss within this time.
const NOTICE: Duration = Duration::from_secs(1);

/// What one process of a bus knows.
#[derive(Debug, Clone, Default)]
struct Process {
    /// The step at which it started, or at which a halt or an acceptance of a loss made its knowledge void.
    started: u64,
    /// The number of its last write that it knows to be durable.
    acknowledged: Option<(u64, Moment)>,
    /// The last event that it has shown to a reader.
    shown: Option<(Arc<Event>, Moment)>,
    /// For a witness: when it learnt of the write that is lost, and since when that write is lost.
    witness: Option<(Moment, Moment)>,
}

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct LossHaltsTheBuses {
    processes: BTreeMap<NodeName, Process>,
    last_write: u64,
    /// The numbers of the writes that were lost since the last halt.
    unnoticed: Vec<RangeInclusive<u64>>,
    /// How many failovers have lost durable writes.
    losses: usize,
    /// The numbers of the halts that the database holds.
    halts: Vec<u64>,
    checks: u64,
}

impl Observer for LossHaltsTheBuses {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::CLUSTER.and(Kinds::STARTED).and(Kinds::STOPPED).and(Kinds::LOG_REPLACED)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        match &record.what {
            What::Started { .. } | What::Stopped { .. } => {
                self.processes.insert(record.node.clone(), Process { started: record.step, ..Process::default() });
            }
            What::Cluster(InCluster::Wrote { number, kind, .. }) => self.check_write(record, *number, *kind)?,
            What::Cluster(InCluster::Acknowledged { number }) => {
                self.processes.entry(record.node.clone()).or_default().acknowledged = Some((*number, record.into()));
            }
            What::Cluster(InCluster::Read { bus, asked, events, .. }) => {
                let process = self.processes.entry(bus.clone()).or_default();
                // If the reader asked before this process started, an earlier one may have answered.
                if let Some(last) = events.last().filter(|_| process.started <= *asked) {
                    process.shown = Some((Arc::clone(last), record.into()));
                }
            }
            // `kept` is the last write that the new primary has, and `lost` counts the durable ones that it lacks.
            What::Cluster(InCluster::FailedOver { kept, lost, .. }) => {
                self.checks += 1;
                self.halts.retain(|halt| halt <= kept);
                if *lost > 0 {
                    self.losses += 1;
                    self.unnoticed.push(kept + 1..=self.last_write);
                }
            }
            _ => {}
        }
        if self.unnoticed.is_empty() {
            return Ok(());
        }
        self.find_witnesses(known, record.into());
        self.check_overdue(known, record)
    }

    fn memory(&self, _known: &Known, _now: Timestamp, _to: &mut StableHasher) {}

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl LossHaltsTheBuses {
    fn check_write(&mut self, record: &Record, number: u64, kind: WriteKind) -> Verdict {
        self.last_write = number;
        let bus = &record.node;
        if kind == WriteKind::Halt {
            self.halts.push(number);
            self.unnoticed.clear();
            if self.halts.len() > self.losses {
                let message = format!("{bus} halted all buses, although the database has lost nothing new");
                return PROMISE.broken(record, message, &[]);
            }
        }
        // Once the loss is noticed, or an operator has accepted it, nobody is a witness any longer.
        if matches!(kind, WriteKind::Halt | WriteKind::Acceptance) {
            for process in self.processes.values_mut() {
                *process = Process { started: record.step, ..Process::default() };
            }
        }
        let Some((knew, lost)) = self.processes.get(bus).and_then(|process| process.witness) else { return Ok(()) };
        let message = format!("{bus} wrote {kind} to a database that has lost ({lost}) what this bus knew ({knew})");
        PROMISE.broken(record, message, &[knew, lost])
    }

    fn find_witnesses(&mut self, known: &Known, now: Moment) {
        let is_lost = |number: &u64| self.unnoticed.iter().any(|lost| lost.contains(number));
        let is_gone = |event: &Arc<Event>| known.log().at(event.position).is_none_or(|entry| entry.event != *event);
        for process in self.processes.values_mut().filter(|process| process.witness.is_none()) {
            let acknowledged = process.acknowledged.filter(|(number, _)| is_lost(number)).map(|(_, when)| when);
            let shown = process.shown.as_ref().filter(|(event, _)| is_gone(event)).map(|(_, when)| *when);
            process.witness = acknowledged.or(shown).map(|knew| (knew, now));
        }
    }

    fn check_overdue(&self, known: &Known, record: &Record) -> Verdict {
        for (bus, since) in known.leaders.unhindered() {
            if let Some((knew, lost)) = self.processes.get(bus).and_then(|process| process.witness)
                && record.at.since(since.max(lost).at) > NOTICE
            {
                let message = format!(
                    "{bus} has not halted the buses within {NOTICE:?}, although the database has lost ({lost}) what \
                     this bus knew ({knew})"
                );
                return PROMISE.broken(record, message, &[knew, lost, since]);
            }
        }
        Ok(())
    }
}
