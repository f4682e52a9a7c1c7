//! Simplifying what is left of a plan: earlier, shorter, weaker, rounder, with fewer hosts.
//!
//! Faults are simplified through their JSON form, so that new kinds of faults work too: numbers get smaller, switches
//! are turned off, lists of hosts get shorter. Each candidate changes one thing; the largest changes come first.

use std::collections::BTreeSet;

use dacapo_core::details::Encoding;
use serde_json::Value;

use super::items::{self, Item};
use crate::plans::{
    fault::{Fault, Harm, Trigger, points::Message},
    plan::Plan,
};

/// The minimum length of an incarnation in a crash loop, and of the time between two.
const UPTIME_MIN_US: u64 = 1_000;

/// The field of a fault that says how many in 1,000 it hits.
const SHARE: &str = "share_permille";

/// In a plan with at most this many operations, every pair is tried at the same time.
const ALL_MEET_MAX: usize = 6;

/// Smaller numbers to try, the smallest first. They are round, so that the shrunk plan is easy to read.
pub(super) fn lower_numbers(number: u64, least: u64) -> Vec<u64> {
    if number <= least {
        return Vec::new();
    }
    let span = number - least;
    // An eighth, a quarter and a half of the way from `least`; then three quarters, and the number itself rounded down.
    let between = [8, 4, 2].map(|part| rounded(least + span / part, 1));
    let near = [rounded(least + span / 4 * 3, 2), rounded(number, 1), rounded(number, 2)];
    let mut numbers: Vec<u64> = [least].into_iter().chain(between).chain(near).collect();
    numbers.retain(|lower| (least..number).contains(lower));
    numbers.sort_unstable();
    numbers.dedup();
    numbers
}

/// The number rounded down to this many leading digits.
fn rounded(number: u64, digits: u32) -> u64 {
    let length = number.checked_ilog10().map_or(1, |log| log + 1);
    let unit = 10_u64.pow(length.saturating_sub(digits));
    number / unit * unit
}

/// All variants of `value` in which one nested value is replaced by one of its `smaller` forms.
fn replaced(value: &Value, smaller: &dyn Fn(&Value) -> Vec<Value>) -> Vec<Value> {
    let Value::Object(fields) = value else { return smaller(value) };
    let each = fields.iter().flat_map(|(name, field)| {
        replaced(field, smaller).into_iter().map(move |less| {
            let mut fields = fields.clone();
            fields.insert(name.clone(), less);
            Value::Object(fields)
        })
    });
    each.collect()
}

/// Smaller forms of a number, a switch or a list.
fn lower_value(value: &Value) -> Vec<Value> {
    match value {
        Value::Number(number) => {
            let magnitude = number.as_i64().map_or_else(|| number.as_u64().unwrap_or(0), i64::unsigned_abs);
            let negative = number.as_i64().is_some_and(i64::is_negative);
            let signed = |lower: u64| if negative { Value::from(-(lower as i64)) } else { Value::from(lower) };
            lower_numbers(magnitude, 1).into_iter().map(signed).collect()
        }
        Value::Bool(true) => vec![Value::Bool(false)],
        Value::Array(items) if items.len() > 1 => {
            let without = |index: usize| {
                let mut fewer = items.clone();
                fewer.remove(index);
                Value::Array(fewer)
            };
            let first = Value::Array(items[..1].to_vec());
            std::iter::once(first).chain((0..items.len()).rev().map(without)).collect()
        }
        _ => Vec::new(),
    }
}

fn lower_harms(what: &Harm) -> Vec<Harm> {
    let Ok(value) = serde_json::to_value(what) else { return Vec::new() };
    let lower = replaced(&value, &lower_value).into_iter().filter_map(|lower| serde_json::from_value(lower).ok());
    lower.filter(|harm| !flickers(harm)).collect()
}

/// Whether a host would come and go so quickly that a run of a few seconds has a million incarnations.
fn flickers(what: &Harm) -> bool {
    matches!(what, Harm::CrashLoop { down_us, up_us, .. } if *down_us.min(up_us) < UPTIME_MIN_US)
}

fn lower_triggers(trigger: &Trigger) -> Vec<Trigger> {
    match trigger {
        Trigger::At { us } => lower_numbers(*us, 0).into_iter().map(|us| Trigger::At { us }).collect(),
        Trigger::On { host, point, identity, nth } => {
            let on = |point: String, nth| Trigger::On { host: host.clone(), point, identity: *identity, nth };
            let mut lower = Vec::new();
            if let Some(Message { to, after_us }) = Message::read(point) {
                let earlier = lower_numbers(after_us / 1_000, 0).into_iter();
                lower.push(Trigger::At { us: after_us });
                lower.extend(earlier.map(|ms| on(Message { to: to.clone(), after_us: ms * 1_000 }.to_string(), *nth)));
            }
            lower.extend(lower_numbers(*nth, 1).into_iter().map(|nth| on(point.clone(), nth)));
            lower
        }
    }
}

