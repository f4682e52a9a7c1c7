//! A shrunk plan must be one that the workload could send. Otherwise it shows another failure, and a correct fix fails on it.
//!
//! * An operation keeps its `after`, and is removed if one of those is. The module `items` ensures that.
//! * A number in a body stays if it is a *constant*: the same in all requests that have its field.
//! * It also stays if it is an *id*: in all those requests, it recurs in the path, or in a request that `after` links it to.
//!
//! Any other number is taken for an amount, and may be lowered.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_properties::Operation;
use serde_json::Value;

use crate::plans::plan::Plan;

/// A field needs at least this many uses to count as a constant. Fewer may be equal by chance.
const CONSTANT_USES_MIN: usize = 3;

/// The numbers that must stay, by operation and JSON pointer.
#[derive(Debug, Default)]
pub(super) struct FixedNumbers(BTreeMap<u64, Vec<(String, u64)>>);

impl FixedNumbers {
    pub(super) fn of(operations: &[Operation]) -> Self {
        let by_id: BTreeMap<u64, &Operation> = operations.iter().map(|it| (it.id, it)).collect();
        let mut linked: BTreeMap<u64, Vec<&Operation>> = BTreeMap::new();
        let mut fields: BTreeMap<(&str, String), Vec<(&Operation, u64)>> = BTreeMap::new();
        for operation in operations {
            for earlier in operation.after.iter().filter_map(|id| by_id.get(id)) {
                linked.entry(operation.id).or_default().push(earlier);
                linked.entry(earlier.id).or_default().push(operation);
            }
            for (pointer, number) in numbers(operation) {
                fields.entry((operation.service.as_str(), pointer)).or_default().push((operation, number));
            }
        }
        let mut fixed = Self::default();
        for ((_, pointer), uses) in fields {
            let is_constant = uses.len() >= CONSTANT_USES_MIN && uses.iter().all(|(_, number)| *number == uses[0].1);
            if is_constant || is_id(&uses, &linked) {
                for (operation, number) in uses {
                    fixed.0.entry(operation.id).or_default().push((pointer.clone(), number));
                }
            }
        }
        fixed
    }

    pub(super) fn are_kept_in(&self, plan: &Plan) -> bool {
        plan.operations.iter().all(|operation| self.are_kept_by(operation))
    }

    fn are_kept_by(&self, operation: &Operation) -> bool {
        let Some(fixed) = self.0.get(&operation.id) else { return true };
        let present = numbers(operation);
        fixed.iter().all(|number| present.contains(number))
    }
}

/// Whether a field holds an id. A request without links is no evidence against that, since not every visit has a second one.
fn is_id(uses: &[(&Operation, u64)], linked: &BTreeMap<u64, Vec<&Operation>>) -> bool {
    let mut recurs = Vec::new();
    for (operation, number) in uses {
        if let Some(others) = linked.get(&operation.id) {
            recurs.push(others.iter().any(|other| contains(&other.path, *number) || contains(&other.body, *number)));
        }
    }
    let is_in_links = !recurs.is_empty() && !recurs.contains(&false);
    is_in_links || uses.iter().all(|(operation, number)| contains(&operation.path, *number))
}

fn contains(text: &str, number: u64) -> bool {
    text.split(|c: char| !c.is_ascii_digit()).any(|digits| digits.parse() == Ok(number))
}

/// The numbers in the objects of a body, each with its JSON pointer.
fn numbers(operation: &Operation) -> BTreeSet<(String, u64)> {
    let mut open = vec![(String::new(), serde_json::from_str(&operation.body).unwrap_or(Value::Null))];
    let mut found = BTreeSet::new();
    while let Some((pointer, value)) = open.pop() {
        if let Value::Object(fields) = value {
            open.extend(fields.into_iter().map(|(name, field)| (format!("{pointer}/{name}"), field)));
        } else if let Some(number) = value.as_u64() {
            found.insert((pointer, number));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ids_and_constants_stay_and_amounts_may_change() {
        let pays = |n: u64, [order, within, pence]: [u64; 3]| {
            let body = json!({ "order": order, "terms": { "within": within }, "pence": pence });
            Operation { id: 10 + n, after: vec![n], ..Operation::post("shop", "/payments").body(&body) }
        };
        let places = |n: u64| Operation { id: n, ..Operation::post("shop", format!("/orders/{n}")) };
        let operations: Vec<Operation> = (5..=7).flat_map(|n| [places(n), pays(n, [n, 900, 100 * n])]).collect();
        let fixed = FixedNumbers::of(&operations);
        let lowered = [[1, 900, 700], [7, 1, 700], [7, 900, 1]];
        assert_eq!(lowered.map(|numbers| fixed.are_kept_by(&pays(7, numbers))), [false, false, true]);
    }
}
