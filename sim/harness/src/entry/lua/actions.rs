//! The requests of a workload in Lua: those of `bus:workload`, and then those of `bus:actions`.

use std::collections::BTreeSet;

use dacapo_core::ServiceName;
use dacapo_properties::scenario::{Draw, DrawnWorkload};
use dacapo_service::lua::{DeclaredActions, LuaWorkload};
use serde::Deserialize as _;

use super::operations;
use crate::{
    basics::draw::Stream,
    entry::{
        actions::{Actions, Definition, Pool},
        simulation::Shape,
    },
};

/// Draws the operations of one run from a seed. The error says which request or action is wrong, and why.
pub(super) fn draw(
    workload: &LuaWorkload,
    seed: u64,
    shape: Shape,
    services: &[&ServiceName],
) -> Result<DrawnWorkload, String> {
    let asked = workload.draw(seed, shape.customers, shape.operations, shape.lasting.as_secs_f64())?;
    // Operations are numbered from 1, and those of the actions follow the workload's own.
    let mut all = DrawnWorkload::from(operations(asked, 1, services, shape.customers)?);
    if let Some(declared) = workload.actions() {
        let with_line = |why: String| format!("{}: {why}", declared.line());
        let actions = read(declared, services).map_err(with_line)?;
        let bodies =
            |index, draw: &mut dyn Draw, earlier: &[i64]| workload.body_of_action(index, draw.below(u64::MAX), earlier);
        let own = all.operations.len();
        let drawn =
            actions.draw_with(&mut Stream::new(seed, "actions"), shape, own as u64 + 1, &bodies).map_err(with_line)?;
        all.operations.extend(drawn.operations);
        // Each operation has the number of its action. The workload's own have 0.
        all.actions = [vec![0; own], drawn.actions].concat();
    }
    Ok(all)
}

pub(super) fn read(declared: &DeclaredActions, services: &[&ServiceName]) -> Result<Actions, String> {
    let (service, stories) = (declared.service.clone(), declared.stories.clone());
    let mut actions = Actions { service, pools: [].into(), list: Vec::new(), stories };
    for (name, pool) in &declared.ids {
        let wrong = |_| format!("the ids of {name} are {pool}; give their number, or list at least one");
        actions.pools.insert(name.clone(), Pool::deserialize(pool).map_err(wrong)?);
    }
    let known: BTreeSet<&str> = services.iter().map(|service| service.as_str()).collect();
    for action in &declared.list {
        let action = Definition::deserialize(action).map_err(|error| error.to_string())?;
        if let Some(service) = actions.service_of(&action).filter(|service| !known.contains(service)) {
            let known = Vec::from_iter(known).join(", ");
            return Err(format!("{action} asks {service:?}, which does not exist; the services are: {known}"));
        }
        actions.list.push(action);
    }
    Ok(actions)
}
