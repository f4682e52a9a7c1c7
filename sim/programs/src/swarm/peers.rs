//! Finds the clusters of a system. A plan is drawn before its run, so only settings can tell who talks to whom.
//!
//! Finding a cluster makes runs longer, and an application with replicas, workers and one database is not a cluster. So two
//! servers are peers only for one of these reasons:
//!
//! * One lists the other in `DACAPO_PEERS`. A server that has this variable empty is in no cluster.
//! * They are instances of one service, which names its instances, or names itself in a setting such as `--join`.
//! * They run the same software, and name each other, or one does so in such a setting, or each advertises its own address.
//! * One is called a replica or the like, and calls the other.
//! * Each has the address of the other, and neither calls a server that does not call back.
//! * They are among three or more that run the same software, and that have no other place for their data. A job may join
//!   them, or their code may have their names.
//!
//! A run warns of the peers that these rules [miss](super::unsplit).

use std::collections::BTreeSet;

use dacapo_core::NodeName;

use super::{
    configuration::{Configuration, declared_peers, names_of},
    hosts::{host_names, names},
};
use crate::system::{Condition, HostSpec};

/// Words that mark a setting which lists members.
const MEMBER_WORDS: &[&str] = &["peer", "join", "member", "seeds", "seed_", "gcomm", "discover", "replset", "routes"];

/// More words that mark a setting which names another member. They prove nothing next to the server's own service name.
const REPLICATION_WORDS: &[&str] = &["cluster", "replica", "primary", "master", "leader", "slaveof", "follow"];

/// Words in the name of a service that follows another.
const ROLES: &[&str] = &["replica", "standby", "follower", "secondary", "slave", "sentinel"];

/// The fewest servers that are presumed peers just for running the same software. Two are more often a cache and a queue.
const PRESUMED_MIN: usize = 3;

/// The members of each cluster that faults may target. Each cluster has at least two.
pub(super) fn clusters(hosts: &[HostSpec]) -> Vec<Vec<NodeName>> {
    let servers: Vec<&HostSpec> = hosts.iter().filter(|host| is_server(host, hosts)).collect();
    if servers.len() < 2 {
        return Vec::new();
    }
    let (servers, mut groups) = (Servers::of(servers), Vec::new());
    for one in servers.places() {
        let mut group: BTreeSet<usize> = servers.places().filter(|other| servers.is_peer_of(one, *other)).collect();
        group.extend(servers.presumed_peers(one));
        group.insert(one);
        merge(&mut groups, group);
    }
    let mut clusters = Vec::new();
    for group in groups {
        let members = group.into_iter().map(|index| servers.hosts[index]).filter(|host| may_be_member(host));
        clusters.push(members.map(|host| host.name.clone()).collect::<Vec<_>>());
    }
    clusters.retain(|members| members.len() > 1);
    clusters
}

/// Whether `host` is a server: not a client, test, job or mock.
pub(super) fn is_server(host: &HostSpec, hosts: &[HostSpec]) -> bool {
    let completed = (host.service.clone(), Condition::Completed);
    let is_job = hosts.iter().any(|other| other.needs.contains(&completed));
    !host.is_client && !host.is_test && !is_job && host.network.public_names.is_empty()
}

pub(super) fn may_be_member(server: &HostSpec) -> bool {
    !server.is_spared && !server.is_bus && declared_peers(server) != Some("")
}

/// Adds a group, and merges into it all groups with which it shares a member.
pub(super) fn merge(groups: &mut Vec<BTreeSet<usize>>, mut group: BTreeSet<usize>) {
    while let Some(index) = groups.iter().position(|other| !other.is_disjoint(&group)) {
        group.extend(groups.remove(index));
    }
    groups.push(group);
}

/// The servers of a system. Its methods identify a server by its index.
struct Servers<'a> {
    hosts: Vec<&'a HostSpec>,
    configurations: Vec<Configuration>,
    /// For each server, the indices of those that it names or depends on.
    called: Vec<BTreeSet<usize>>,
}