/// Smaller forms of a fault, each with one thing changed.
pub(super) fn lower_faults(fault: &Fault) -> Vec<Fault> {
    let strength = lower_harms(&fault.what).into_iter().map(|what| Fault { what, ..fault.clone() });
    let lengths = lower_numbers(fault.duration_us, 0).into_iter();
    let length = lengths.map(|duration_us| Fault { duration_us, ..fault.clone() });
    let triggers = lower_triggers(&fault.trigger).into_iter();
    let earlier = triggers.map(|trigger| Fault { trigger, ..fault.clone() });
    strength.chain(length).chain(earlier).collect()
}

/// Plans in which one fault is removed, and another hits everything instead of a share.
pub(super) fn with_one_full_fault(plan: &Plan) -> Vec<Plan> {
    let full = |fault: &Fault| {
        let mut what = serde_json::to_value(&fault.what).ok()?;
        *what.get_mut(SHARE)? = Value::from(1_000);
        serde_json::from_value(what).ok().filter(|what: &Harm| *what != fault.what)
    };
    let mut plans = Vec::new();
    for (index, what) in plan.faults.iter().enumerate().filter_map(|(index, fault)| Some((index, full(fault)?))) {
        let mut stronger = plan.clone();
        stronger.faults[index].what = what;
        for other in plan.faults.iter().filter(|other| other.id != plan.faults[index].id) {
            let all = items::faults(plan).into_iter().chain(items::operations(plan));
            let rest: Vec<Item> = all.filter(|item| *item != Item::Fault(other.id)).collect();
            plans.push(items::with_only(&stronger, &rest));
        }
    }
    plans
}

/// Plans in which the fault at index `which` is lowered in one way.
pub(super) fn with_fault_lowered(plan: &Plan, which: usize) -> impl Iterator<Item = Plan> {
    lower_faults(&plan.faults[which]).into_iter().map(move |fault| {
        let mut plan = plan.clone();
        plan.faults[which] = fault;
        plan
    })
}

/// Plans in which a fault hits everything instead of a share, and replaces another of its family.
pub(super) fn with_faults_joined(plan: &Plan) -> impl Iterator<Item = Plan> {
    let pairs = plan.faults.iter().enumerate().flat_map(|kept| plan.faults.iter().map(move |other| (kept, other)));
    let pairs = pairs.filter(|((_, kept), other)| kept.id != other.id && kept.family == other.family);
    pairs.filter_map(|((which, kept), other)| {
        let mut what = serde_json::to_value(&kept.what).ok()?;
        *what.get_mut("share_permille")? = 1_000.into();
        let mut plan = plan.clone();
        plan.faults[which].what = serde_json::from_value(what).ok()?;
        plan.faults.retain(|fault| fault.id != other.id);
        super::items::adjust_mask(&mut plan);
        Some(plan)
    })
}

/// Variants of a request's body with one number replaced by a smaller one; none if it is not JSON. Booleans and lists are
/// left alone, since they say what is requested rather than how much.
fn lower_bodies(body: &str, smaller: &dyn Fn(u64) -> Vec<u64>) -> Vec<String> {
    let Ok(value) = serde_json::from_str(body) else { return Vec::new() };
    let numbers =
        |value: &Value| value.as_u64().map(smaller).into_iter().flatten().map(Value::from).collect::<Vec<_>>();
    replaced(&value, &numbers).iter().map(Value::to_string).collect()
}

/// The numbers in the bodies of a plan's operations.
fn amounts(plan: &Plan) -> BTreeSet<u64> {
    fn gather(value: &Value, into: &mut BTreeSet<u64>) {
        match value {
            Value::Number(number) => into.extend(number.as_u64()),
            Value::Object(fields) => fields.values().for_each(|field| gather(field, into)),
            _ => {}
        }
    }
    let mut amounts = BTreeSet::new();
    let bodies = plan.operations.iter().filter_map(|operation| serde_json::from_str(&operation.body).ok());
    bodies.for_each(|body: Value| gather(&body, &mut amounts));
    amounts
}

