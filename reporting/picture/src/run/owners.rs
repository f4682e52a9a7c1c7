//! The owners of a key: the instances to which the bus delivered the key's events, by epoch.
//!
//! An instance is the owner until an event of the key is delivered to another one, or until its own process or the bus
//! ends.

use std::collections::BTreeMap;

use dacapo_core::{
    Key, NodeName,
    trace::{Frame, Record, What},
    wire::FromBus,
};

use super::{Message, messages::receiver, rows::service_of};

/// A period during which one instance of a service owned a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    /// The instance.
    pub node: NodeName,
    /// The key.
    pub key: Key,
    /// The epoch of the lane.
    pub epoch: u64,
    /// From this step.
    pub from: u64,
    /// Up to this step.
    pub to: u64,
}

/// Returns the owners of each of `keys`, in the order of the steps.
pub(crate) fn owners(records: &[Record], messages: &[Message], keys: &[Key]) -> Vec<Owner> {
    let last = records.last().map_or(0, |record| record.step);
    let mut leader = None;
    let mut owned: BTreeMap<(NodeName, &Key), Owner> = BTreeMap::new();
    let mut owners = Vec::new();
    for record in records {
        match &record.what {
            What::FrameSent { frame: Frame::FromBus(frame), .. } => {
                let FromBus::Deliver(deliver) = &**frame else { continue };
                let Some(key) = keys.iter().find(|key| **key == deliver.event.key) else { continue };
                let Some(node) = receiver(messages, record.step).cloned() else { continue };
                let lane = (service_of(&node), key);
                let epoch = deliver.token.epoch;
                if owned.get(&lane).is_some_and(|owner| owner.node == node && owner.epoch == epoch) {
                    continue;
                }
                let owner = Owner { node, key: key.clone(), epoch, from: record.step, to: last };
                if let Some(previous) = owned.insert(lane, owner) {
                    owners.push(Owner { to: record.step, ..previous });
                }
            }
            // The node that has recovered the log is the bus.
            What::Recovered { .. } => leader = Some(&record.node),
            // When the bus stops, every ownership ends. When an instance stops, only its own do.
            What::Stopped { .. } => {
                let is_bus = leader == Some(&record.node);
                owned.retain(|_, owner| {
                    let ends = is_bus || owner.node == record.node;
                    if ends {
                        owners.push(Owner { to: record.step, ..owner.clone() });
                    }
                    !ends
                });
            }
            _ => {}
        }
    }
    owners.extend(owned.into_values());
    owners.sort_by(|a, b| (a.from, &a.node).cmp(&(b.from, &b.node)));
    owners
}
