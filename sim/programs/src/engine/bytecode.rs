//! Compiles Python modules once for all runs of a test.
//!
//! Packages often come without bytecode, so each start and restart would compile them again. If the recording shows that an
//! installed service does this, the plans list it as `precompiled`. One extra run then starts the programs, and only the bytecode
//! that those services write is kept. All runs of such plans begin with that bytecode, also in a later replay.
//!
//! If the extra run fails, a message is printed, and each run compiles for itself.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    sync::{Mutex, PoisonError},
};

use dacapo_core::{ServiceName, digest::digest_of};
use dacapo_harness::{Plan, plans::plan::Trial};
use dacapo_properties::Scenario;

use super::Engine;
use crate::{
    prepared::{PreparedDisks, Variant, announce_once},
    run_request::{Bytecode, Ending, RunRequest, Task},
    script::{Move, REST_US, Script, blank},
    system::HostSpec,
};

/// The compiled bytecode for each preparation and set of services. The value is `None` if compiling failed.
pub(super) type BytecodeCache = Mutex<BTreeMap<(Variant, BTreeSet<ServiceName>), Option<PreparedDisks>>>;

impl<S: Scenario> Engine<S> {
    /// Returns the bytecode that the runs of a plan begin with. The plan must already be prepared.
    pub(super) fn bytecode(&self, plan: &Plan) -> Bytecode {
        let services = &plan.details.precompiled;
        if !self.system.hosts.iter().any(|host| host.is_precompiled(services)) {
            return Bytecode::None;
        }
        let mut cache = self.bytecode.lock().unwrap_or_else(PoisonError::into_inner);
        let disks = cache.entry((Variant::of(plan), services.clone())).or_insert_with(|| {
            self.compile(plan)
                .inspect_err(|why| announce_once(&format!("cannot compile Python for all runs: {why}")))
                .ok()
        });
        disks.as_ref().map_or(Bytecode::None, |disks| Bytecode::Given(disks.folder.clone()))
    }

    fn compile(&self, plan: &Plan) -> io::Result<PreparedDisks> {
        let (system, preparation) = self.starting_state(plan);
        let script = warm_up_script(&system.hosts, &plan.details.precompiled);
        let request = RunRequest::plain(compile_plan(plan), system, preparation, Task::Play(script));
        let purpose = digest_of(0, &(request.plan.to_json(), serde_json::to_vec(&request.preparation)?));
        PreparedDisks::of_bytecode(&request.system.hosts, purpose, |result| self.collect(request.clone(), result))
    }

    fn collect(&self, request: RunRequest, result: &Path) -> io::Result<()> {
        let names: Vec<&str> = request.plan.details.precompiled.iter().map(ServiceName::as_str).collect();
        announce_once(&format!("compiling the Python modules of {}, once for all runs", names.join(", ")));
        let request = RunRequest { bytecode: Bytecode::Collect(result.to_owned()), allows_exits: true, ..request };
        let run = self.run_unjudged(&request, None).map_err(|error| io::Error::other(error.to_string()))?;
        if run.ending == Some(Ending::Done) { Ok(()) } else { Err(io::Error::other(run.end_reason())) }
    }
}

/// Returns the plan of the run that compiles. It is identical for all trials of a test.
fn compile_plan(original: &Plan) -> Plan {
    let (mut plan, mut trial) = (blank(""), Trial::default());
    trial.revision = Trial::REVISION;
    plan.details.trial = Some(trial);
    plan.details.date_us = original.details.date_us;
    plan.details.ready_within_us = original.details.ready_within_us;
    plan.details.precompiled.clone_from(&original.details.precompiled);
    plan
}

/// Returns a script that sends a request to each port, since many frameworks import the application only at the first one.
fn warm_up_script(hosts: &[HostSpec], services: &BTreeSet<ServiceName>) -> Script {
    let mut targets = BTreeSet::new();
    for host in hosts.iter().filter(|host| host.is_precompiled(services)) {
        let ports = host.published.iter().map(|(_, own)| *own).chain(host.port);
        targets.extend(ports.map(|port| (host.service.clone(), port)));
    }
    Script(targets.into_iter().map(|(service, port)| Move::Greet(service, port)).chain([Move::Rest(REST_US)]).collect())
}
