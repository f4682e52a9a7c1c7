//! Finds the peers that a run's traffic shows but [settings](super::peers) do not. No plan splits those, so the run warns.
//!
//! A server talks to another as its peer if it calls that one, and:
//!
//! * both are instances of one service; or
//! * both have the same command, and the other calls back; or
//! * the other calls back, or both have the same command and the caller is called too. That also fits two services of an
//!   application, so it counts only if all their calls are of these kinds: they have no database.

use std::collections::BTreeSet;

use dacapo_harness::{Family, Plan, plans::plan::planned};

use super::{configuration::command_words, peers};
use crate::{system::HostSpec, topology};

/// Whether a plan has drawn a partition. A campaign without partitions does not want clusters to be split.
pub(crate) fn has_partition(plan: &Plan) -> bool {
    let mut drawn = plan.faults.iter().filter(|fault| !planned::is_planned(fault));
    drawn.any(|fault| matches!(fault.family, Family::Partition | Family::PartitionOneWay | Family::Isolate))
}

/// The groups of peers that are not within one known cluster. `calls` holds `[caller, callee]`. Numbers are host indices.
pub(crate) fn groups(hosts: &[HostSpec], calls: &BTreeSet<[usize; 2]>) -> Vec<BTreeSet<usize>> {
    let traffic = Traffic::of(hosts, calls);
    let could_be_split = |index: usize| {
        let host = &hosts[index];
        peers::may_be_member(host) && !host.without.contains(&Family::Partition)
    };
    let mut groups = Vec::new();
    for &call in &traffic.between_servers {
        if call.into_iter().all(could_be_split) && traffic.is_peer_call(call) {
            peers::merge(&mut groups, call.into());
        }
    }
    if !groups.is_empty() {
        for cluster in peers::clusters(hosts) {
            groups.retain(|group| group.iter().any(|index| !cluster.contains(&hosts[*index].name)));
        }
    }
    groups
}

struct Traffic<'a> {
    hosts: &'a [HostSpec],
    between_servers: BTreeSet<[usize; 2]>,
    /// The hosts that any other host has called, including clients.
    called: BTreeSet<usize>,
}

impl<'a> Traffic<'a> {
    fn of(hosts: &'a [HostSpec], calls: &BTreeSet<[usize; 2]>) -> Self {
        let is_server = |index: usize| hosts.get(index).is_some_and(|host| peers::is_server(host, hosts));
        let mut traffic = Self { hosts, between_servers: BTreeSet::new(), called: BTreeSet::new() };
        for &[from, to] in calls {
            // No partition separates two hosts that share a network.
            if topology::network_owner(hosts, from) == topology::network_owner(hosts, to) {
                continue;
            }
            traffic.called.insert(to);
            if is_server(from) && is_server(to) {
                traffic.between_servers.insert([from, to]);
            }
        }
        traffic
    }

    fn is_peer_call(&self, call: [usize; 2]) -> bool {
        let is_within_service = self.hosts[call[0]].service == self.hosts[call[1]].service;
        if is_within_service || (self.is_mutual(call) && self.has_same_command(call)) {
            return true;
        }
        let mut of_both = self.between_servers.iter().copied().filter(|[from, _]| call.contains(from));
        of_both.all(|other| self.is_mutual(other) || (self.has_same_command(other) && self.called.contains(&other[0])))
    }

    fn is_mutual(&self, [from, to]: [usize; 2]) -> bool {
        self.between_servers.contains(&[to, from])
    }

    fn has_same_command(&self, call: [usize; 2]) -> bool {
        let [one, other] = call.map(|index| &self.hosts[index]);
        one.root == other.root && one.directory == other.directory && plain_command(one) == plain_command(other)
    }
}

/// A command without the long flags and the numbers, by which members differ.
fn plain_command(host: &HostSpec) -> Vec<String> {
    let words = command_words(host).into_iter().take_while(|word| !word.starts_with("--"));
    words.map(|word| word.replace(char::is_numeric, "")).collect()
}
