//! Changes a system for a run in which a service has a second instance, or only its first.
//!
//! Such runs begin from the preparation of the unchanged system, so every host keeps its index.

use dacapo_core::ServiceName;
use dacapo_harness::basics::cast;

use crate::system::{FirstStart, Presence, Restart, SystemSpec};

impl SystemSpec {
    /// Gives the service one instance if `count` is 1, and otherwise at least two.
    pub(super) fn set_replicas(&mut self, service: &ServiceName, count: u32) {
        if count == 1 { self.keep_one_replica(service) } else { self.add_replica(service) }
    }

    /// Gives a service a second instance, unless it has one. Both are on one machine, as after `docker compose up --scale`.
    fn add_replica(&mut self, service: &ServiceName) {
        let Some(first) = self.hosts.iter_mut().find(|host| host.service == *service && host.instances == 1) else {
            return;
        };
        // Either may lose a race for a migration, and is then started again.
        first.program.may_exit = true;
        let mut second = first.clone();
        second.name = cast::instance(service, 1);
        let program = &mut second.program;
        program.presence = Presence::Added;
        program.restart = Restart::OnFailure;
        // The rest belongs to the first instance alone.
        (program.steps, program.first_start) = (Vec::new(), FirstStart::default());
        (program.health, program.hostname) = (None, None);
        program.network.addresses.clear();
        program.network.containers.clear();
        for (name, value) in &mut program.variables {
            if name == "HOSTNAME" && value == first.name.as_str() {
                *value = second.name.to_string();
            }
        }
        self.hosts.push(second);
    }

    /// Lets only the first instance of a service start, and removes the service's names and ports from the others.
    fn keep_one_replica(&mut self, service: &ServiceName) {
        for host in self.hosts.iter_mut().filter(|host| host.service == *service).skip(1) {
            let program = &mut host.program;
            (program.presence, program.service) = (Presence::Absent, ServiceName::of("absent-replica"));
            (program.hostname, program.probe, program.health) = (None, None, None);
            program.aliases.clear();
            program.published.clear();
        }
    }
}