/// Plans in which one operation is removed, and an amount in another is lowered to one that occurs in the plan. For example,
/// without the second deposit, the plan fails only if the withdrawal is smaller too. The latest operation is removed first,
/// since earlier ones are often there only for its sake.
pub(super) fn with_operation_traded(plan: &Plan) -> impl Iterator<Item = Plan> {
    let amounts = amounts(plan);
    items::operations(plan).into_iter().rev().flat_map(move |out| {
        let kept: Vec<Item> =
            items::faults(plan).into_iter().chain(items::operations(plan)).filter(|item| *item != out).collect();
        let fewer = items::with_only(plan, &kept);
        let amounts = amounts.clone();
        (0..fewer.operations.len()).flat_map(move |which| {
            let below = |number: u64| amounts.range(..number).rev().copied().filter(|less| *less > 0).collect();
            let fewer = fewer.clone();
            lower_bodies(&fewer.operations[which].body, &below).into_iter().map(move |body| {
                let mut plan = fewer.clone();
                plan.operations[which].body = body;
                plan
            })
        })
    })
}

/// Plans in which the operation at index `which` waits less, asks for less, or comes earlier.
pub(super) fn with_operation_lowered(plan: &Plan, which: usize) -> impl Iterator<Item = Plan> {
    let operation = &plan.operations[which];
    // A text body that happens to be JSON must not be reformatted.
    let body = if operation.details.encoding == Encoding::Text { "" } else { &operation.body };
    let less = lower_bodies(body, &|number| lower_numbers(number, 1)).into_iter().map(move |body| {
        let mut plan = plan.clone();
        plan.operations[which].body = body;
        plan
    });
    let earlier = lower_numbers(operation.at_us, 0).into_iter().map(move |at_us| {
        let mut plan = plan.clone();
        plan.operations[which].at_us = at_us;
        plan
    });
    plan.with_less_waiting(which).into_iter().chain(less).chain(earlier)
}

/// Plans in which everything happens sooner: without the idle time before the first operation, then at a half and at nine
/// tenths of all times. Runs of programs are costly, so for them a sixteenth is tried before the half.
pub(super) fn sooner(plan: &Plan) -> impl Iterator<Item = Plan> {
    // Computes a new time from the old one and that of the first operation.
    type Change = fn(u64, u64) -> u64;
    let first = plan.operations.iter().map(|operation| operation.at_us).min().unwrap_or(0);
    let changes: [Option<Change>; 4] = [
        Some(u64::saturating_sub),
        plan.is_of_programs().then_some(|us, _| rounded(us / 16, 3)),
        Some(|us, _| rounded(us / 2, 3)),
        Some(|us, _| rounded(us / 10 * 9, 3)),
    ];
    changes.into_iter().flatten().map(move |change| {
        let mut plan = plan.clone();
        for operation in &mut plan.operations {
            operation.at_us = change(operation.at_us, first);
        }
        for fault in &mut plan.faults {
            if let Trigger::At { us } = &mut fault.trigger {
                *us = change(*us, first);
            }
        }
        plan
    })
}

/// Plans that lack one item, or all faults, and in which one operation is moved to the time of another. It is then sent by
/// another customer, since each sends one request at a time. Faults and other operations often do nothing but bring two
/// distant operations together.
pub(super) fn with_meeting_operations(plan: &Plan) -> impl Iterator<Item = Plan> {
    let operations = items::operations(plan);
    let all: Vec<Item> = items::faults(plan).into_iter().chain(operations.iter().copied()).collect();
    let without = |out: usize| [&all[..out], &all[out + 1..]].concat();
    let without_faults = (!plan.faults.is_empty()).then_some(operations);
    let fewer: Vec<Vec<Item>> = without_faults.into_iter().chain((0..all.len()).map(without)).collect();
    fewer.into_iter().flat_map(move |kept| {
        let fewer = items::with_only(plan, &kept);
        let count = fewer.operations.len();
        let pairs = (0..count).flat_map(move |moved| (0..count).map(move |other| (moved, other)));
        // An operation that others wait for is usually just setup.
        let is_awaited = |id: u64| fewer.operations.iter().any(|later| later.after.contains(&id));
        let awaited: Vec<bool> = fewer.operations.iter().map(|it| is_awaited(it.id)).collect();
        let is_small = count <= ALL_MEET_MAX;
        let pairs = pairs.filter(move |(moved, other)| {
            let has_setup = awaited[*moved] || awaited[*other];
            moved != other && (is_small || !has_setup)
        });
        pairs.map(move |(moved, other)| {
            let mut plan = fewer.clone();
            let (at_us, customer) = (plan.operations[other].at_us, plan.operations[other].customer);
            plan.operations[moved].at_us = at_us;
            if plan.operations[moved].customer == customer {
                // Customer 0 hands the request to customer 1, and any other to customer 0.
                plan.operations[moved].customer = u32::from(customer == 0);
                plan.settings.customers = plan.settings.customers.max(2);
            }
            plan
        })
    })
}

#[cfg(test)]
mod tests {
    use dacapo_core::NodeName;
    use dacapo_properties::Operation;
    use proptest::prelude::*;

    use super::*;
    use crate::plans::{fault::Family, plan::Settings, profile::Profile};

