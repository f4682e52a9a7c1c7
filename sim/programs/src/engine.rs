//! Carries plans out: sends them to a supervisor, and judges the records that come back.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{BufRead, BufReader, Write},
    sync::{Mutex, PoisonError},
};

use dacapo_core::trace::{Record, What};
use dacapo_harness::{
    Outcome, Plan, PlanError, RunOptions, Runner,
    engine::{Carried, phases},
    recorder::Recorder,
};
use dacapo_properties::{Judge, Scenario, Violation};

use crate::{
    ends::Ends,
    fork_server::{ForkServer, ForkServerError},
    run_request::{Ending, HostSpec, Line, RunRequest},
    supervisor::supervise,
};

/// Runs the programs of a scenario.
pub(crate) struct Engine<S> {
    pub(crate) scenario: S,
    pub(crate) hosts: Vec<HostSpec>,
    pub(crate) settle_us: u64,
    /// What customers do instead of a request over HTTP.
    pub(crate) client: Option<usize>,
    /// Processes that wait for a run.
    servers: Mutex<Vec<ForkServer>>,
}

impl<S: Scenario> Engine<S> {
    /// Starts the process in which runs are made.
    pub(crate) fn start(
        scenario: S,
        hosts: Vec<HostSpec>,
        settle_us: u64,
        client: Option<usize>,
    ) -> Result<Self, ForkServerError> {
        Ok(Self { scenario, hosts, settle_us, client, servers: Mutex::new(vec![ForkServer::start(supervise)?]) })
    }

    fn servers(&self) -> std::sync::MutexGuard<'_, Vec<ForkServer>> {
        self.servers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends the request, and gives each record to the recorder, which may have seen enough before the end.
    fn carry_out(&self, request: &RunRequest, recorder: &mut Recorder) -> Result<Run, ForkServerError> {
        let server = self.servers().pop();
        let server = server.map_or_else(|| ForkServer::start(supervise), Ok)?;
        let mut socket = server.begin()?;
        let text = serde_json::to_vec(request).map_err(std::io::Error::from)?;
        socket.write_all(&(text.len() as u64).to_le_bytes())?;
        socket.write_all(&text)?;
        let mut run = Run::default();
        let mut lines = BufReader::new(socket);
        let mut line = String::new();
        while !recorder.is_closed() {
            line.clear();
            if lines.read_line(&mut line)? == 0 {
                return Err(ForkServerError::Ended);
            }
            match Line::decode(&line).map_err(std::io::Error::from)? {
                Line::Record(Record { at, node, what, .. }) => {
                    run.now_us = at.0;
                    run.count(&what);
                    run.ends.see(&node, &what);
                    recorder.record(at, &node, what);
                }
                Line::End(at_us, ending) => {
                    run.now_us = at_us;
                    run.ending = Some(ending);
                    break;
                }
            }
        }
        drop(lines);
        self.servers().push(server);
        Ok(run)
    }
}

/// What is known of a run besides its records.
#[derive(Debug, Default)]
struct Run {
    now_us: u64,
    ending: Option<Ending>,
    /// Operations that have begun and not ended, with their attempts.
    open: BTreeMap<u64, u32>,
    ended: BTreeSet<u64>,
    succeeded: u64,
    refused: u64,
    skipped: u64,
    ends: Ends,
}

impl Run {
    fn count(&mut self, what: &What) {
        match what {
            What::OperationSent { operation, attempt, .. } => drop(self.open.insert(*operation, *attempt)),
            What::OperationAnswered { operation, status, .. } => {
                self.open.remove(operation);
                self.ended.insert(*operation);
                if (200..300).contains(status) { self.succeeded += 1 } else { self.refused += 1 }
            }
            What::OperationSkipped { operation, .. } => {
                self.ended.insert(*operation);
                self.skipped += 1;
            }
            _ => {}
        }
    }

    fn stuck(&self, request: &RunRequest, why: &str) -> Violation {
        let tried =
            self.open.iter().map(|(id, attempts)| format!("operation {id} has no answer after {attempts} attempts"));
        let all = request.plan.operations.iter().chain(&request.inspections).map(|operation| operation.id);
        let never = all.filter(|id| !self.open.contains_key(id) && !self.ended.contains(id));
        let never = never.map(|id| format!("operation {id} was never tried"));
        let why = Some(why.to_owned()).filter(|why| !why.is_empty());
        let ends = self.ends.words().into_iter();
        Violation {
            property: "everything_ends",
            sentence: "once faults stop, every operation is answered within the bound",
            step: 0,
            message: ends.chain(tried.chain(never).take(3)).chain(why).collect::<Vec<_>>().join("; "),
            steps: Vec::new(),
        }
    }
}

impl<S: Scenario> Runner for Engine<S> {
    fn scenario(&self) -> &dyn Scenario {
        &self.scenario
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        plan.check(&self.scenario)?;
        let request = RunRequest {
            plan: plan.clone(),
            hosts: self.hosts.clone(),
            inspections: phases::inspections(&self.scenario, plan),
            branch: options.branch.map(|branch| (branch.after_step, branch.seed)),
            settle_us: self.settle_us,
            client: self.client,
        };
        let judge = Judge::without_bus(self.scenario.properties());
        let mut recorder =
            Recorder::new(judge, options.keep, options.until, options.tamper.clone()).tapped_by(options.tap.clone());
        let run = self.carry_out(&request, &mut recorder);
        let run = run.unwrap_or_else(|error| panic!("{error}"));
        let (mut panicked, mut stuck) = (false, false);
        match &run.ending {
            Some(Ending::Panicked(node, how)) if !recorder.is_closed() => {
                panicked = true;
                recorder.accuse(phases::panicked(recorder.step(), format!("{node}: {how}")));
            }
            Some(Ending::Stuck(why)) if !recorder.is_closed() => {
                recorder.finish();
                stuck = true;
                if recorder.violation().is_none() {
                    recorder.accuse(run.stuck(&request, why));
                }
            }
            Some(Ending::Done) => recorder.finish(),
            _ => {}
        }
        let carried = Carried {
            recorded: recorder.into_parts(),
            simulated_us: run.now_us,
            events: 0,
            operations: (run.succeeded, run.refused, run.skipped),
            panicked,
            stuck,
        };
        Ok(Outcome::judged(plan, carried, options))
    }
}
