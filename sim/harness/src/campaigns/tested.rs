//! Tracks what runs have really tested. This matters because a campaign whose requests reach nothing passes every property.

mod actions;
mod clients;
mod competition;
mod conflicts;
mod exposure;
mod known_types;
mod never_called;
mod parked;
mod races;
mod reach;
mod released;
mod routes;
mod seen_in_log;
mod tester;
mod traffic;
mod waits;
mod warned;
mod warning;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use self::{
    clients::Clients, competition::Competition, conflicts::Losers, never_called::EntryPoint, parked::ParkedKeys,
    released::PassedViolations, seen_in_log::SeenInLog, traffic::Traffic, warned::WarningCounts,
};
pub use self::{
    exposure::Exposure,
    routes::{RouteRow, Routes, TrialKind},
    tester::Tester,
    warning::Warning,
};
use crate::{
    campaigns::workflows::WorkflowSummary,
    findings::report::{Layout, Printer},
    runs::{
        invariants::Coverage,
        judging::{pattern::is_exempt, policy::Enforcement, properties::enforcement_of},
        snapshot_use::SnapshotUse,
    },
};

/// The source of a property that only forbids a warning. It holds in a run that tests nothing, too.
pub const DEMANDED_WARNING: &str = "a warning that the test demands";

/// What was tested, in one run or many.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tested {
    /// Whether any request of the workload succeeded.
    succeeded: bool,
    /// The first request that did not succeed, with its response.
    refused: Option<String>,
    /// The first request for which there is no route.
    nowhere: Option<String>,
    /// For each handler, and each route that does not only read: whether it was called.
    called: BTreeMap<EntryPoint, bool>,
    /// Whether any request succeeded that changes something.
    #[serde(default)]
    changed: bool,
    /// The first such request that did not, with its answer.
    #[serde(default)]
    change_refused: Option<String>,
    #[serde(default)]
    traffic: Traffic,
    #[serde(default, skip_serializing_if = "Competition::is_empty")]
    competition: Competition,
    #[serde(default, skip_serializing_if = "Clients::is_empty")]
    clients: Clients,
    /// Whether any final read was sent; `None` if there were none to send or skip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    inspected: Option<bool>,
    /// If programs have a bus: whether any of them has sent it anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    uses_bus: Option<bool>,
    /// For each program that is an instance of a service: whether it reports its folds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    reports_folds: BTreeMap<String, bool>,
    #[serde(default, skip_serializing_if = "ParkedKeys::is_empty")]
    parked: ParkedKeys,
    #[serde(default, skip_serializing_if = "Losers::is_empty")]
    losers: Losers,
    #[serde(flatten)]
    passed_violations: PassedViolations,
    #[serde(default, skip_serializing_if = "WarningCounts::is_empty")]
    warned: WarningCounts,
    #[serde(default, rename = "failed_ticks", skip_serializing_if = "SeenInLog::is_empty")]
    seen_in_log: SeenInLog,
    /// What trials have done and found. It is empty unless the campaign consists of trials.
    #[serde(default, skip_serializing_if = "Routes::is_empty")]
    pub routes: Routes,
    /// How workflows have ended.
    #[serde(default, skip_serializing_if = "WorkflowSummary::is_empty")]
    pub workflows: WorkflowSummary,
    /// What invariants have judged.
    #[serde(default, skip_serializing_if = "Coverage::is_empty")]
    pub invariants: Coverage,
    /// Whether the faults have met any work in progress, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exposure: Option<Exposure>,
    /// The first two runs of a plan that had equal traces and different system calls, in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) calls_differ: Option<String>,
    /// The lowest seed whose violation was put down to an expired session, and that violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expired_session: Option<(u64, String)>,
    #[serde(default)]
    pub(crate) runs: RunCount,
    #[serde(default, skip_serializing_if = "SnapshotUse::is_empty")]
    pub(crate) snapshots: SnapshotUse,
    /// Descriptions of probable mistakes in the types of the services.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    doubted_types: BTreeSet<String>,
}

/// How many seeds have run, without trials.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RunCount {
    pub(crate) as_drawn: u64,
}