    #[test]
    fn numbers_go_to_the_least_first_and_to_round_ones_then() {
        assert!(lower_numbers(0, 0).is_empty());
        assert_eq!(lower_numbers(1, 0), [0]);
        assert!(lower_numbers(7, 7).is_empty());
        assert_eq!(lower_numbers(1_234_567, 0), [0, 100_000, 300_000, 600_000, 920_000, 1_000_000, 1_200_000]);
        assert_eq!(lower_numbers(400, 1), [1, 50, 100, 200, 290]);
    }

    proptest! {
        #[test]
        fn every_number_gets_down_to_the_least_that_still_fails(number in 1_u64..100_000_000, needed in 0_u64..100_000_000) {
            let needed = needed.min(number);
            let (mut left, mut asked) = (number, 0);
            while let Some(lower) = lower_numbers(left, 0).into_iter().find(|lower| {
                asked += 1;
                *lower >= needed
            }) {
                prop_assert!(lower < left);
                left = lower;
            }
            // A third less, in round numbers, is close enough for a person.
            prop_assert!(left >= needed && left <= needed / 2 * 3 + 10, "{left} for {needed}");
            prop_assert!(asked < 200, "{asked}");
        }
    }

    fn fault(what: Harm) -> Fault {
        Fault { id: 1, family: Family::Partition, trigger: Trigger::At { us: 0 }, duration_us: 0, what }
    }

    #[test]
    fn a_partition_loses_hosts_and_keeps_two_sides() {
        let hosts = |names: &[&str]| names.iter().map(|name| NodeName::of(*name)).collect::<Vec<_>>();
        let what = Harm::Partition { a: hosts(&["bus"]), b: hosts(&["accounts-0", "users-1"]) };
        let lower: Vec<Harm> = lower_faults(&fault(what)).into_iter().map(|fault| fault.what).collect();
        let one = |name| Harm::Partition { a: hosts(&["bus"]), b: hosts(&[name]) };
        assert!(lower.contains(&one("accounts-0")) && lower.contains(&one("users-1")), "{lower:?}");
        assert!(lower.iter().all(|what| what.hosts().len() == 2), "{lower:?}");
    }

    #[test]
    fn amounts_go_down_and_nothing_else_of_what_is_asked_changes() {
        let lower_bodies = |body| lower_bodies(body, &|number| lower_numbers(number, 1));
        assert_eq!(lower_bodies(r#"{"from":"a","pence":2,"to":"b"}"#), [r#"{"from":"a","pence":1,"to":"b"}"#]);
        let lower = lower_bodies(r#"{"gift":true,"seats":[4,5],"what":{"price":400}}"#);
        let lower: Vec<&str> = lower.iter().map(String::as_str).collect();
        let of_price = |price| format!(r#"{{"gift":true,"seats":[4,5],"what":{{"price":{price}}}}}"#);
        assert_eq!(lower, [1, 50, 100, 200, 290].map(of_price));
        for none in ["", "no JSON", r#"{"pence":1}"#, r#"{"pence":-3,"rate":0.5}"#, "[7]"] {
            assert!(lower_bodies(none).is_empty(), "{none}");
        }
    }

    #[test]
    fn an_operation_is_traded_for_an_amount_that_another_asks_for() {
        let asks = |id: u64, pence: u64| {
            let body = serde_json::json!({ "pence": pence });
            Operation { id, at_us: id, ..Operation::post("tallies", "/").body(&body) }
        };
        let plan = Plan {
            profile: Profile::swarm().name,
            operations: vec![asks(1, 0), asks(2, 5), asks(3, 9)],
            ..Plan::empty("tally", 1, Settings::plain())
        };
        let traded: Vec<Vec<String>> = with_operation_traded(&plan)
            .map(|plan| plan.operations.into_iter().map(|operation| operation.body).collect())
            .collect();
        let asking = |pence: [u64; 2]| pence.map(|pence| format!(r#"{{"pence":{pence}}}"#)).to_vec();
        assert_eq!(traded, [asking([0, 5]), asking([5, 5])], "never for nothing, and the latest goes first");
    }

    #[test]
    fn strengths_go_down_and_switches_off() {
        let host = NodeName::of("bus");
        let lower = lower_faults(&fault(Harm::Crash { host: host.clone(), silent: true }));
        assert_eq!(lower, [fault(Harm::Crash { host: host.clone(), silent: false })]);
        let lower = lower_faults(&fault(Harm::ClockOffset { host: host.clone(), offset_us: -500 }));
        let offset_us = lower.iter().map(|fault| match fault.what {
            Harm::ClockOffset { offset_us, .. } => offset_us,
            _ => 0,
        });
        assert!(offset_us.clone().count() > 3 && offset_us.clone().all(|us| us < 0 && us > -500), "{lower:?}");
    }
}
