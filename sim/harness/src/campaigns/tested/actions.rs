//! Counts the outcomes of the requests of each action. Two actions may share a route, of which only one may ever succeed.
//!
//! These figures affect no verdict.

use std::collections::BTreeMap;

use dacapo_core::readable::readable;
use dacapo_picture::words::{clipped, grouped};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{reach, traffic::Counts};
use crate::findings::report::{Layout, Printer};

/// At most this many different reasons for refusal are counted for one action.
const REASONS_MAX: usize = 32;
const REASON_CHARS_MAX: usize = 70;

/// The counts of each action, sorted by its number in the list, which starts at 1.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ActionCounts(Vec<ActionCount>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct ActionCount {
    number: u16,
    /// Such as `POST /orders/{order}`.
    name: String,
    /// The numbers of requests, by [their outcome](reach).
    requests: Counts,
    /// The refusals, by their status and their words.
    reasons: Counts,
}

impl ActionCounts {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Counts one request. `reason` is that of its last refusal.
    pub(super) fn count(&mut self, number: u16, name: &str, fate: &str, reason: Option<&str>) {
        let action = self.action(number, name);
        *action.requests.entry(fate.to_owned()).or_default() += 1;
        if let Some(reason) = reason.filter(|_| fate == reach::REFUSED) {
            action.add_reason(reason, 1);
        }
    }

    pub(super) fn add(&mut self, other: &Self) {
        for more in &other.0 {
            let action = self.action(more.number, &more.name);
            for (fate, times) in &more.requests {
                *action.requests.entry(fate.clone()).or_default() += times;
            }
            for (reason, times) in &more.reasons {
                action.add_reason(reason, *times);
            }
        }
    }

    pub(super) fn print(&self, out: &dyn Printer) {
        let names: Vec<String> = self.0.iter().map(|it| format!("{:>2}. {}", it.number, readable(&it.name))).collect();
        let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
        for (index, (name, action)) in names.iter().zip(&self.0).enumerate() {
            let label = if index == 0 { "actions" } else { "" };
            out.print(Layout::Status(label), &format!("{name:<width$}  {}", action.words()));
        }
    }

    fn action(&mut self, number: u16, name: &str) -> &mut ActionCount {
        let index = self.0.binary_search_by_key(&number, |action| action.number).unwrap_or_else(|index| {
            self.0.insert(index, ActionCount { number, name: name.to_owned(), ..ActionCount::default() });
            index
        });
        &mut self.0[index]
    }
}

impl ActionCount {
    fn add_reason(&mut self, reason: &str, times: u64) {
        if self.reasons.len() < REASONS_MAX || self.reasons.contains_key(reason) {
            *self.reasons.entry(reason.to_owned()).or_default() += times;
        }
    }

    /// Formats the counts, as in `5 of 96 succeeded · 40 not sent · 51 refused, 47 with 409 the order is paid`.
    fn words(&self) -> String {
        let times = |fate: &str| self.requests.get(fate).copied().unwrap_or(0);
        let planned = self.requests.values().sum();
        let mut parts = vec![format!("{} of {} succeeded", grouped(times(reach::SUCCEEDED)), grouped(planned))];
        if times(reach::NOT_SENT) > 0 {
            parts.push(format!("{} not sent", grouped(times(reach::NOT_SENT))));
        }
        if let Some((reason, most)) = self.reasons.iter().max_by_key(|(_, times)| **times) {
            let share = if *most == times(reach::REFUSED) { String::new() } else { format!(", {}", grouped(*most)) };
            parts.push(format!("{} refused{share} with {}", grouped(times(reach::REFUSED)), readable(reason)));
        }
        parts.join(" · ")
    }
}

/// The status of a refusal, and the words of its body. A word with a digit is mostly an id or an amount, and becomes `*`.
pub(super) fn reason_of(status: u16, body: &str) -> String {
    let json = serde_json::from_str::<Value>(body).unwrap_or_default();
    let text = json.as_str().or_else(|| json["error"].as_str()).unwrap_or(if body == "null" { "" } else { body });
    let words =
        text.split_whitespace().map(|word| if word.contains(|it: char| it.is_ascii_digit()) { "*" } else { word });
    let words = clipped(&words.collect::<Vec<_>>().join(" "), REASON_CHARS_MAX);
    format!("{status} {words}").trim_end().to_owned()
}

/// The number and the name of the action of each operation.
pub(super) fn of_operations(plan: &crate::Plan, paths: &[String]) -> BTreeMap<u64, (u16, String)> {
    let (numbers, mut actions) = (plan.details.actions.clone(), BTreeMap::new());
    for operation in &plan.operations {
        // Ids and the numbers of actions count from 1. The number 0 means that the operation is of no action.
        if let Some(&number @ 1..) = (operation.id as usize).checked_sub(1).and_then(|place| numbers.get(place))
            && let Some(path) = paths.get(usize::from(number) - 1)
        {
            actions.insert(operation.id, (number, format!("{} {path}", operation.method_name())));
        }
    }
    actions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::report::Plain;

    #[test]
    fn two_actions_of_one_route_each_have_their_commonest_reason() {
        let (mut run, mut sum) = (ActionCounts::default(), ActionCounts::default());
        for body in [r#"{"error":"order7 is paid"}"#, r#"{"error":"order8 is paid"}"#, r#""too late""#] {
            run.count(2, "POST /pay", reach::REFUSED, Some(&reason_of(409, body)));
        }
        run.count(2, "POST /pay", reach::NOT_SENT, None);
        run.count(1, "POST /pay", reach::SUCCEEDED, Some("409 before a restore"));
        run.count(1, "POST /pay", reach::REFUSED, Some(&reason_of(404, "")));
        sum.add(&run);
        sum.add(&run);
        let plain = Plain::default();
        sum.print(&plain);
        assert_eq!(
            plain.text(),
            "actions     1. POST /pay  2 of 4 succeeded · 2 refused with 404\n            \
             2. POST /pay  0 of 8 succeeded · 2 not sent · 6 refused, 4 with 409 * is paid"
        );
    }
}
