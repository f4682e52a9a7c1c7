//! Counts, for each route, the trials of a recorded test and their findings, and prints that as a table.
//! Each run fills its own `Routes`; `add` then sums these up for the campaign.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_core::{
    finding::{self, Diagnosis, Finding, Severity, Verdict, as_text, reworded, whole_sentences, with_expected},
    readable::readable,
    trace::{InProgram, Meeting, Overlap, Record, What},
};
use dacapo_picture::words::{count, shortened};
use serde::{Deserialize, Serialize};

use super::{
    Warning,
    races::{Gaps, Races},
};
use crate::{
    basics::cast::simulator::simulator,
    findings::{
        finding::released,
        report::{Layout, Printer, Style},
    },
    runs::judging::ledger::{Claim, Claims, Ledger, Reason, State, Weight, some_names},
};

const ROUTE_CHARS_MAX: usize = 64;

/// At most this many reasons for what was not tested are printed below the table.
const REASONS_MAX: usize = 6;

/// The trials and findings of one or more runs, by route.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
#[expect(clippy::struct_field_names, reason = "journals and `--json` have these names")]
pub struct Routes {
    routes: BTreeMap<String, Route>,
    /// The warnings by their heading, and then by the route or host that they are about.
    warnings: BTreeMap<String, BTreeMap<String, Instance>>,
    /// The trials that did not do what they aimed at, as (seed, reason).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    void: Vec<(u64, Reason)>,
    /// The hosts whose circumstances did not happen.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    missed_hosts: BTreeSet<String>,
    /// The seeds of the races whose held step was never reached.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    missed_holds: BTreeSet<u64>,
    /// Only the value for a whole campaign has a ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    ledger: Option<Ledger>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Route {
    /// The number of races, not counting those whose requests were not served at the same time.
    raced: u64,
    #[serde(default, skip_serializing_if = "Races::is_empty")]
    races: Races,
    /// If the route can race only with a copy of its request, the reason why that proves nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    only_copy: Option<String>,
    #[serde(rename = "struck")]
    crashes: u64,
    violations: BTreeSet<String>,
    /// The properties that are in doubt. Each is a gap.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    findings: BTreeSet<String>,
    has_warning: bool,
    /// One of its trials has missed its step, or could not read its rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_blind_trial: bool,
    /// If no trial of the route has shown anything, the reason for that.
    untested: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    kinds: BTreeMap<TrialKind, Trials>,
}

/// How many trials of one kind a route has had.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Trials {
    run: u64,
    failed: u64,
}

/// The column in which a [kind of trial](finding::TrialKind) is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TrialKind {
    Hold,
    Timing,
    Provider,
    Strike,
    Webhook,
    Circumstance,
}

/// A route, as a page shows it.
#[derive(Debug, Clone, Copy)]
pub struct RouteRow<'a> {
    pub name: &'a str,
    route: &'a Route,
}

impl From<finding::TrialKind> for TrialKind {
    fn from(kind: finding::TrialKind) -> Self {
        use finding::TrialKind as Kind;
        match kind {
            Kind::Hold | Kind::Delay => Self::Hold,
            Kind::Timing => Self::Timing,
            Kind::SlowCall | Kind::Unavailable | Kind::Silence => Self::Provider,
            Kind::Strike => Self::Strike,
            Kind::Twice | Kind::Swapped => Self::Webhook,
            Kind::Circumstance => Self::Circumstance,
        }
    }
}

impl<'a> RouteRow<'a> {
    /// How many trials of this kind were run, and how many of them failed.
    pub fn trials(self, kind: TrialKind) -> Option<(u64, u64)> {
        self.route.kinds.get(&kind).map(|trials| (trials.run, trials.failed))
    }