impl Tested {
    /// Adds another run.
    pub(crate) fn add(&mut self, other: &Self) {
        self.succeeded |= other.succeeded;
        self.refused = self.refused.take().or_else(|| other.refused.clone());
        self.nowhere = self.nowhere.take().or_else(|| other.nowhere.clone());
        for (entry_point, called) in &other.called {
            *self.called.entry(entry_point.clone()).or_default() |= called;
        }
        self.changed |= other.changed;
        self.change_refused = self.change_refused.take().or_else(|| other.change_refused.clone());
        self.traffic.add(&other.traffic);
        self.competition.add(&other.competition);
        self.clients.add(&other.clients);
        // `None` < `Some(false)` < `Some(true)`, so it is enough that one run has done it.
        self.inspected = self.inspected.max(other.inspected);
        self.uses_bus = self.uses_bus.max(other.uses_bus);
        for (program, reports) in &other.reports_folds {
            *self.reports_folds.entry(program.clone()).or_default() |= reports;
        }
        if let Some(more) = other.exposure {
            self.exposure.get_or_insert_default().add(more);
        }
        self.losers.add(&other.losers);
        self.parked.add(&other.parked);
        self.passed_violations.add(&other.passed_violations);
        self.routes.add(&other.routes);
        self.workflows.add(&other.workflows);
        self.invariants.add(&other.invariants);
        self.warned.add(&other.warned);
        self.doubted_types.extend(other.doubted_types.iter().cloned());
        self.seen_in_log.add(&other.seen_in_log);
        self.calls_differ = self.calls_differ.take().or_else(|| other.calls_differ.clone());
        self.expired_session = self.expired_session.take().into_iter().chain(other.expired_session.clone()).min();
        self.runs.as_drawn += other.runs.as_drawn;
        self.snapshots.add(&other.snapshots);
    }

    /// Labels the findings of a single run with that run's seed.
    pub(crate) fn set_seed(&mut self, seed: u64) {
        self.losers.set_seed(seed);
        self.parked.set_seed(seed);
        self.warned.set_seed(seed);
        self.seen_in_log.set_seed(seed);
    }

    /// What programs and services did that is probably a mistake: a text of some lines for each kind.
    pub fn suspicious(&self) -> Vec<String> {
        self.probable_mistakes().into_iter().map(|warning| warning.text).collect()
    }

    /// Everything that was found and is not a violation, except [parked keys](Self::parked).
    pub fn warnings(&self) -> Vec<Warning> {
        [self.routes.findings(), self.probable_mistakes()].concat()
    }

