//! Decides whether two failures are the same.
//!
//! One property may be broken by several mistakes. They are told apart by the *shape* of the message: its source locations and
//! its words, without the names, numbers and values of the particular run.

use std::collections::BTreeSet;

use dacapo_core::finding::Verdict;
use dacapo_properties::{PROMISES, Scenario, Violation, cluster};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    basics::cast::routes,
    findings::finding::released,
    plans::plan::Plan,
    runs::judging::pattern::{LINES, is_place},
};

/// The property that script errors violate. Each line of a script counts as one mistake, whatever values it fails with.
const SCRIPT_ERRORS: &str = "handlers_do_not_fail";

/// A kind of failure: a property, and the way in which it is broken. A shrunk plan must still fail in this way.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Failing {
    /// The property.
    pub property: String,
    /// The shape of the message. Without it, any way to break the property is the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<String>,
}

impl Failing {
    /// What this violation breaks.
    pub fn of(violation: &Violation) -> Self {
        Kinds::default().of(violation.property, &violation.message)
    }

    /// Whether this violation is the same failure.
    #[cfg(test)]
    pub(crate) fn is(&self, violation: &Violation) -> bool {
        Kinds::default().is(self, violation)
    }
}

/// Classifies the failures of some plans, and of the plans derived from them.
#[derive(Debug, Clone, Default)]
pub struct Kinds {
    /// Words that come from customers' requests. They say nothing about the kind of a failure.
    request_words: BTreeSet<String>,
    services: BTreeSet<String>,
    /// The routes of trials. All findings of one route and property are of one kind.
    routes: BTreeSet<String>,
}

impl Kinds {
    /// Creates a classifier for the failures of these plans.
    pub fn in_plans(scenario: &dyn Scenario, plans: &[&Plan]) -> Self {
        let routes = routes(scenario);
        let fixed = routes.values().flatten().flat_map(|route| words(route.path)).collect();
        let mut kinds = Self { services: routes.keys().map(ToString::to_string).collect(), ..Self::default() };
        for operation in plans.iter().flat_map(|plan| &plan.operations) {
            kinds.add_request(&operation.path, &operation.body, &fixed);
        }
        kinds.routes = plans.iter().filter_map(|plan| Some(plan.trial()?.route.clone())).collect();
        kinds
    }

    /// Collects the words in a request, except the `fixed` words of routes and the names of fields, which come from the code.
    fn add_request(&mut self, path: &str, body: &str, fixed: &BTreeSet<&str>) {
        self.request_words.extend(words(path).filter(|word| !fixed.contains(word)).map(str::to_owned));
        let mut values = vec![serde_json::from_str(body).unwrap_or_else(|_| Value::from(body))];
        while let Some(value) = values.pop() {
            match value {
                Value::String(text) => self.request_words.extend(words(&text).map(str::to_owned)),
                Value::Array(items) => values.extend(items),
                Value::Object(fields) => values.extend(fields.into_values()),
                _ => {}
            }
        }
    }

    /// The kind of a failure.
    pub fn of(&self, property: &str, message: &str) -> Failing {
        Failing { property: property.to_owned(), class: Some(self.shape(property, message)) }
    }

    /// Whether a violation is of this kind.
    pub fn is(&self, failing: &Failing, violation: &Violation) -> bool {
        failing.property == violation.property
            && failing.class.as_ref().is_none_or(|class| *class == self.shape(violation.property, &violation.message))
    }

    /// The sorted source locations and words of a message. Each occurs once, so a list has the same shape as one of its items.
    fn shape(&self, property: &str, message: &str) -> String {
        if let Some(route) = self.route_of(property, message) {
            return format!("{route} ");
        }
        let lines: Vec<&str> = message.lines().take(LINES).collect();
        let text = lines.join(" ");
        let tokens = |text| str::split_whitespace(text).map(|token| token.trim_matches(|c: char| !c.is_alphanumeric()));
        let mut shape: BTreeSet<&str> = tokens(&text).filter(|token| is_place(token)).collect();
        let plain = without_values(&text);
        if property != SCRIPT_ERRORS || shape.is_empty() {
            // Ignore names of event types and services if the bus failed, which treats all alike, or if there is a source location.
            let is_of_bus = PROMISES.iter().chain(cluster::PROMISES).any(|promise| promise.name == property);
            let skip_names = !shape.is_empty() || is_of_bus;
            let is_type_or_service = |token: &str| token.contains(char::is_uppercase) || self.services.contains(token);
            let is_ignored = |token: &str| {
                ["", "and"].contains(&token) || self.is_name(token) || (skip_names && is_type_or_service(token))
            };
            // Without its final `s`, a plural is the same word as its singular.
            shape.extend(tokens(&plain).filter(|token| !is_ignored(token)).map(|word| word.trim_end_matches('s')));
        }
        shape.into_iter().collect::<Vec<_>>().join(" ")
    }