impl<'a> Servers<'a> {
    fn of(hosts: Vec<&'a HostSpec>) -> Self {
        let configurations: Vec<_> = hosts.iter().map(|host| Configuration::of(host, &hosts)).collect();
        let mut called = Vec::new();
        for (host, configuration) in hosts.iter().zip(&configurations) {
            let calls = |other: &HostSpec| {
                other.name != host.name && (other.is_bus || names(host, other) || configuration.mentions_host(other))
            };
            called.push((0..hosts.len()).filter(|index| calls(hosts[*index])).collect());
        }
        Self { hosts, configurations, called }
    }

    fn places(&self) -> std::ops::Range<usize> {
        0..self.hosts.len()
    }

    /// Whether two servers run the same software from the same image.
    fn are_alike(&self, one: usize, other: usize) -> bool {
        self.hosts[one].root == self.hosts[other].root
            && self.configurations[one].software == self.configurations[other].software
    }

    fn is_peer_of(&self, one: usize, other: usize) -> bool {
        let (host, peer) = (self.hosts[one], self.hosts[other]);
        let (own, peers) = (&self.configurations[one], &self.configurations[other]);
        let mut declared = host_names(declared_peers(host).unwrap_or_default());
        if declared.any(|name| names_of(peer).any(|known| known == name)) {
            return true;
        }
        if host.service == peer.service {
            return own.mentions_instance(peer) || own.mentions_with(peer, MEMBER_WORDS);
        }
        if self.is_replica_of(one, other) {
            return true;
        }
        if self.are_alike(one, other) {
            let both_advertise = own.mentions_with(host, &["advertis"]) && peers.mentions_with(peer, &["advertis"]);
            return both_advertise
                || own.mentions_with(peer, MEMBER_WORDS)
                || own.mentions_with(peer, REPLICATION_WORDS)
                || (own.mentions_host(peer) && peers.mentions_host(host));
        }
        self.talks_only_to_callers(one, other) && self.talks_only_to_callers(other, one)
    }

    fn is_replica_of(&self, one: usize, other: usize) -> bool {
        let service = self.hosts[one].service.as_str();
        if !self.called[one].contains(&other) || !ROLES.iter().any(|role| service.contains(role)) {
            return false;
        }
        // `app-replica` calls its database as `app` does.
        let mut others = self.hosts.iter().map(|host| host.service.as_str());
        let original = others.find(|name| *name != service && service.starts_with(name));
        original.is_none_or(|name| name == self.hosts[other].service.as_str())
    }

    /// Whether server `one` has the address of `other`, and every server that `one` calls also calls it.
    fn talks_only_to_callers(&self, one: usize, other: usize) -> bool {
        let own = &self.configurations[one];
        // A server that has its own address probably got it from variables that all services share, which proves nothing.
        own.has_address_of(self.hosts[other])
            && !own.has_address_of(self.hosts[one])
            && self.called[one].iter().all(|callee| self.called[*callee].contains(&one))
    }

    /// The servers that run the same software as `one`, if they seem to keep their data among themselves.
    fn presumed_peers(&self, one: usize) -> BTreeSet<usize> {
        let (alike, others): (BTreeSet<_>, BTreeSet<_>) = self.places().partition(|other| self.are_alike(one, *other));
        let (host, own) = (self.hosts[one], &self.configurations[one]);
        let calls_outside = alike.iter().any(|member| !self.called[*member].is_subset(&alike));
        if alike.len() < PRESUMED_MIN || calls_outside {
            return BTreeSet::new();
        }
        if own.has_word(&["replset", "cluster-enabled"]) {
            return alike;
        }
        // Their code may have the name of any server that calls nobody.
        let may_have_database = others.iter().any(|other| self.called[*other].is_empty());
        let share_files = alike.iter().all(|member| self.hosts[*member].machine == host.machine);
        // Servers that each have a caller of their own are separate stores.
        let has_own_caller =
            |member: &usize| others.iter().any(|other| self.called[*other].intersection(&alike).eq([member]));
        if may_have_database || share_files || alike.iter().all(has_own_caller) { BTreeSet::new() } else { alike }
    }
}