    /// The word before the number of a run.
    fn run_noun(&self) -> &'static str {
        if self.routes.is_empty() { "seed" } else { "trial" }
    }

    pub(crate) fn probable_mistakes(&self) -> Vec<Warning> {
        let noun = self.run_noun();
        let named = |name: &'static str| move |text: String| Warning::new(name, text);
        let mut all = self.warned.warnings(noun);
        all.extend(self.clients.doubts().map(named("unjudged_clients")));
        all.extend(self.traffic.unfilled_warnings().map(named("unfilled_request")));
        all.extend(self.losers.sentences(noun).map(named("repeated_conflicts")));
        all.extend(self.seen_in_log.sentences(noun).map(named("ticks_and_calls")));
        if let Some((seed, violation)) = &self.expired_session {
            let text = format!(
                "a violation was not counted, since 401 or 403 after a jump of time may be an expired session \
                 (first in {noun} {seed}): {violation}"
            );
            all.push(Warning::new("expired_session", text));
        }
        all.extend(self.passed_violations.reports().map(|(property, report)| Warning::new(property, report)));
        all
    }

    /// Describes the violations that a journal of 0.8.0 has only as warnings.
    pub(crate) fn passed_violations(&self) -> impl Iterator<Item = String> {
        let of_trials = self.routes.failed_only_if_strict();
        let of_trials = of_trials.filter(|property| enforcement_of(property) == Enforcement::Always);
        let properties: BTreeSet<&str> =
            self.passed_violations.reports().map(|(name, _)| name).chain(of_trials).collect();
        properties.into_iter().map(|name| format!("a partition has only warned that {name} is violated; run it again"))
    }

    /// The keys that the simulator has retried and production would have left parked, in sentences.
    pub fn parked(&self) -> Vec<String> {
        self.parked.sentences(self.run_noun())
    }

    /// The programs that are instances of services, and have reported nothing of their states.
    pub fn without_folds(&self) -> Vec<&str> {
        self.reports_folds.iter().filter(|(_, reports)| !**reports).map(|(program, _)| program.as_str()).collect()
    }

    /// Describes why the requests have tested nothing, in sentences. More seeds would not help.
    pub(crate) fn in_vain(&self) -> Vec<String> {
        if !self.routes.is_empty() {
            return Vec::from_iter(self.routes.nothing_tested());
        }
        let unused = "no program has sent the bus anything; its address is in the variable DACAPO_BUS";
        let unused = (self.uses_bus == Some(false)).then(|| unused.to_owned());
        self.nowhere.iter().cloned().chain(self.no_success()).chain(unused).chain(self.clients.untested()).collect()
    }

    /// The first request for which there is no route, if that is all that is wrong with the requests.
    pub(crate) fn only_unrouted(&self) -> Option<&String> {
        let has_no_other_flaw =
            || self.succeeded && self.no_success().is_none() && self.clients.untested().next().is_none();
        self.nowhere.as_ref().filter(|_| has_no_other_flaw())
    }

    fn no_success(&self) -> Option<String> {
        match (&self.refused, &self.change_refused) {
            (Some(first), _) if !self.succeeded => Some(format!("no request succeeded ({first})")),
            (_, Some(first)) if !self.changed => Some(format!("no request that changes something succeeded ({first})")),
            _ if self.inspected == Some(false) => Some(
                "no request at the end was sent; what their `after` names has failed, or does not exist".to_owned(),
            ),
            _ => None,
        }
    }

    /// The operations that customers and clients have begun.
    pub fn operations(&self) -> u64 {
        self.traffic.requests
    }

    /// Returns a sentence that says so if no two requests were ever in flight at once.
    pub(crate) fn never_overlapped(&self) -> Option<String> {
        self.traffic.no_overlap_warning().filter(|_| self.routes.is_empty())
    }

    /// Describes what the invariants, and the requests of a workload on a bus, have looked for and never found.
    pub(crate) fn doubts(&self) -> Vec<String> {
        let mut sentences = self.invariants.doubts();
        sentences.extend(self.doubted_types.iter().cloned());
        if self.invariants.has_log() && self.routes.is_empty() && self.in_vain().is_empty() {
            sentences.extend(self.traffic.never_succeeded(&self.invariants.untested));
        }
        sentences
    }

    /// The routes that have succeeded, but have no rule, and for which no falsified response was tried.
    pub fn untried_routes(&self) -> Vec<String> {
        self.invariants.untried_among(self.traffic.succeeded_routes())
    }

    /// Describes the runs that were not judged because an excuse applied.
    pub(crate) fn unjudged(&self) -> impl Iterator<Item = String> {
        self.warned.unjudged()
    }

    /// The assertions of programs that some run had to meet and none did, in sentences.
    pub(crate) fn unmet_assertions(&self) -> impl Iterator<Item = String> {
        self.traffic.unmet_assertions()
    }

    /// Describes the hosts that were not ready when a plan's time began, and the folders that nothing had created.
    pub(crate) fn unprepared(&self) -> impl Iterator<Item = String> {
        self.traffic.not_ready_warnings().chain(self.traffic.folder_warnings())
    }

    /// Prints the answers by route and status, and then the reach.
    pub fn print_answers(&self, out: &dyn Printer) {
        if self.routes.is_empty() {
            self.traffic.print_responses(out);
            self.print_reach(out);
        }
    }

    /// Prints only how many of the planned requests were sent, the routes that seldom succeeded, and those that never raced.
    pub fn print_reach(&self, out: &dyn Printer) {
        self.traffic.print_reach(out, self.runs.as_drawn, &self.invariants.untested);
        if self.routes.is_empty() {
            reach::print_not_raced(out, &self.competition.missing());
        }
    }

    /// Prints the calls that the simulator refused, how programs ended by themselves, and how they began.
    pub(crate) fn print_incidents(&self, out: &dyn Printer) {
        self.print_incidents_within(out, None);
    }

    /// Prints the incidents. With a width, the refused calls share one line.
    pub fn print_incidents_within(&self, out: &dyn Printer, width: Option<usize>) {
        // A test's calm runs pass with the same refused calls. Any other refusal leaves its trial undecided. So neither is printed.
        if self.routes.is_empty() {
            self.traffic.print_refusals(out, width);
        }
        self.traffic.print_exits(out);
        for (label, line) in self.snapshots.summary() {
            out.print(Layout::Status(label), &line);
        }
    }

    /// The figures of the traffic, for programs to read.
    pub fn traffic(&self) -> &impl Serialize {
        &self.traffic
    }

    /// What was never called, in sentences.
    pub fn never_called(&self) -> Vec<String> {
        let never = self.called.iter().filter(|(_, called)| !**called).map(|(entry_point, _)| entry_point);
        never_called::sentences(never)
            .into_iter()
            .chain(self.traffic.waits.never_sent_warnings())
            .chain(self.routes.gaps())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_any_run_has_tested_is_tested() {
        let handler = |name: &str| EntryPoint::Handler { service: "shop".into(), event_type: name.into() };
        let run = |succeeded, a, b| Tested {
            succeeded,
            refused: Some("POST /a got 400".to_owned()),
            nowhere: None,
            called: [(handler("A"), a), (handler("B"), b)].into(),
            ..Tested::default()
        };
        let mut sum = run(false, false, true);
        assert_eq!(sum.in_vain(), ["no request succeeded (POST /a got 400)"]);
        assert_eq!(sum.never_called(), ["the handler of shop for A was never called"]);
        sum.add(&run(true, true, false));
        assert_eq!((sum.in_vain().len(), sum.never_called().len()), (0, 0));
    }

    #[test]
    fn a_warning_calls_the_run_of_a_test_a_trial() {
        let warned = r#"{"no_server_error": {"runs": 1, "first": [[1, 7, "app-0 sent 500"]]}}"#;
        let mut tested = Tested { warned: serde_json::from_str(warned).expect("is valid"), ..Tested::default() };
        assert_eq!(tested.suspicious(), ["no_server_error would fail in 1 run\n  seed 1: app-0 sent 500"]);

        let routes = r#"{"routes": {"POST /a": {"raced": 1, "struck": 0, "violations": [], "has_warning": false}}}"#;
        tested.routes = serde_json::from_str(routes).expect("is valid");
        assert_eq!(tested.suspicious(), ["no_server_error would fail in 1 run\n  trial 1: app-0 sent 500"]);
    }

    #[test]
    fn a_journal_with_baselines_keeps_what_its_seeds_have_reached() {
        let variant = serde_json::json!({ "begins": "Placed", "ends": "Paid", "steps": ["Paid", "Placed"] });
        let origin = serde_json::json!({ "seed": 2, "engine": "event", "is_strict": false });
        let of_seed = serde_json::json!([variant, { "count": 3, "in_baseline": false, "origin": origin }]);
        let of_baseline =
            serde_json::json!([variant, { "count": 0, "in_baseline": true, "origin": null, "plan": "{}" }]);
        let stored = serde_json::json!({
            "succeeded": true,
            "called": {},
            "runs": { "as_drawn": 4, "as_if_strict": 2, "final_reads": 1, "baseline": 5, "deviation": 1 },
            "workflows": { "judged": 3, "variants": [of_seed, of_baseline], "found": {}, "accepted": [] },
        });
        let tested: Tested = serde_json::from_value(stored).expect("is read");
        assert_eq!(tested.runs.as_drawn, 4);
        let variants = &serde_json::json!(tested.workflows)["variants"];
        assert_eq!((variants.as_array().unwrap().len(), &variants[0][1]["count"]), (1, &3.into()));
    }

    #[test]
    fn a_star_stands_for_the_rest_of_a_name() {
        let exempt = ["Paid".to_owned(), "/admin/*".to_owned()];
        assert_eq!(["Paid", "PaidOut", "/admin/{id}"].map(|name| is_exempt(&exempt, name)), [true, false, true]);
    }
}