    /// The route of a failure that a comparison with baselines has found, and otherwise `None`.
    fn route_of(&self, property: &str, message: &str) -> Option<&String> {
        // `starts_again` is also checked for every program, outside of such comparisons.
        if Verdict::named(property)? != Verdict::StartsAgain && self.routes.len() == 1 {
            return self.routes.first();
        }
        self.routes.iter().rfind(|route| released::summary(message, route).is_some())
    }

    /// Whether a word is an id or a value of some request.
    pub(crate) fn is_of_request(&self, word: &str) -> bool {
        self.request_words.contains(word)
    }

    fn is_name(&self, token: &str) -> bool {
        token.contains(char::is_numeric) || words(token).any(|word| self.is_of_request(word))
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// The text with a `#` for each JSON object and each text in double quotes.
fn without_values(text: &str) -> String {
    let (mut kept, mut depth, mut quoted) = (String::with_capacity(text.len()), 0_u32, false);
    for c in text.chars() {
        match c {
            '"' => quoted = !quoted,
            '{' if !quoted => depth += 1,
            '}' if !quoted => depth = depth.saturating_sub(1),
            _ if depth == 0 && !quoted => {
                kept.push(c);
                continue;
            }
            _ => continue,
        }
        // Only a quote or a brace gets here.
        if !kept.ends_with('#') {
            kept.push('#');
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violation(property: &'static str, message: &str) -> Violation {
        Violation { property, sentence: "it holds", step: 3, message: message.to_owned(), steps: vec![] }
    }

    fn same(one: &str, other: &str) -> bool {
        Failing::of(&violation("no_overdraft", one)).is(&violation("no_overdraft", other))
    }

    #[test]
    fn names_and_numbers_make_no_other_failure() {
        assert!(same("acc-3 holds -5, after 3 events", "acc-17 holds -120, after 12 events"));
        assert!(same("TookOut on acc-1@3 {\"pence\":3} leaves -1", "TookOut on acc-2@14 {\"pence\":[3]} leaves -9"));
        assert!(same("lost: a-1, a-2 and a-3", "lost: a-7"));
        assert!(!same("acc-3 holds -5", "acc-3 was closed twice"));
        assert!(!Failing::of(&violation("one", "a")).is(&violation("other", "a")));
    }

    #[test]
    fn what_customers_call_things_makes_no_other_failure() {
        let mut kinds = Kinds::default();
        kinds.add_request("/purses/ann/empty", r#"{"gone":["lou gold"]}"#, &["purses", "empty"].into());
        let ann = kinds.of("no_overdraft", "the purse of ann is empty");
        assert!(kinds.is(&ann, &violation("no_overdraft", "the purse of lou-gold is empty")));
        assert!(!kinds.is(&ann, &violation("no_overdraft", "the purse of eve is empty")), "nobody brought that name");
        assert!(!kinds.is(&ann, &violation("no_overdraft", "the purse of lou-gold is gone")));
    }

    #[test]
    fn types_of_events_distinguish_failures_of_services_but_not_those_of_the_bus() {
        assert!(!same("TookOut leaves -1", "PaidOut leaves -1"));
        assert!(same("TookOut leaves -1; sent at a.lua:4", "PaidOut leaves -1; sent at a.lua:4"));
        assert!(
            Failing::of(&violation("lane_order", "TookOut is early")).is(&violation("lane_order", "Paid is early"))
        );
    }

    #[test]
    fn a_line_of_a_script_is_one_mistake_whatever_it_fails_with() {
        let failing = Failing::of(&violation(SCRIPT_ERRORS, "shop-0: shop.lua:4: attempt to add a nil value"));
        assert!(failing.is(&violation(SCRIPT_ERRORS, "shop-1: shop.lua:4: attempt to add a table value")));
        assert!(!failing.is(&violation(SCRIPT_ERRORS, "shop-0: shop.lua:9: attempt to add a nil value")));
    }

    #[test]
    fn each_place_in_the_code_is_a_failure_of_its_own() {
        let at = |place: &str, words: &str| format!("panicked at {place}:\n{words}\nstack backtrace:\n  0: {words}");
        assert!(same(&at("core/src/feed.rs:12:5", "lane 17 is lost"), &at("core/src/feed.rs:12:5", "lane 4 is lost")));
        assert!(!same(&at("core/src/feed.rs:12:5", "lane 17 is lost"), &at("core/src/feed.rs:99:5", "lane 4 is lost")));
        assert!(!same(&at("core/src/feed.rs:12:5", "lane 17 is lost"), &at("core/src/feed.rs:12:5", "no lane")));
        assert!(!same("shop.lua:4: attempt to add a nil value", "shop.lua:9: attempt to add a nil value"));
    }
}
