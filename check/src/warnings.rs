//! Warns of declarations that judge less than they seem to. A *blind spot* also makes a check inconclusive.
//!
//! A monitor prints a sentence again whenever it changes, so no warning contains a count.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{EventType, calendar::rfc3339_millis, details::is_safe};
use dacapo_picture::words::span;
use dacapo_service::invariants::{Declaration, Reading, Rule, RuleTally, Skip};

use crate::{Snapshot, cache::Tally, shapes::LostField};

/// A declaration is slow if its calls take at least `SLOW_CALL_US` on average, and `SLOW_TOTAL_US` in total.
const SLOW_CALL_US: u64 = 1_000;
const SLOW_TOTAL_US: u64 = 1_000_000;

impl Snapshot<'_> {
    /// Names the first mistake of each declaration.
    pub fn mistakes(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for (declaration, tally) in self.declarations() {
            let Some(mistake) = &tally.mistake else { continue };
            let effect = if tally.is_stopped() { "judges no further event" } else { "judges no id that meets it" };
            sentences.push(format!("`{}` has a mistake, and {effect}: {mistake}", declaration.name));
        }
        sentences
    }

    /// All warnings.
    pub fn warnings(&self) -> Vec<String> {
        let logged: BTreeSet<String> = self.service_types().map(|(name, _)| name.to_string()).collect();
        let mut sentences = self.rules.malformed_acceptances.clone();
        if logged.is_empty() {
            sentences.push("the log has no event of a service or a publisher yet".to_owned());
        }
        for (declaration, tally) in self.declarations().filter(|(_, tally)| !tally.is_stopped() && !logged.is_empty()) {
            let name = &declaration.name;
            if self.is_idle(declaration, tally) {
                sentences.push(format!("`{name}` has judged no id"));
            }
            for missing in declaration.types.difference(&tally.types) {
                sentences.push(self.missing_type(name, missing, &logged));
            }
            if declaration.demands_rest() && declaration.within.is_none() {
                sentences.push(format!("`{name}` has no `within`, so none of its ids is ever stuck"));
            }
            sentences.extend(self.lost_fields(declaration, tally));
            sentences.extend(self.rules_without_verdicts(declaration, tally));
        }
        sentences.extend(self.slow_warnings());
        sentences.extend(self.reading().slips());
        sentences.extend(self.lost_variables());
        for name in self.not_run() {
            sentences.push(format!("`{name}` is judged only in simulations; write it as a workflow, or with a table"));
        }
        sentences
    }

    /// Says why the log may have a violation that the check cannot see, unless the rules name that as untested.
    pub(crate) fn blind_spot(&self) -> Option<String> {
        let excuse = |name: &str| format!("if that is meant, add bus:untested({name:?})");
        if let Some((idle, _)) = self.declarations().find(|(declaration, tally)| self.is_idle(declaration, tally)) {
            return Some(format!("an invariant has judged no id: `{}`; {}", idle.name, excuse(&idle.name)));
        }
        if !self.declarations().any(|(_, tally)| tally.has_judged()) {
            return Some("no invariant has judged an id".to_owned());
        }
        if !self.lost_variables().is_empty() {
            return Some("an invariant keeps a value outside its state".to_owned());
        }
        if let Some(name) = self.not_run().next() {
            return Some(format!("`{name}` is judged only in simulations; {}", excuse(name)));
        }
        let reading = self.reading();
        let (name, path) = reading.never_there().find(|(_, path)| path.starts_with("event."))?;
        Some(format!("`{name}` reads {path}, which no event has had; {}", excuse(path)))
    }

    /// Whether a declaration has judged nothing, although a log can have something for it. No read is recorded.
    fn is_idle(&self, declaration: &Declaration, tally: &Tally) -> bool {
        let is_of_reads = declaration.types.is_empty() && declaration.rules.iter().all(is_of_read);
        !tally.has_judged() && !is_of_reads && !self.rules.is_untested(&declaration.name)
    }

    fn not_run(&self) -> impl Iterator<Item = &String> {
        self.rules.not_run.iter().filter(|name| !self.rules.is_untested(name))
    }

    /// What the functions have read, without the fields that are absent on purpose.
    fn reading(&self) -> Reading {
        let mut reading = self.head.reading.clone();
        reading.excuse(|path| self.rules.is_untested(path));
        reading
    }

    /// Names the variables that declarations change. The cache does not have them, so no verdict can be trusted.
    pub fn lost_variables(&self) -> Vec<String> {
        self.head.reading.copies()
    }

    /// Names the slow declarations.
    pub(crate) fn slow_warnings(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for (declaration, tally) in self.declarations() {
            if tally.spent_us >= SLOW_TOTAL_US.max(tally.turns * SLOW_CALL_US) && tally.mistake.is_none() {
                let (name, limit) = (&declaration.name, span(SLOW_CALL_US));
                sentences.push(format!("`{name}` is slow: a call takes more than {limit}"));
            }
        }
        sentences
    }

    /// Warns of the rules that cannot judge a real log, either never or not always.
    fn rules_without_verdicts(&self, declaration: &Declaration, tally: &Tally) -> Vec<String> {
        let (mut reads, mut idle, mut skipping) = (Vec::new(), Vec::new(), BTreeMap::<Skip, Vec<&str>>::new());
        for (rule, RuleTally { judged, skipped, .. }) in declaration.rules.iter().zip(&tally.rules) {
            let name = rule.name.as_str();
            for skip in skipped.keys() {
                skipping.entry(*skip).or_default().push(name);
            }
            if *judged > 0 || !skipped.is_empty() {
                continue;
            }
            // The name of a rule for a route is its method and its path.
            let path = name.split_once(' ').map_or(name, |(_, path)| path);
            if is_of_read(rule) {
                reads.push(name);
            } else if !self.rules.is_untested(path) {
                idle.push(name);
            }
        }
        let (name, mut sentences) = (&declaration.name, Vec::new());
        if !reads.is_empty() {
            sentences
                .push(format!("`{name}` judges {} only in simulations, since no read is recorded", reads.join(", ")));
        }
        if !idle.is_empty() {
            sentences
                .push(format!("`{name}` has rules that no event or recorded request has reached: {}", idle.join(", ")));
        }
        for (skip, rules) in skipping {
            sentences.push(format!("`{name}` has no verdict where {}: {}", skip.words(), rules.join(", ")));
        }
        sentences
    }

    fn missing_type(&self, name: &str, missing: &EventType, real: &BTreeSet<String>) -> String {
        if self.head.types.contains_key(missing) {
            format!("`{name}` has seen no {missing}, since `by` gave none of them an id")
        } else {
            format!("`{name}` names {missing}, which is not in the log{}", Reading::hint(missing.as_str(), real))
        }
    }

    /// Warns of fields that the declaration has read and found absent, and that events of its types no longer have.
    fn lost_fields(&self, declaration: &Declaration, tally: &Tally) -> Vec<String> {
        let name = &declaration.name;
        let is_missed = |path: &str| {
            let mut by_script = self.head.reading.fields.get(name).into_iter().flat_map(|groups| groups.values());
            let by_closure = path.strip_prefix("event.data.").is_some_and(|field| tally.missed.contains(field));
            by_closure || by_script.any(|fields| fields.missed.contains(path))
        };
        let mut sentences = Vec::new();
        for (event_type, shape) in self.head.shapes.iter().filter(|(it, _)| declaration.types.contains(*it)) {
            for LostField { path, last_time, successor } in shape.lost_fields() {
                if !is_missed(&path) || self.rules.is_untested(&path) {
                    continue;
                }
                let advice = successor.map_or_default(|new| format!("; if it is `{new}` now, read that first"));
                let since = rfc3339_millis(last_time);
                sentences.push(format!("`{name}` reads {path}, which no {event_type} has had since {since}{advice}"));
            }
        }
        sentences
    }
}

impl Tally {
    /// A fold that has only rules has no ids.
    fn has_judged(&self) -> bool {
        self.ids > 0 || self.rules.iter().any(|rule| rule.judged > 0)
    }
}

fn is_of_read(rule: &Rule) -> bool {
    rule.route().is_some_and(|route| is_safe(route.method()))
}
