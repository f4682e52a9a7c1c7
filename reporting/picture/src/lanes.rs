//! The lanes of a run's story: one for each host, or for each service where there are many hosts.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{NodeName, trace::What};

use crate::run::{self, Rows, Run, service_of};

/// More hosts than this share the lanes of their services.
const UNFOLDED_MAX: usize = 8;

/// The columns of a picture.
pub(crate) struct Lanes {
    /// The hosts of each.
    pub(crate) hosts: Vec<Vec<NodeName>>,
    columns: BTreeMap<NodeName, usize>,
}

impl Lanes {
    /// Customers, then programs in the order in which they begin, then the bus. Hosts that have no part in these rows
    /// get no lane.
    pub(crate) fn of(run: &Run, rows: &Rows) -> Self {
        let mut hosts = run::lanes(&run.records);
        if !run.has_bus() {
            let starts = run.records.iter().rev().filter(|record| matches!(record.what, What::Started { .. }));
            let first: BTreeMap<&NodeName, u64> = starts.map(|record| (&record.node, record.step)).collect();
            // `customer-2` stands before `customer-10`.
            hosts.sort_by_key(|node| (first.get(node).copied(), node.as_str().len(), node.clone()));
        }
        let mut involved: BTreeSet<&NodeName> = BTreeSet::new();
        for row in &rows.rows {
            involved.extend([&row.node].into_iter().chain(run.at(row.step).map(|record| &record.node)));
            if let Ok(index) = rows.messages.binary_search_by_key(&row.step, |message| message.sent) {
                involved.extend([&rows.messages[index].from].into_iter().chain(&rows.messages[index].to));
            }
        }
        hosts.retain(|host| involved.contains(host));
        let folds = hosts.len() > UNFOLDED_MAX;
        let mut lanes = Self { hosts: Vec::new(), columns: BTreeMap::new() };
        for host in hosts {
            let column = lanes.of_service(service_of(&host).as_str()).filter(|_| folds).unwrap_or_else(|| {
                lanes.hosts.push(Vec::new());
                lanes.hosts.len() - 1
            });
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

    /// `shop-0`, or `shop ×3`.
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        self.hosts.iter().map(|hosts| match &hosts[..] {
            [host] => host.to_string(),
            hosts => format!("{} ×{}", service_of(&hosts[0]), hosts.len()),
        })
    }

    fn of_service(&self, service: &str) -> Option<usize> {
        self.hosts.iter().position(|hosts| service_of(&hosts[0]).as_str() == service)
    }
}
