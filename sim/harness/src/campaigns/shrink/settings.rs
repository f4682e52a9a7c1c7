//! Shrinks the settings of a plan towards the plain ones, and reduces its customers.
//!
//! Settings are compared through their JSON form, field by field, so that one which is added later is lowered too.

use std::collections::BTreeMap;

use serde_json::Value;

use super::lower::lower_numbers;
use crate::{
    basics::cast,
    plans::plan::{Plan, Settings, StoreKind},
};

/// The settings that are not reset to their plain values. They have their own rules, or say how long a run is.
const KEPT: &[&str] = &["customers", "duration_us", "tick_us", "store"];

/// The minimum duration. A run must have some time before its faults are healed.
const DURATION_LEAST_US: u64 = 100_000;

/// The plan with its store in memory, which is the cheapest. Programs keep their disks.
pub(super) fn in_memory(plan: &Plan) -> Option<Plan> {
    if plan.settings.store == StoreKind::Memory || plan.is_of_programs() {
        return None;
    }
    let mut plan = plan.clone();
    (plan.settings.store, plan.settings.older) = (StoreKind::Memory, None);
    plan.faults.retain(|fault| !fault.family.is_of_disk());
    super::items::adjust_mask(&mut plan);
    Some(plan)
}

/// The plan with every setting plain, which is the largest possible change.
pub(super) fn plain(plan: &Plan) -> Option<Plan> {
    let (own, wanted) = (to_json(&plan.settings)?, to_json(&Settings::plain())?);
    let mut fields = own.as_object()?.clone();
    for (name, field) in wanted.as_object()? {
        if !KEPT.contains(&name.as_str()) {
            fields.insert(name.clone(), field.clone());
        }
    }
    with(plan, Value::Object(fields)).filter(|changed| changed.settings != plan.settings)
}

/// The plan with each range of times reduced to its lower end. All drawn durations are then equal, so removing an item
/// changes the timing of the others even less.
pub(super) fn without_spread(plan: &Plan) -> Option<Plan> {
    let mut own = to_json(&plan.settings)?;
    for field in own.as_object_mut()?.values_mut() {
        if let Some(low) = low_end(field) {
            *field = low;
        }
    }
    with(plan, own).filter(|changed| changed.settings != plan.settings)
}

/// Plans with one setting closer to the plain ones.
pub(super) fn with_one_lowered(plan: &Plan) -> Vec<Plan> {
    let (Some(own), Some(wanted)) = (to_json(&plan.settings), to_json(&Settings::plain())) else { return Vec::new() };
    let mut lower = Vec::new();
    for path in paths(&own) {
        let (Some(field), Some(plain)) = (own.pointer(&path), wanted.pointer(&path)) else { continue };
        if field == plain || KEPT.iter().any(|kept| path == format!("/{kept}")) {
            continue;
        }
        for smaller in [Some(plain.clone()), low_end(field)].into_iter().flatten() {
            let mut changed = own.clone();
            if let Some(slot) = changed.pointer_mut(&path) {
                *slot = smaller;
            }
            lower.extend(with(plan, changed).filter(|changed| changed.settings != plan.settings));
        }
    }
    let least_us = DURATION_LEAST_US.max(plan.details.last_time_jump_us());
    let durations = lower_numbers(plan.settings.duration_us, least_us).into_iter();
    lower.extend(durations.map(|duration_us| {
        let mut plan = plan.clone();
        plan.settings.duration_us = duration_us;
        plan
    }));
    lower
}

/// Plans with fewer customers: idle ones are removed, or one takes over the requests of another.
pub(super) fn with_fewer_customers(plan: &Plan) -> Vec<Plan> {
    let named = |customer: u32| {
        let host = cast::customer(customer);
        plan.faults.iter().any(|fault| fault.what.hosts().contains(&&host))
    };
    let is_used =
        |customer: &u32| named(*customer) || plan.operations.iter().any(|operation| operation.customer == *customer);
    let used: Vec<u32> = (0..plan.settings.customers).filter(is_used).collect();
    let mut fewer = Vec::new();
    // Host names must not change, so a customer that a fault names keeps its number.
    if (0..plan.settings.customers).any(named) {
        let count = used.last().map_or(1, |last| last + 1);
        fewer.extend(renumbered(plan, &BTreeMap::new(), count));
    } else {
        let compact: BTreeMap<u32, u32> = used.iter().copied().zip(0..).collect();
        fewer.extend(renumbered(plan, &compact, (used.len() as u32).max(1)));
        for (index, taken_over) in used.iter().enumerate().skip(1).rev() {
            // Customer 0 gets the requests of `taken_over`, and the later customers close the gap.
            let new_number = |customer: u32, number: u32| {
                if customer == *taken_over {
                    0
                } else if number as usize > index {
                    number - 1
                } else {
                    number
                }
            };
            let merged = compact.iter().map(|(&customer, &number)| (customer, new_number(customer, number)));
            fewer.extend(renumbered(plan, &merged.collect(), used.len() as u32 - 1));
        }
    }
    fewer
}

