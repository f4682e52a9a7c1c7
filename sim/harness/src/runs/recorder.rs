//! The recorder: numbers every trace record, computes the fingerprint, and passes the record to the properties.
//!
//! It keeps records only on request. After the first violation it ignores further records: the run is over.
//! [Declared invariants](crate::runs::invariants) are the exception.

mod portable;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use dacapo_core::{
    NodeName, Timestamp,
    trace::{Fingerprint, Record, What},
    underway,
};
use dacapo_properties::{Judge, Judged, Known, Scenario, Violation};

use crate::{
    plans::plan::Plan,
    runs::{invariants::RunJudge, logs::InvariantLog, marks::Reached, shapes::Shapes},
};

/// Records between two checkpoints of the fingerprint.
pub const CHECKPOINT_RECORDS: u64 = 256;

/// Changes records before they are recorded. The harness's own test uses it to plant a leak that must be found.
pub type Tamper = Arc<dyn Fn(&mut What) + Send + Sync>;

/// A callback that sees every record, whether or not it is kept.
pub type Tap = Arc<dyn Fn(&Record) + Send + Sync>;

/// Which records are kept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Keep {
    /// None.
    #[default]
    None,
    /// This many of the latest records.
    Last(usize),
    /// The records of the steps in `after + 1..=through`.
    Between {
        /// The step before the first that is kept.
        after: u64,
        /// The last step that is kept.
        through: u64,
    },
    /// All.
    All,
}

/// Receives the records of a run.
pub struct Recorder {
    step: u64,
    fingerprint: Fingerprint,
    checkpoints: Vec<Fingerprint>,
    keep: Keep,
    records: VecDeque<Record>,
    until: Option<u64>,
    judge: Judge,
    /// Judges the declared workflows and invariants. `judge` has all other properties.
    declared: Option<RunJudge>,
    invariant_log: InvariantLog,
    violation: Option<Box<Violation>>,
    reached: Reached,
    faults_begun: BTreeMap<u32, u64>,
    shapes: Shapes,
    tamper: Option<Tamper>,
    tap: Option<Tap>,
    /// The path that the fingerprint leaves out.
    directory: Option<String>,
    closed: bool,
}

impl Recorder {
    /// A recorder before its first record. With `until` it closes after that step.
    pub fn new(judge: Judge, keep: Keep, until: Option<u64>, tamper: Option<Tamper>) -> Self {
        Self {
            step: 0,
            fingerprint: Fingerprint::default(),
            checkpoints: Vec::new(),
            keep,
            records: VecDeque::new(),
            until,
            judge,
            declared: None,
            invariant_log: InvariantLog::default(),
            violation: None,
            reached: Reached::default(),
            faults_begun: BTreeMap::new(),
            shapes: Shapes::default(),
            tamper,
            tap: None,
            directory: None,
            closed: until == Some(0),
        }
    }

    /// Also passes each record to `tap`.
    #[must_use]
    pub fn tapped_by(self, tap: Option<Tap>) -> Self {
        Self { tap, ..self }
    }

    /// Also judges the workflows and invariants that a scenario declares.
    #[must_use]
    pub fn judging_declarations(self, scenario: &dyn Scenario, plan: &Plan) -> Self {
        let declared = Some(RunJudge::new(scenario.declarations(), scenario, plan));
        Self { declared, invariant_log: InvariantLog::if_wanted(), ..self }
    }

    /// Makes the fingerprint independent of the project's location, which is `directory` on this machine.
    pub fn leave_out_directory(&mut self, directory: &std::path::Path) {
        self.directory = Some(directory.display().to_string());
    }

