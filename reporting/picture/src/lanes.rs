//! The lanes of a run's story: one for each host, or for each service where there are many hosts.
//!
//! Instances that race keep their own lanes. These are all that act in the violation's steps, as one may race with itself.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{NodeName, trace::What};

use crate::run::{self, Row, Rows, Run, service_of};

/// With more hosts than this, the hosts of each service share one lane.
const SEPARATE_MAX: usize = 8;

/// At most this many racing instances of a service get their own lanes: those that act last. More would not fit a phone.
const RACING_MAX: usize = 4;

/// The columns of a picture.
pub(crate) struct Lanes {
    /// The hosts of each column.
    pub(crate) hosts: Vec<Vec<NodeName>>,
    columns: BTreeMap<NodeName, usize>,
}

impl Lanes {
    /// Orders the lanes: customers, then programs in the order in which they start, then the bus. Hosts that have no part
    /// in `rows` get no lane.
    pub(crate) fn of(run: &Run, rows: &Rows) -> Self {
        let mut hosts = run::lanes(&run.records);
        if !run.has_bus() {
            // In reverse, so that a node's first start is the one that stays in the map.
            let starts = run.records.iter().rev().filter(|record| matches!(record.what, What::Started { .. }));
            let first: BTreeMap<&NodeName, u64> = starts.map(|record| (&record.node, record.step)).collect();
            // Customers never start, and so come first. `customer-2` stands before `customer-10`.
            hosts.sort_by_key(|node| (first.get(node).copied(), node.as_str().len(), node.clone()));
        }
        let involved: BTreeSet<&NodeName> = rows.rows.iter().flat_map(|row| hosts_of(run, rows, row)).collect();
        hosts.retain(|host| involved.contains(host));
        let has_many_hosts = hosts.len() > SEPARATE_MAX;
        let racing = racing_hosts(run, rows);
        let mut lanes = Self { hosts: Vec::new(), columns: BTreeMap::new() };
        let mut shared = BTreeMap::new();
        for host in hosts {
            let next = lanes.hosts.len();
            let shares_lane = has_many_hosts && !racing.contains(&host);
            let column = if shares_lane { *shared.entry(service_of(&host)).or_insert(next) } else { next };
            if column == next {
                lanes.hosts.push(Vec::new());
            }
            lanes.columns.insert(host.clone(), column);
            lanes.hosts[column].push(host);
        }
        lanes
    }

    pub(crate) fn len(&self) -> usize {
        self.hosts.len()
    }

    pub(crate) fn column(&self, host: &NodeName) -> Option<usize> {
        self.columns.get(host).copied()
    }

    /// Returns the lanes' labels, such as `shop-0` or `shop ×3`.
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        self.hosts.iter().map(|hosts| match &hosts[..] {
            [host] => host.to_string(),
            hosts => format!("{} ×{}", service_of(&hosts[0]), hosts.len()),
        })
    }
}

/// The hosts that act in a row, or get its message.
fn hosts_of<'a>(run: &'a Run, rows: &'a Rows, row: &'a Row) -> Vec<&'a NodeName> {
    let mut hosts = vec![&row.node];
    hosts.extend(run.at(row.step).map(|record| &record.node));
    if let Ok(index) = rows.messages.binary_search_by_key(&row.step, |message| message.sent) {
        hosts.push(&rows.messages[index].from);
        hosts.extend(&rows.messages[index].to);
    }
    hosts
}

fn racing_hosts<'a>(run: &'a Run, rows: &'a Rows) -> BTreeSet<&'a NodeName> {
    let mut by_service: BTreeMap<_, BTreeSet<&NodeName>> = BTreeMap::new();
    for host in rows.rows.iter().rev().filter(|row| row.story).flat_map(|row| hosts_of(run, rows, row)) {
        let instances = by_service.entry(service_of(host)).or_default();
        if instances.len() < RACING_MAX {
            instances.insert(host);
        }
    }
    by_service.into_values().flatten().collect()
}