    /// If no trial of the route has shown anything, the reason for that.
    pub fn untested(self) -> Option<&'a str> {
        self.route.untested.as_deref().filter(|_| self.route.violations.is_empty())
    }

    /// A sentence that the route was not raced, or only in part, and why.
    pub fn not_raced(self) -> Option<String> {
        self.route.races.shortfall().or_else(|| self.route.only_copy.clone())
    }

    /// Whether its holds prove nothing, since no rival got in.
    pub fn was_held_in_vain(self) -> bool {
        self.route.races.was_held_in_vain()
    }

    /// Whether any of its races counts.
    pub const fn was_raced(self) -> bool {
        self.route.raced > 0 && self.route.only_copy.is_none()
    }

    pub const fn has_warning(self) -> bool {
        self.route.has_warning
    }
}

/// The first trial with a warning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Instance {
    /// Journals of 0.4.0 and earlier have the property only in the heading.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    property: Option<Verdict>,
    seed: Option<u64>,
    text: String,
    /// Only a gap has a story.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    story: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    diagnosis: Option<Diagnosis>,
}

impl Instance {
    fn has_lines_of(&self, other: &Self) -> bool {
        self.diagnosis.as_ref().zip(other.diagnosis.as_ref()).is_some_and(|(own, other)| own.has_lines_of(other))
    }

    fn as_warning(&self, heading: &str, about: &str) -> Warning {
        let property = self.property.or_else(|| released::warned_of(heading)).map_or("trial", Verdict::name);
        let text = format!("{heading}\n  {}", self.describe().replace('\n', "\n  "));
        let (about, diagnosis) = (Some(about.to_owned()), self.diagnosis.clone());
        Warning { about, trial: self.seed, diagnosis, ..Warning::new(property, text) }
    }

    /// Its story, or else one sentence.
    fn describe(&self) -> String {
        let seed = self.seed.map_or_default(|seed| format!(" (trial {seed})"));
        let (first, rest) = self.story.split_first().unwrap_or((&self.text, &[]));
        let rest = rest.iter().map(|line| readable(line).to_string());
        [format!("{}{seed}", readable(&reworded(first)))].into_iter().chain(rest).collect::<Vec<_>>().join("\n")
    }
}

/// Lists routes or hosts with their seeds, as in `POST /orders in trial 3, …`.
fn with_seeds<'a>(instances: impl Iterator<Item = (&'a String, &'a Instance)>) -> String {
    let with_seed = |(about, instance): (&String, &Instance)| match instance.seed {
        Some(seed) => format!("{} in trial {seed}", readable(about)),
        None => readable(about).to_string(),
    };
    instances.map(with_seed).collect::<Vec<_>>().join(", ")
}

/// Prints a warning with each of its stories. Without stories, it is described once, and its other routes are only named.
fn print_warning(out: &dyn Printer, heading: &str, instances: &BTreeMap<String, Instance>) {
    out.print(Layout::Sentence, &format!("{} {}", out.styled(Style::Strong, &"WARNING"), reworded(heading)));
    let mut others = Vec::new();
    let mut rest: VecDeque<_> = instances.iter().collect();
    while let Some((about, instance)) = rest.pop_front() {
        let is_first = instances.keys().next() == Some(about);
        if !is_first && instance.story.is_empty() {
            others.push((about, instance));
            continue;
        }
        instance.describe().lines().for_each(|line| out.print(Layout::Item, &format!("  {line}")));
        let same: VecDeque<_>;
        (same, rest) = rest.into_iter().partition(|(_, other)| instance.has_lines_of(other));
        if !same.is_empty() {
            out.print(Layout::Item, &format!("  The same lines cause it for {}.", with_seeds(same.into_iter())));
        }
    }
    if !others.is_empty() {
        out.print(Layout::Item, &format!("  also {}", with_seeds(others.into_iter())));
    }
    out.blank();
}

impl Routes {
    pub fn is_empty(&self) -> bool {
        self.routes.is_empty()
    }

    /// Adds a route that has had no trial, with the reason. One that has had some stays as it is.
    pub(crate) fn add_untried(&mut self, route: &str, why: &str) {
        self.routes.entry(route.to_owned()).or_insert(Route { untested: Some(why.to_owned()), ..Route::default() });
    }

