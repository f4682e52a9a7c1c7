//! Compiles the modules of Python once for all runs of a test.
//!
//! Packages often come without bytecode, and each start and each restart would compile them anew. If the recording shows that of
//! an installed service, the plans name it as `precompiled`. One run then starts the programs and is thrown away, but for the
//! bytecode that those services have written. All runs of such plans begin with that, also in a later replay.
//!
//! If that run fails, the others compile for themselves, and say so.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    sync::{Mutex, PoisonError},
};

use dacapo_core::{ServiceName, digest::digest_of};
use dacapo_harness::{Plan, plan::Trial};
use dacapo_properties::Scenario;

use super::Engine;
use crate::{
    prepared::{PreparedDisks, Variant, announce_once},
    run_request::{Bytecode, Ending, RunRequest, Task},
    script::{Move, ParsedPlan, REST_US, Script, blank},
    system::HostSpec,
};

/// By the preparation and the services. None if they could not be compiled.
pub(super) type KeptBytecode = Mutex<BTreeMap<(Variant, BTreeSet<ServiceName>), Option<PreparedDisks>>>;

impl<S: Scenario> Engine<S> {
    /// What the runs of a plan begin with. The plan has been prepared.
    pub(super) fn bytecode(&self, plan: &ParsedPlan) -> Bytecode {
        let services = &plan.details().precompiled;
        if !self.system.hosts.iter().any(|host| host.is_precompiled(services)) {
            return Bytecode::None;
        }
        let mut kept = self.bytecode.lock().unwrap_or_else(PoisonError::into_inner);
        let made = kept.entry((self.variant(plan), services.clone())).or_insert_with(|| {
            self.compile(plan)
                .inspect_err(|why| announce_once(&format!("cannot compile Python for all runs: {why}")))
                .ok()
        });
        made.as_ref().map_or(Bytecode::None, |made| Bytecode::Given(made.folder.clone()))
    }

    fn compile(&self, plan: &ParsedPlan) -> io::Result<PreparedDisks> {
        let (system, preparation) = self.beginning(plan);
        let script = greetings(&system.hosts, &plan.details().precompiled);
        let request = RunRequest::plain(ParsedPlan::new(plan_beside(plan)), system, preparation, Task::Play(script));
        let purpose = digest_of(0, &(request.plan.to_json(), serde_json::to_vec(&request.preparation)?));
        PreparedDisks::of_bytecode(&request.system.hosts, purpose, |result| self.collect(request.clone(), result))
    }

    fn collect(&self, request: RunRequest, result: &Path) -> io::Result<()> {
        let names: Vec<&str> = request.plan.details().precompiled.iter().map(ServiceName::as_str).collect();
        announce_once(&format!("compiling the Python modules of {}, once for all runs", names.join(", ")));
        let request = RunRequest { bytecode: Bytecode::Collect(result.to_owned()), allows_exits: true, ..request };
        let run = self.run_unjudged(&request, None).map_err(|error| io::Error::other(error.to_string()))?;
        if run.ending == Some(Ending::Done) { Ok(()) } else { Err(io::Error::other(run.why_it_ended())) }
    }
}

/// The plan of the run that compiles. It is the same for all trials of a test.
fn plan_beside(whole: &ParsedPlan) -> Plan {
    let (mut plan, theirs) = (blank(""), whole.details());
    let mut details = plan.details();
    (details.date_us, details.revision, details.ready_within_us) =
        (theirs.date_us, theirs.revision, theirs.ready_within_us);
    details.precompiled.clone_from(&theirs.precompiled);
    details.trial = Some(Trial::default());
    plan.set_details(&details);
    plan
}

/// Many frameworks import the application only at its first request.
fn greetings(hosts: &[HostSpec], services: &BTreeSet<ServiceName>) -> Script {
    let mut fronts = BTreeSet::new();
    for host in hosts.iter().filter(|host| host.is_precompiled(services)) {
        let ports = host.published.iter().map(|(_, own)| *own).chain(host.port);
        fronts.extend(ports.map(|port| (host.service.clone(), port)));
    }
    Script(fronts.into_iter().map(|(service, port)| Move::Greet(service, port)).chain([Move::Rest(REST_US)]).collect())
}