    /// Adds one record, unless the recorder is closed.
    pub fn record(&mut self, at: Timestamp, node: &NodeName, mut what: What) {
        if self.closed {
            return;
        }
        if let Some(tamper) = &self.tamper {
            tamper(&mut what);
        }
        self.step += 1;
        underway::reach(self.step, at);
        let record = Record { step: self.step, at, node: node.clone(), what };
        self.fingerprint = match &self.directory {
            Some(directory) => self.fingerprint.then(&portable::PortableRecord { record: &record, directory }),
            None => self.fingerprint.then(&record),
        };
        if self.step.is_multiple_of(CHECKPOINT_RECORDS) {
            self.checkpoints.push(self.fingerprint);
        }
        self.reached.observe(&record);
        self.shapes.observe(&record);
        if let Some(tap) = &self.tap {
            tap(&record);
        }
        if let What::FaultBegun { fault } = &record.what {
            *self.faults_begun.entry(*fault).or_default() += 1;
        }
        self.invariant_log.set_position(self.step, at);
        let verdict = self.invariant_log.capture(|| {
            let of_properties = self.judge.observe(&record);
            let of_declared = self.declared.as_mut().map_or(Ok(()), |it| it.observe(self.judge.known(), &record));
            of_declared.and(of_properties)
        });
        self.store(record);
        if let Err(violation) = verdict {
            self.violation = Some(violation);
            self.closed = true;
        }
        if self.until == Some(self.step) {
            self.closed = true;
        }
    }

    fn store(&mut self, record: Record) {
        match self.keep {
            Keep::None => {}
            Keep::All => self.records.push_back(record),
            Keep::Between { after, through } => {
                if after < record.step && record.step <= through {
                    self.records.push_back(record);
                }
            }
            Keep::Last(count) => {
                if self.records.len() == count {
                    self.records.pop_front();
                }
                if count > 0 {
                    self.records.push_back(record);
                }
            }
        }
    }

    /// Runs the final checks of the properties, unless the run was stopped early.
    pub fn finish(&mut self) {
        if !self.closed {
            let verdict = self.invariant_log.capture(|| {
                let of_properties = self.judge.finish();
                let of_declared = self.declared.as_mut().map_or(Ok(()), |it| it.finish(self.judge.known()));
                of_declared.and(of_properties)
            });
            self.violation = verdict.err();
            self.closed = true;
        }
    }

    /// Records a violation that the engine saw, such as a panic, and closes the recorder.
    pub fn accuse(&mut self, violation: Violation) {
        if self.violation.is_none() {
            self.violation = Some(Box::new(violation));
        }
        self.closed = true;
    }

    /// Whether it takes no more records.
    pub fn is_closed(&self) -> bool {
        self.closed
    }

    /// The number of the last record.
    pub fn step(&self) -> u64 {
        self.step
    }

    /// The number, from 0, of the log that a node follows. `None` if a restored backup has replaced that log.
    pub fn log_of(&self, node: &NodeName) -> Option<usize> {
        let known = self.judge.known();
        known.shared_with(node).is_none().then(|| known.replacements())
    }

    /// What the judge knows from the records so far.
    pub fn known(&self) -> &Known {
        self.judge.known()
    }

    /// The first violation.
    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_deref()
    }

    /// Consumes the recorder at the end of the run, and returns its results.
    pub fn into_parts(mut self) -> Recorded {
        let mut judged = self.judge.summary();
        if let Some(declared) = self.declared {
            *self.reached.invariants = declared.conclude(self.judge.reading(), &mut self.violation, &mut judged);
        }
        self.invariant_log.end();
        self.reached.add_situations(&judged);
        self.shapes.add_marks(&self.reached);
        Recorded {
            steps: self.step,
            fingerprint: self.fingerprint,
            checkpoints: self.checkpoints,
            records: self.records.into(),
            violation: self.violation,
            reached: self.reached,
            shapes: self.shapes,
            faults_begun: self.faults_begun,
            judged,
        }
    }
}

/// What a recorder knows at the end.
#[derive(Debug)]
pub struct Recorded {
    /// How many records there were.
    pub steps: u64,
    /// The chained hash over all of them.
    pub fingerprint: Fingerprint,
    /// The fingerprint after every [`CHECKPOINT_RECORDS`] records.
    pub checkpoints: Vec<Fingerprint>,
    /// The records that were kept.
    pub records: Vec<Record>,
    /// The first violation.
    pub violation: Option<Box<Violation>>,
    /// The coverage marks that were reached.
    pub reached: Reached,
    /// The shapes that the run's state took.
    pub shapes: Shapes,
    /// Each fault that began, and how often.
    pub faults_begun: BTreeMap<u32, u64>,
    /// What the judge says of each property.
    pub judged: Vec<Judged>,
}