    /// Adds the violation of a trial of which nothing else is known.
    pub(crate) fn add_violation(&mut self, route: &str, property: &str) {
        let route = self.routes.entry(route.to_owned()).or_default();
        route.violations.insert(property.to_owned());
        route.untested = None;
    }

    /// Settles the claims of a campaign in which the trials of these seeds have run.
    pub(crate) fn settle(&mut self, claims: &Claims, seeds: impl Iterator<Item = u64>) {
        let void: BTreeMap<u64, Reason> = self.void.iter().cloned().collect();
        let mut claims = claims.clone();
        claims.rivals.iter_mut().for_each(|rival| rival.demand_a_hold(&self.missed_holds));
        // A route without any finding is marked if it could race only with a copy of its request.
        for Claim { name, otherwise, .. } in &claims.rivals {
            if let State::LeftOut(reason) = otherwise
                && reason.is_only_copy()
                && let Some(route) = self.routes.get_mut(name)
                && route.violations.is_empty()
                && route.findings.is_empty()
            {
                route.only_copy = Some(reason.why.clone());
            }
        }
        self.ledger = Some(claims.settle(&seeds.map(|seed| (seed, void.get(&seed).cloned())).collect()));
    }

    pub const fn ledger(&self) -> Option<&Ledger> {
        self.ledger.as_ref()
    }

    /// What was not tested, as (names, reason), for each reason that a user should know and that the table does not show.
    pub fn omissions(&self) -> Vec<(String, &str)> {
        let mut lines = Vec::new();
        for (Reason { why, .. }, mut names) in self.left_out(Weight::Named) {
            names.retain(|name| self.routes.get(*name).is_none_or(|route| route.untested.as_ref() != Some(why)));
            if !names.is_empty() {
                lines.push((some_names(names), why.as_str()));
            }
        }
        lines
    }

    /// Names what was not tested, for the campaign's last line. What a longer campaign would try is left out.
    pub fn not_tested(&self) -> Option<String> {
        let pending = Reason::pending().why;
        let untested = self.rows().filter(|row| row.untested().is_some_and(|why| why != pending));
        let mut names: Vec<&str> = untested.map(|row| row.name).collect();
        names.extend(self.left_out(Weight::Named).flat_map(|(_, names)| names));
        let races: Vec<String> = self
            .rows()
            .filter(|row| row.route.races.falls_short() && !names.contains(&row.name))
            .map(|row| format!("races of {}", row.name))
            .collect();
        let missed: Vec<String> = self.missed_hosts.iter().map(|host| format!("a circumstance of {host}")).collect();
        names.extend(races.iter().chain(&missed).map(String::as_str));
        (!names.is_empty()).then(|| some_names(names))
    }

    fn left_out(&self, least: Weight) -> impl Iterator<Item = (&Reason, Vec<&str>)> {
        self.ledger.iter().flat_map(move |ledger| ledger.omissions(least))
    }

