//! Counts what the invariants of a campaign have judged, so that none passes merely by judging nothing.
//!
//! | finding | means |
//! |---|---|
//! | a declaration has had no id | inconclusive |
//! | a type of a declaration never came; most of its ids were undecided; an invariant reads a copy of a variable | a gap: inconclusive if strict |
//! | a type of another invariant never came; a type never had an id; a field was never there; a timer outlasts `within` | a doubt: a warning |
//!
//! A type or a field that is declared as untested is not reported.
//!
//! A passing campaign also lists what nothing judges: unnoticed [lies](super::lies), unwatched types, and rules without a verdict.
//! That is neither a gap nor a doubt.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    EventType,
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
    readable::readable,
};
use dacapo_picture::words::{count, grouped};
use dacapo_service::invariants::{Declaration, Reading, RoutePattern, Rule, RuleOutcome, RuleTally};
use serde::{Deserialize, Serialize};

use super::{LieTally, long_timers::LongTimer};
use crate::{basics::text::within, runs::judging::pattern::is_exempt};

/// Where the manual says how to judge more.
const REMEDY: &str = "see docs/guides/invariants.md";
const UNTRIED: &str = "no rule, and no lie tried: ";

/// The totals over one or more runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Coverage {
    rows: Vec<Row>,
    /// The types of all events.
    types: BTreeSet<String>,
    /// What the invariants' functions have looked at: types of events, fields and variables.
    reading: Reading,
    #[serde(skip_serializing_if = "LieTally::is_empty")]
    pub(crate) lies: LieTally,
    /// The types and paths that the workload leaves out on purpose.
    pub(crate) untested: Vec<String>,
}

/// What one declaration has judged. An id counts once in each run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Row {
    pub name: String,
    /// All ids but the forgotten ones.
    pub ids: u64,
    pub undecided: u64,
    /// The ids that are violated or stuck.
    pub violated: u64,
    pub forgotten: u64,
    /// How often each of its types was folded into an id.
    types: BTreeMap<String, u64>,
    ends: BTreeSet<String>,
    /// The former names of its types.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    aliases: BTreeSet<String>,
    /// The longest timer that outlasts its `within`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) long_timer: Option<LongTimer>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    rules: Vec<RuleRow>,
}

/// What one rule has judged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct RuleRow {
    name: String,
    /// The types of the events that the rule judges.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    types: BTreeSet<EventType>,
    #[serde(flatten)]
    tally: RuleTally,
}

impl RuleRow {
    fn of(rule: &Rule) -> Self {
        Self { name: rule.name.clone(), types: rule.types().cloned().collect(), tally: RuleTally::default() }
    }

    /// Formats the counts, as in `412 verdicts; none for 3, where a value is forgotten`.
    fn figures(&self) -> String {
        let skipped =
            self.tally.skipped.iter().map(|(why, n)| format!("; none for {}, where {}", grouped(*n), why.words()));
        count(self.tally.judged, "verdict", "verdicts") + &skipped.collect::<String>()
    }
}

impl Row {
    pub(super) fn of(declaration: &Declaration) -> Self {
        let types = declaration.types.iter().map(|it| (it.to_string(), 0)).collect();
        let ends = declaration.steps().into_iter().flat_map(|steps| &steps.ends).map(EventType::to_string).collect();
        let aliases = declaration.aliases().map(EventType::to_string).collect();
        let rules = declaration.rules.iter().map(RuleRow::of).collect();
        Self { name: declaration.name.clone(), types, ends, aliases, rules, ..Self::default() }
    }

    pub(super) fn count(&mut self, outcome: &RuleOutcome) {
        self.rules[outcome.rule].tally.count(outcome);
    }

    /// How many events and requests its rules have judged.
    pub(super) fn verdicts(&self) -> u64 {
        self.rules.iter().map(|rule| rule.tally.judged).sum()
    }

    fn looks_at(&self, name: &str) -> bool {
        let mut of_rules = self.rules.iter().flat_map(|rule| rule.types.iter().chain(&rule.tally.emits));
        self.types.contains_key(name) || self.aliases.contains(name) || of_rules.any(|it| it.as_str() == name)
    }

    pub(super) fn count_type(&mut self, name: &str) {
        if let Some(events) = self.types.get_mut(name) {
            *events += 1;
        }
    }

