//! Prepares each database alone, so that a change of another service does not repeat its first start.
//!
//! The preparation of the whole system then starts the database from that disk, and keeps only the files that it opens.
//! A database is not prepared alone if it shares its machine, has steps, or has `first_start: once` (it may not tolerate another
//! start). The result is not used if the database called another host, exited, or did not become ready.

use std::io;

use dacapo_harness::Plan;
use dacapo_properties::Scenario;

use super::Engine;
use crate::{
    prepared::{self, PreparedDisks, Variant},
    program::ProgramSpec,
    run_request::prepared_hosts,
    system::{CodeSpec, HostSpec, Stage, SystemSpec},
};

/// A separate seed. With the seed of its next start, a database would generate the same ids twice.
const SEED: u64 = u64::from_be_bytes(*b"database");

impl<S: Scenario> Engine<S> {
    /// Prepares the databases, records in `system` the disk that each starts from, and returns those disks.
    /// `plan` is the preparation's plan.
    pub(super) fn prepare_databases(&self, system: &mut SystemSpec, plan: &Plan) -> io::Result<Vec<PreparedDisks>> {
        let (plan, mut results) = (Plan { seed: SEED, ..plan.clone() }, Vec::new());
        for n in 0..system.hosts.len() {
            if !may_start_alone(&system.hosts[n], &system.hosts) {
                continue;
            }
            let alone = system_with_only(n, system);
            let result = PreparedDisks::of(&alone.hosts, Variant::of(&plan), |to| self.run_steps(&alone, &plan, to))?;
            let disk = prepared::disk_in(&result.folder, &system.hosts[n].machine);
            if disk.exists() {
                system.hosts[n].program.first_start.stage = Stage::After(disk);
                results.push(result);
            }
        }
        Ok(results)
    }
}

fn may_start_alone(host: &HostSpec, all: &[HostSpec]) -> bool {
    let start = &host.first_start;
    let is_database = start.is_prepared && start.must_succeed;
    let has_own_machine = host.instances == 1 && all.iter().filter(|other| other.machine == host.machine).count() == 1;
    let others_are_prepared = || prepared_hosts(all).len() > 1;
    is_database && has_own_machine && !start.is_demanded && host.steps.is_empty() && others_are_prepared()
}

/// Returns a copy of the system in which all hosts but `database` have only their names and addresses.
fn system_with_only(database: usize, system: &SystemSpec) -> SystemSpec {
    let mut alone = system.clone();
    for (n, HostSpec { program, .. }) in alone.hosts.iter_mut().enumerate() {
        if n == database {
            program.first_start.stage = Stage::Alone;
            continue;
        }
        let ProgramSpec { service, instances, hostname, aliases, network, published, .. } = program.clone();
        let idle = ProgramSpec::new(service, instances, CodeSpec::Command(Vec::new()));
        *program = ProgramSpec { published, hostname, aliases, network, ..idle };
    }
    alone
}