/// The plan with customers renumbered; none if that changes nothing.
fn renumbered(plan: &Plan, numbers: &BTreeMap<u32, u32>, customers: u32) -> Option<Plan> {
    let mut plan = plan.clone();
    let mut changed = plan.settings.customers != customers;
    plan.settings.customers = customers;
    for operation in &mut plan.operations {
        if let Some(number) = numbers.get(&operation.customer) {
            changed |= operation.customer != *number;
            operation.customer = *number;
        }
    }
    changed.then_some(plan)
}

fn to_json(settings: &Settings) -> Option<Value> {
    serde_json::to_value(settings).ok()
}

fn with(plan: &Plan, settings: Value) -> Option<Plan> {
    let settings = serde_json::from_value(settings).ok()?;
    Some(Plan { settings, ..plan.clone() })
}

/// If the field is a range, the range that contains only its lower end.
fn low_end(field: &Value) -> Option<Value> {
    match field.as_array().map(Vec::as_slice) {
        Some([low, high]) if low.is_u64() && high.is_u64() && low != high => {
            Some(Value::Array(vec![low.clone(), low.clone()]))
        }
        _ => None,
    }
}

/// JSON pointers of the fields, those of nested objects too.
fn paths(settings: &Value) -> Vec<String> {
    let Some(fields) = settings.as_object() else { return Vec::new() };
    let mut all = Vec::new();
    for (name, field) in fields {
        match field.as_object() {
            Some(nested) => all.extend(nested.keys().map(|inner| format!("/{name}/{inner}"))),
            None => all.push(format!("/{name}")),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use dacapo_core::NodeName;
    use dacapo_properties::Operation;

    use super::*;
    use crate::plans::{
        fault::{Family, Fault, Harm, Trigger},
        plan::Survivors,
    };

    fn plan(customers: &[u32]) -> Plan {
        let operation = |(id, customer): (u64, &u32)| Operation {
            id,
            customer: *customer,
            at_us: 0,
            after: Vec::new(),
            ..Operation::get("tallies", "/")
        };
        let mut settings = Settings::plain();
        settings.customers = 6;
        settings.latency_us = (3_000, 9_000);
        settings.credit = 1;
        settings.survivors = Survivors::One;
        settings.limits.heads_max = 8;
        Plan {
            profile: "swarm".to_owned(),
            operations: (1..).zip(customers).map(operation).collect(),
            ..Plan::empty("tally", 1, settings)
        }
    }

    #[test]
    fn settings_become_plain_at_once_or_one_by_one() {
        let plan = plan(&[0]);
        let at_once = plain(&plan).expect("something is not plain");
        assert_eq!((at_once.settings.credit, at_once.settings.limits.heads_max), (64, 131_072));
        assert_eq!(plain(&at_once), None);
        let one_by_one = with_one_lowered(&plan);
        let only = |test: fn(&Settings) -> bool| {
            one_by_one.iter().any(|candidate| {
                let mut back = candidate.settings.clone();
                let changed = test(&back);
                back.credit = 1;
                back.latency_us = (3_000, 9_000);
                back.limits.heads_max = 8;
                back.survivors = Survivors::One;
                changed && back == plan.settings
            })
        };
        assert!(only(|settings| settings.credit == 64) && only(|settings| settings.limits.heads_max == 131_072));
        assert!(only(|settings| settings.survivors == Survivors::All));
        assert!(only(|settings| settings.latency_us == (3_000, 3_000)));
        assert_eq!(without_spread(&plan).map(|plan| plan.settings.latency_us), Some((3_000, 3_000)));
    }

    #[test]
    fn customers_without_work_go_and_two_become_one() {
        let customers = |plan: &Plan| plan.operations.iter().map(|operation| operation.customer).collect::<Vec<_>>();
        let fewer = with_fewer_customers(&plan(&[5, 2, 5]));
        assert_eq!((fewer[0].settings.customers, customers(&fewer[0])), (2, vec![1, 0, 1]));
        assert_eq!((fewer[1].settings.customers, customers(&fewer[1])), (1, vec![0, 0, 0]));
        assert!(with_fewer_customers(&fewer[1]).is_empty());
    }

    #[test]
    fn a_customer_that_a_fault_names_keeps_its_number() {
        let mut plan = plan(&[0]);
        let what = Harm::Crash { host: NodeName::of("customer-3"), silent: false };
        let trigger = Trigger::At { us: 0 };
        plan.faults.push(Fault { id: 1, family: Family::CrashCustomer, trigger, duration_us: 1, what });
        let fewer = with_fewer_customers(&plan);
        assert_eq!((fewer.len(), fewer[0].settings.customers), (1, 4));
    }
}