    pub fn rows(&self) -> impl Iterator<Item = RouteRow<'_>> {
        self.routes.iter().map(|(name, route)| RouteRow { name, route })
    }

    /// A warning for each heading and each route or host that has it.
    pub(super) fn findings(&self) -> Vec<Warning> {
        let mut all = Vec::new();
        for (heading, instances) in &self.warnings {
            all.extend(instances.iter().map(|(about, instance)| instance.as_warning(heading, about)));
        }
        all
    }

    /// Prints the table, and then the warnings.
    pub(crate) fn print(&self, out: &dyn Printer) {
        self.print_table(out);
        for (heading, instances) in &self.warnings {
            print_warning(out, heading, instances);
        }
    }

    /// Prints a line for each route.
    pub fn print_table(&self, out: &dyn Printer) {
        let name = |route: &str| shortened(&readable(route), ROUTE_CHARS_MAX);
        let Some(width) = self.routes.keys().map(|route| name(route).chars().count()).max() else { return };
        out.blank();
        out.print(Layout::Item, &out.styled(Style::Faint, &format!("  {:width$}  races  faults  findings", "route")));
        for (route, counts) in &self.routes {
            let Route { raced, races, only_copy, crashes, violations, findings, has_warning, untested, kinds, .. } =
                counts;
            let violated = violations.iter().map(|name| out.styled(Style::Bad, name));
            let found =
                findings.difference(violations).map(|name| format!("{} (in doubt)", out.styled(Style::Strong, name)));
            let named: Vec<String> = violated.chain(found).collect();
            let has_only_circumstances = kinds.keys().eq([&TrialKind::Circumstance]);
            let findings = match untested {
                _ if !named.is_empty() => named.join(", "),
                Some(why) => format!("{}: {}", out.styled(Style::Strong, &"untested"), reworded(why)),
                None if only_copy.is_some() && !races.falls_short() => "not raced: a copy changes nothing".to_owned(),
                None if !has_warning && has_only_circumstances => {
                    format!("none in {}", count(kinds[&TrialKind::Circumstance].run, "circumstance", "circumstances"))
                }
                None => {
                    races.shortfall().unwrap_or_else(|| if *has_warning { "only warnings" } else { "none" }.to_owned())
                }
            };
            out.print(Layout::Item, &format!("  {:width$}  {raced:5}  {crashes:6}  {findings}", name(route)));
        }
        out.blank();
        self.print_ledger(out);
    }

    fn print_ledger(&self, out: &dyn Printer) {
        let Some(ledger) = &self.ledger else { return };
        for (label, account) in ledger.accounts() {
            let why = account.why_left_out().map_or_default(|why| format!(" ({why})"));
            out.print(Layout::Status(label), &format!("{}{why}", account.sums()));
        }
        let circumstances: u64 = self.rows().filter_map(|row| Some(row.trials(TrialKind::Circumstance)?.0)).sum();
        if circumstances > 0 {
            let tried = count(circumstances, "circumstance", "circumstances");
            out.print(
                Layout::Status("also tried"),
                &format!("{tried} of production, such as a second click or a restart"),
            );
        }
        let omissions = self.omissions();
        for (names, why) in omissions.iter().take(REASONS_MAX) {
            out.print(Layout::Status("not tested"), &format!("{names}: {}", readable(why)));
        }
        if omissions.len() > REASONS_MAX {
            let more = count((omissions.len() - REASONS_MAX) as u64, "more reason", "more reasons");
            out.print(Layout::Status("not tested"), &format!("the page and --json have {more}"));
        }
        out.blank();
    }

    /// Records that this single run did not do what it aimed at, so that it does not count as a trial. `conclude` sets the seed.
    fn discount(&mut self, reason: Reason) {
        self.void = vec![(0, reason)];
    }

    /// Processes a record of this single run.
    pub fn observe(&mut self, record: &Record) {
        match &record.what {
            What::Program(InProgram::Trial { route, is_race, untested }) => {
                let tried = Route { raced: (*is_race).into(), untested: untested.clone(), ..Route::default() };
                self.routes.insert(route.clone(), tried);
            }
            What::Program(InProgram::Raced(meeting)) => self.count_race(meeting),
            What::FaultBegun { .. } => self.routes.values_mut().for_each(|route| route.crashes = 1),
            // The simulator makes a provider fail without a fault in the plan, so its own record counts instead.
            What::Said { .. } if record.node == simulator() => {
                self.routes.values_mut().filter(|route| route.raced == 0).for_each(|route| route.crashes = 1);
            }
            What::Program(InProgram::Found(finding)) => {
                if finding.severity != Severity::Warning && !finding.verdict.is_blind() {
                    self.routes.values_mut().for_each(|route| route.races.prove());
                }
                if finding.severity != Severity::Violation {
                    self.warn(finding);
                }
            }
            _ => {}
        }
    }

    fn count_race(&mut self, meeting: &Meeting) {
        for route in self.routes.values_mut() {
            route.races = Races::of(meeting);
            route.raced = route.races.met();
        }
        if meeting.overlap != Overlap::Met {
            // A timing may miss by chance. If all timings of a route do, its gaps report that.
            let weight = if meeting.is_held && !meeting.is_deployed_so { Weight::Named } else { Weight::Harmless };
            self.discount(Reason::new(weight, meeting.to_string()));
            let has_missed_hold = weight == Weight::Named && meeting.overlap == Overlap::Apart;
            // `conclude` replaces the 0 with the seed.
            self.missed_holds.extend(has_missed_hold.then_some(0));
        }
    }

    fn unraced(&self) -> Gaps<'_> {
        Gaps::of(&self.routes.iter().map(|(name, route)| (name.as_str(), &route.races)).collect::<Vec<_>>())
    }

    fn warn(&mut self, finding: &Finding) {
        for route in self.routes.values_mut() {
            route.has_warning = true;
            // A *blind* trial has missed its step, or could not read its rows.
            route.has_blind_trial |= finding.verdict.is_blind();
            route.findings.extend((finding.severity == Severity::Gap).then(|| finding.verdict.name().to_owned()));
        }
        if finding.verdict.is_blind() && self.void.is_empty() {
            self.discount(Reason::new(Weight::Named, reworded(finding.verdict.words().1)));
        }
        self.missed_hosts.extend(finding.host.clone().filter(|_| finding.verdict == Verdict::StepIsMissed));
        let (heading, about) = released::warning_of(finding);
        let text = with_expected(&finding.to_string(), &finding.story);
        let mut instance =
            Instance { property: Some(finding.verdict), seed: None, text, story: Vec::new(), diagnosis: None };
        if finding.severity == Severity::Gap && !finding.verdict.is_blind() {
            let diagnosis = Diagnosis::of(finding);
            instance.story = diagnosis.title.iter().cloned().chain(as_text(&whole_sentences(&finding.story))).collect();
            instance.diagnosis = Some(diagnosis);
        }
        self.warnings.entry(heading).or_default().insert(about, instance);
    }

    /// Records the seed of this single run, and the property that it violated, if any.
    pub fn conclude(&mut self, seed: u64, violated: Option<&str>) {
        // A trial with a violation counts, even if it has missed its aim.
        self.void = self.void.drain(..).filter(|_| violated.is_none()).map(|(_, reason)| (seed, reason)).collect();
        self.missed_holds = self.missed_holds.iter().filter(|_| violated.is_none()).map(|_| seed).collect();
        self.warnings.values_mut().flat_map(BTreeMap::values_mut).for_each(|instance| instance.seed = Some(seed));
        self.routes.values_mut().for_each(|route| route.violations.extend(violated.map(str::to_owned)));
    }

    /// Records that the finding of this single run is accepted, and so is no gap.
    pub(crate) fn accept_warning(&mut self) {
        self.warnings.clear();
        for route in self.routes.values_mut() {
            let names = std::mem::take(&mut route.findings);
            route.violations.extend(names.iter().map(|name| format!("{name} (accepted)")));
            route.has_warning = false;
        }
    }

    /// Counts this single run, if it is a trial.
    pub(crate) fn count(&mut self, kind: Option<TrialKind>, has_failed: bool) {
        for route in self.routes.values_mut() {
            // A circumstance is no fault, even if it restarts a host.
            if kind == Some(TrialKind::Circumstance) {
                route.crashes = 0;
            }
            route.kinds.extend(kind.map(|kind| (kind, Trials { run: 1, failed: has_failed.into() })));
        }
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.void.extend_from_slice(&other.void);
        self.missed_holds.extend(&other.missed_holds);
        self.missed_hosts.extend(other.missed_hosts.iter().cloned());
        for (name, more) in &other.routes {
            let new = || Route { untested: more.untested.clone(), ..Route::default() };
            let route = self.routes.entry(name.clone()).or_insert_with(new);
            // Webhooks, and races of earlier revisions, are simply summed. A hold may invalidate races that timings have counted.
            let others = (route.raced + more.raced).saturating_sub(route.races.met() + more.races.met());
            route.races.add(&more.races);
            route.raced = others + route.races.met();
            route.crashes += more.crashes;
            route.violations.extend(more.violations.clone());
            route.findings.extend(more.findings.clone());
            for (kind, more) in &more.kinds {
                let trials = route.kinds.entry(*kind).or_default();
                *trials = Trials { run: trials.run + more.run, failed: trials.failed + more.failed };
            }
            route.has_warning |= more.has_warning;
            route.has_blind_trial |= more.has_blind_trial;
            // `None` is the least value, so a route stays untested only if it is untested in both.
            route.untested = route.untested.take().min(more.untested.clone());
        }
        for (name, instances) in &other.warnings {
            for (about, instance) in instances {
                let first = self.warnings.entry(name.clone()).or_default().entry(about.clone());
                let first = first.or_insert_with(|| instance.clone());
                // Prefer the instance that has a story, and then the lowest seed.
                if (instance.story.is_empty(), instance.seed) < (first.story.is_empty(), first.seed) {
                    first.clone_from(instance);
                }
            }
        }
    }

    /// A sentence for each property of a route that is in doubt.
    pub(crate) fn doubts(&self) -> impl Iterator<Item = String> {
        self.routes.iter().flat_map(|(name, route)| {
            route.findings.iter().map(move |property| format!("{} is in doubt: {property}", readable(name)))
        })
    }

    /// The properties that a journal of 0.8.0 has as warnings, since only a strict campaign failed for them.
    pub(super) fn failed_only_if_strict(&self) -> impl Iterator<Item = &str> {
        const HEADING: &str = " does not hold, which fails a campaign with --strict: ";
        self.warnings.keys().filter_map(|heading| Some(heading.split_once(HEADING)?.0))
    }

    /// The numbers of trials: [races, whether or not they met; trials with a fault].
    pub fn totals(&self) -> [u64; 2] {
        self.routes.values().fold([0, 0], |[raced, crashes], route| {
            [raced + route.raced + route.races.unmet(), crashes + route.crashes]
        })
    }

    /// Whether a trial has missed its step, or could not read its rows.
    pub fn has_blind_trial(&self) -> bool {
        // The journal of an earlier release says so only in a heading.
        self.routes.values().any(|route| route.has_blind_trial)
            || self.warnings.keys().filter_map(|heading| released::warned_of(heading)).any(Verdict::is_blind)
    }

    fn untested(&self) -> usize {
        self.routes.values().filter(|route| route.untested.is_some()).count()
    }

    /// A sentence that nothing was tested, if that is so.
    pub(super) fn nothing_tested(&self) -> Option<String> {
        const NOTHING: &str =
            "no request could be tested; let the test change something, and then read what it has changed";
        const NOT_YET: &str = "no request could be tested so far; run more trials";
        let mut requests = self.ledger.iter().flat_map(|ledger| &ledger.requests.entries);
        let has_more = requests.any(|it| matches!(it.state, State::LeftOut(Reason { weight: Weight::Pending, .. })));
        (!self.is_empty() && self.untested() == self.routes.len())
            .then(|| if has_more { NOT_YET } else { NOTHING }.to_owned())
    }

    /// Sentences on the routes that were not tested, if others were, and on the other gaps.
    pub(super) fn gaps(&self) -> Vec<String> {
        let untested: Vec<&str> = self.rows().filter(|row| row.untested().is_some()).map(|row| row.name).collect();
        let (all, mut gaps) = (self.routes.len(), Vec::new());
        if !untested.is_empty() && self.untested() < all {
            let routes = count(untested.len() as u64, "route", "routes");
            gaps.push(format!("{routes} of {all} untested: {}", some_names(untested)));
        }
        let mut names: Vec<&str> = self.left_out(Weight::Gap).flat_map(|(_, names)| names).collect();
        names.retain(|name| self.routes.get(*name).is_none_or(|route| route.untested.is_none()));
        if !names.is_empty() {
            gaps.push(format!("this was not tested: {}", some_names(names)));
        }
        gaps.extend(self.unraced().sentences());
        gaps
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::report::Plain;

    #[test]
    fn a_timing_does_not_try_a_pair_whose_holds_have_all_missed() {
        for (second_hold, tried, gaps) in [(Overlap::Apart, 0, 1), (Overlap::Met, 1, 0)] {
            let mut all = Routes::default();
            for (seed, overlap, is_held) in
                [(1, Overlap::Apart, true), (2, second_hold, true), (3, Overlap::Met, false)]
            {
                let mut one = Routes::default();
                one.count_race(&Meeting::new(overlap, "app".to_owned(), is_held, false));
                one.conclude(seed, None);
                all.add(&one);
            }
            let mut pair = Claim::new("POST /a against POST /b", State::LeftOut(Reason::pending()));
            (pair.seeds, pair.holds) = (vec![1, 2, 3], vec![1, 2]);
            all.settle(&Claims { requests: Vec::new(), rivals: vec![pair] }, 1..=3);
            assert_eq!((all.ledger().unwrap().rivals.tried, all.gaps().len()), (tried, gaps));
        }
    }

    #[test]
    fn a_warning_of_an_older_journal_gets_its_property_from_its_heading() {
        let instances = serde_json::json!({ "POST /a": { "seed": 3, "text": "was sent" } });
        let strict = "again_as_once does not hold, which fails a campaign with --strict: once";
        let journal = serde_json::json!({ "warnings": { strict: instances, "call_in_doubt: lost": instances } });
        let warnings = serde_json::from_value::<Routes>(journal).unwrap().findings();
        let typed: Vec<_> = warnings.iter().map(|it| it.property.as_str()).collect();
        assert_eq!(typed, ["again_as_once", "call_in_doubt"]);
    }

    #[test]
    fn a_doubt_is_no_violation_that_an_older_release_has_passed() {
        let instances = serde_json::json!({ "POST /a": { "seed": 3, "text": "was sent" } });
        let strict = "again_as_once does not hold, which fails a campaign with --strict: once";
        let journal =
            serde_json::json!({ "warnings": { strict: instances, "one_is_refused is in doubt: one": instances } });
        let routes = serde_json::from_value::<Routes>(journal).unwrap();
        assert_eq!(routes.failed_only_if_strict().collect::<Vec<_>>(), ["again_as_once"]);
    }

    #[test]
    fn the_table_says_why_something_was_left_out() {
        let (mut routes, out) = (Routes::default(), Plain::default());
        routes.add_untried("POST /a", &Reason::pending().why);
        let reasons = [Reason::pending(), Reason::pending(), Reason::new(Weight::Harmless, "it is refused")];
        let rivals = reasons.map(|reason| Claim::new("POST /a against POST /b", State::LeftOut(reason))).to_vec();
        routes.settle(&Claims { requests: Vec::new(), rivals }, 1..=1);
        routes.print_table(&out);
        let text = out.text();
        assert!(text.contains("untested: its trials have not run yet"), "{text}");
        assert!(text.contains("3 left out (1 with nothing to try, 2 not run yet)"), "{text}");
    }

    #[test]
    fn the_test_is_not_blamed_while_requests_wait_for_their_turn() {
        for (other, is_blamed) in [(Reason::pending(), false), (Reason::new(Weight::Named, "it fails"), true)] {
            let mut routes = Routes::default();
            routes.add_untried("POST /a", "no read shows its effect");
            routes.add_untried("POST /b", &other.why);
            let requests = vec![Claim::new("POST /b", State::LeftOut(other))];
            routes.settle(&Claims { requests, rivals: Vec::new() }, 1..=1);
            assert_eq!(routes.nothing_tested().unwrap().contains("let the test"), is_blamed);
        }
    }
}
