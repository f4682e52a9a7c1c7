//! Shrinks the clients of a plan: fewer of them, with fewer operations.

use std::collections::BTreeMap;

use dacapo_core::NodeName;

use super::lower::lower_numbers;
use crate::plans::plan::Plan;

type Clients = BTreeMap<NodeName, u64>;

/// Plans with less work for clients, the largest reduction first. Clients with equal counts stay in step, so all counts are
/// lowered together before each is lowered alone.
pub(super) fn smaller(plan: &Plan) -> Vec<Plan> {
    let clients = &plan.details.clients;
    // `change` gives the new count of a client, or `None` to remove it.
    let changed = |change: &dyn Fn(&NodeName, u64) -> Option<u64>| -> Clients {
        clients.iter().filter_map(|(name, count)| Some((name.clone(), change(name, *count)?))).collect()
    };
    let most = clients.values().copied().max().unwrap_or(0);
    let together = lower_numbers(most, 1).into_iter().map(|most| changed(&|_, count| Some(count.min(most))));
    let without = clients.keys().rev().map(|gone| changed(&|name, count| (name != gone).then_some(count)));
    let alone =
        clients.iter().flat_map(|(one, count)| lower_numbers(*count, 0).into_iter().map(move |less| (one, less)));
    let alone = alone.map(|(one, less)| changed(&|name, count| Some(if name == one { less } else { count })));
    let with = |clients: Clients| {
        let mut plan = plan.clone();
        plan.details.clients = clients;
        plan
    };
    without.chain(together).chain(alone).map(with).collect()
}