    /// Formats the counts, as in `120 ids judged, 3 undecided`.
    pub fn figures(&self) -> String {
        let judged = count(self.ids.saturating_sub(self.undecided), "id", "ids");
        let mut parts = vec![format!("{judged} judged, {} undecided", grouped(self.undecided))];
        if !self.rules.is_empty() {
            // A fold that has only rules has no ids.
            if self.types.is_empty() {
                parts.clear();
            }
            let rules = count(self.rules.len() as u64, "rule", "rules");
            parts.push(format!("{} of {rules}", count(self.verdicts(), "verdict", "verdicts")));
            let skipped: u64 = self.rules.iter().map(|rule| rule.tally.skipped_count()).sum();
            parts.extend((skipped > 0).then(|| format!("{} skipped", grouped(skipped))));
        }
        for (ids, words) in [(self.violated, "violated"), (self.forgotten, "forgotten")] {
            parts.extend((ids > 0).then(|| format!("{} {words}", grouped(ids))));
        }
        parts.join(", ")
    }
}

impl Coverage {
    pub(super) fn of_run(rows: Vec<Row>, types: BTreeSet<String>, reading: Reading) -> Self {
        Self { rows, types, reading, ..Self::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn has_log(&self) -> bool {
        !self.types.is_empty()
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for more in other.rows.iter().skip(self.rows.len()) {
            let (ends, aliases) = (more.ends.clone(), more.aliases.clone());
            self.rows.push(Row { name: more.name.clone(), ends, aliases, ..Row::default() });
        }
        for (row, more) in self.rows.iter_mut().zip(&other.rows) {
            row.ids += more.ids;
            row.undecided += more.undecided;
            row.violated += more.violated;
            row.forgotten += more.forgotten;
            for (name, events) in &more.types {
                *row.types.entry(name.clone()).or_default() += events;
            }
            row.long_timer = row.long_timer.take().max(more.long_timer.clone());
            for (index, rule) in more.rules.iter().enumerate() {
                match row.rules.get_mut(index) {
                    Some(known) => known.tally.add(&rule.tally),
                    None => row.rules.push(rule.clone()),
                }
            }
        }
        self.lies.add(&other.lies);
        self.types.extend(other.types.iter().cloned());
        self.reading.add(&other.reading);
        if self.untested.is_empty() {
            self.untested.clone_from(&other.untested);
        }
    }

    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// A line for each declaration.
    pub fn table(&self) -> Vec<String> {
        let width = self.rows.iter().map(|row| row.name.chars().count()).max().unwrap_or(0);
        self.rows.iter().map(|row| format!("{:<width$}  {}", row.name, row.figures())).collect()
    }

    /// The types of the services that no invariant names. It is empty where nothing is declared.
    pub fn unwatched(&self) -> Vec<&str> {
        let is_watched = |name: &String| {
            self.rows.iter().any(|row| row.looks_at(name))
                || self.reading.types.values().any(|types| types.contains(name))
                || self.reading.mentioned.contains(name)
        };
        let unwatched =
            self.types.iter().filter(|name| !self.rows.is_empty() && is_user_type(name) && !is_watched(name));
        unwatched.map(String::as_str).collect()
    }

    pub fn lies(&self) -> &LieTally {
        &self.lies
    }

    /// A line for each rule.
    pub fn table_of_rules(&self) -> Vec<String> {
        let rules = || self.rows.iter().flat_map(|row| &row.rules);
        let width = rules().map(|rule| rule.name.chars().count()).max().unwrap_or(0);
        rules().map(|rule| readable(&format!("{:<width$}  {}", rule.name, rule.figures())).into_owned()).collect()
    }

    /// The rules that have had no verdict, unless they are named as untested.
    pub fn idle_rules(&self) -> Vec<String> {
        // The name of a route's rule is a method and a path, and `untested` has only paths.
        let is_meant = |name: &str| is_exempt(&self.untested, name.split_once(' ').map_or(name, |(_, path)| path));
        let idle = self.rows.iter().flat_map(|row| &row.rules).filter(|it| it.tally.judged == 0 && !is_meant(&it.name));
        idle.map(|rule| readable(&rule.name).into_owned()).collect()
    }

    /// The `routes` that have no rule, and for which no lie was tried. The result is empty if nothing is declared.
    pub(crate) fn untried_among(&self, routes: BTreeSet<String>) -> Vec<String> {
        let with_rules = self.rows.iter().flat_map(|row| &row.rules).map(|rule| rule.name.as_str());
        let tried: Vec<RoutePattern> =
            with_rules.chain(self.lies.routes()).filter_map(|route| RoutePattern::parse(route).ok()).collect();
        let is_untried = |route: &String| {
            let (method, path) = route.split_once(' ').unwrap_or_default();
            !self.rows.is_empty() && tried.iter().all(|pattern| pattern.ids_in(method, path).is_none())
        };
        routes.into_iter().filter(is_untried).collect()
    }

    /// Summarises what nothing judges, in at most two lines of this width. `types` are the unwatched event types, and `hint`
    /// says how to see the full list.
    pub fn unjudged(&self, untried: &[String], types: &[&str], width: usize, hint: &str) -> Vec<String> {
        // The first line lists the unnoticed lies. The untried routes take their place if there are none, or else are counted.
        let (mut lies, remedy) = (self.lies.line(width), format!("{REMEDY}{hint}"));
        let mut before = String::new();
        if lies.is_empty() && !untried.is_empty() {
            lies = format!("{UNTRIED}{}", within(width.saturating_sub(UNTRIED.len()), untried));
        } else if !untried.is_empty() {
            before = format!("{} more not tried; ", untried.len());
        }
        let room = width.saturating_sub(before.len() + remedy.len() + "events ; ".len());
        let last = match types {
            [] if lies.is_empty() => return Vec::new(),
            [] => format!("{before}{remedy}"),
            _ => format!("{before}events {}; {remedy}", within(room, types)),
        };
        [lies, last].iter().filter(|line| !line.is_empty()).map(|line| readable(line).into_owned()).collect()
    }

    /// The full list of what nothing judges, with a line for each route.
    pub fn all_unjudged(&self, untried: &[String]) -> Vec<String> {
        let (mut lines, types) = (self.lies.all_lines(), self.unwatched());
        lines.extend(untried.iter().map(|route| format!("{UNTRIED}{route}")));
        lines.extend((!types.is_empty()).then(|| format!("events {}", types.join(", "))));
        lines.extend((!lines.is_empty()).then(|| REMEDY.to_owned()));
        lines.iter().map(|line| readable(line).into_owned()).collect()
    }

    /// Names the declarations that have had no id.
    pub(crate) fn idle(&self) -> Vec<String> {
        let idle = self.rows.iter().filter(|row| row.types.values().all(|events| *events == 0));
        let idle = idle.filter(|row| self.missing_types(row).next().is_some());
        idle.map(|row| format!("`{}` has judged no id", row.name)).collect()
    }

    pub(crate) fn gaps(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for row in &self.rows {
            for name in self.missing_types(row).filter(|name| !self.types.contains(*name)) {
                let role = if row.ends.contains(name) { "the ending " } else { "" };
                sentences.push(self.never_came(&row.name, role, name));
            }
            if row.undecided > row.ids / 2 {
                sentences.push(format!(
                    "`{}` has left most ids undecided, since a timer on one of their keys never stops; let the workload end it, \
                     or name the step in `waits_after`",
                    row.name
                ));
            }
        }
        sentences
    }

    /// The gaps that are about an invariant reading a copy of a variable. Even a single run shows these.
    pub(crate) fn copies(&self) -> Vec<String> {
        self.reading.copies()
    }

    pub(crate) fn doubts(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for row in &self.rows {
            for name in self.missing_types(row).filter(|name| self.types.contains(*name)) {
                sentences.push(format!("`{}` has seen no {name}, since `by` gave none of them an id", row.name));
            }
            sentences.extend(row.long_timer.as_ref().map(|timer| timer.warning(&row.name)));
        }
        for (invariant, types) in self.reading.types.iter().filter(|_| self.has_log()) {
            for name in types.difference(&self.types).filter(|name| self.may_be_missing(name)) {
                sentences.push(self.never_came(invariant, "", name));
            }
        }
        let mut reading = self.reading.clone();
        reading.excuse(|path| is_exempt(&self.untested, path));
        sentences.extend(reading.slips());
        sentences.iter().map(|sentence| readable(sentence).into_owned()).collect()
    }

    /// The types of a declaration that were never folded, and should have been.
    fn missing_types<'a>(&'a self, row: &'a Row) -> impl Iterator<Item = &'a String> {
        let missing = row.types.iter().filter(|(name, events)| **events == 0 && !is_exempt(&self.untested, name));
        missing.map(|(name, _)| name)
    }

    /// Whether `name` may be an event type. A function may compare any field called `type`, so the name must resemble a real
    /// type, at least in the case of its first letter.
    fn may_be_missing(&self, name: &str) -> bool {
        let is_capital = |name: &str| name.starts_with(char::is_uppercase);
        let has_peer = self.types.iter().any(|real| is_user_type(real) && is_capital(real) == is_capital(name));
        (has_peer || !Reading::hint(name, &self.types).is_empty()) && !is_exempt(&self.untested, name)
    }

    fn never_came(&self, invariant: &str, role: &str, name: &str) -> String {
        let real = self.types.iter().filter(|it| is_user_type(it) == is_user_type(name)).cloned().collect();
        format!("`{invariant}` names {role}{name}, which no run had{}", Reading::hint(name, &real))
    }
}

fn is_user_type(name: &str) -> bool {
    !name.starts_with(CALL_REQUESTED) && EventType::new(name.to_owned()).is_ok_and(|it| !is_bookkeeping(&it))
}
