//! What a campaign remembers of each route for the next one.
//!
//! A route keeps its degree of change until all its trials have passed in one campaign. So a route with a finding stays in
//! front, even where saved bugs are not kept. Only the newest changes go before it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Signature;
use crate::trials::learn::listed;

const VERSION: u32 = 1;

/// At most this many routes are kept that the current test does not use. Another test of the project may use them.
const ABSENT_MAX: usize = 2_000;

/// How much reason there is to try a route first. The greatest goes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    /// All its trials have passed since its last change.
    Complete,
    /// No change is known, but it has never passed all trials with these faults.
    Unfinished,
    /// It changed before the last campaign.
    StillChanged,
    /// Code that it may run has changed.
    Affected,
    /// It is new, or its own functions or statements have changed.
    Changed,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Route {
    state: State,
    /// The kinds of faults of the campaign that has completed it.
    faults: Vec<String>,
    #[serde(flatten)]
    signature: Signature,
}

/// The content of the file.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::trials) struct Memory {
    version: u32,
    routes: BTreeMap<String, Route>,
    #[serde(skip)]
    absent: BTreeMap<String, Route>,
}

impl Memory {
    /// Returns `None` if the file is damaged, or of another version.
    pub(in crate::trials) fn read(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok().filter(|memory: &Self| memory.version == VERSION)
    }

    /// Compares today's routes with those of an earlier campaign.
    pub(in crate::trials) fn after(
        earlier: Option<Self>,
        today: BTreeMap<String, Signature>,
        faults: &[String],
    ) -> Self {
        let changes = earlier.as_ref().map_or_default(|earlier| earlier.changes(&today));
        let (mut absent, mut routes) = (earlier.unwrap_or_default().routes, BTreeMap::new());
        for (name, signature) in today {
            let (state, faults) = match (changes.get(&name), absent.remove(&name)) {
                (Some(change), _) => (*change, faults.to_vec()),
                (None, Some(old)) if old.state >= State::StillChanged => (State::StillChanged, faults.to_vec()),
                (None, Some(old)) if old.is_complete_with(faults) => (State::Complete, old.faults),
                (None, _) => (State::Unfinished, faults.to_vec()),
            };
            routes.insert(name, Route { state, faults, signature });
        }
        Self { version: VERSION, routes, absent }
    }

    pub(in crate::trials) fn routes(&self) -> impl Iterator<Item = &str> {
        self.routes.keys().map(String::as_str)
    }

    /// The routes that are not complete, by their degree of change, the highest first.
    pub(in crate::trials) fn groups(&self) -> Vec<BTreeSet<&str>> {
        let groups =
            [State::Changed, State::Affected, State::StillChanged, State::Unfinished].map(|it| self.routes_in(it));
        groups.into_iter().filter(|routes| !routes.is_empty()).collect()
    }

    /// Labels and lines that say which of these routes come first, and why.
    pub(in crate::trials) fn summary(&self, shown: &BTreeSet<&str>) -> Vec<(&'static str, String)> {
        let mut lines = Vec::new();
        for (state, why) in [
            (State::Changed, "new or changed"),
            (State::Affected, "may run code that has changed"),
            (State::StillChanged, "changed earlier, and not all trials have passed since"),
            (State::Unfinished, "some of their trials have yet to run or to pass"),
        ] {
            let routes: BTreeSet<String> = self.routes_in(state).intersection(shown).map(ToString::to_string).collect();
            let is_every_route_unfinished = state == State::Unfinished && routes.len() >= shown.len();
            if !routes.is_empty() && !is_every_route_unfinished {
                lines.push((if lines.is_empty() { "first" } else { "then" }, format!("{}: {why}", listed(routes))));
            }
        }
        lines
    }

    /// The file after a campaign in which all trials of some routes have passed, and a trial of others has failed.
    pub(in crate::trials) fn to_json(&self, passed: &BTreeSet<&str>, failed: &BTreeSet<String>) -> String {
        let mut routes = self.routes.clone();
        for (name, route) in &mut routes {
            if passed.contains(name.as_str()) {
                route.state = State::Complete;
            } else if failed.contains(name) {
                route.state = route.state.max(State::Unfinished);
            }
        }
        routes.extend(self.absent.clone().into_iter().take(ABSENT_MAX));
        let file = Self { version: VERSION, routes, absent: BTreeMap::new() };
        serde_json::to_string_pretty(&file).expect("it is plain data") + "\n"
    }

    fn routes_in(&self, state: State) -> BTreeSet<&str> {
        self.routes.iter().filter(|(_, route)| route.state == state).map(|(name, _)| name.as_str()).collect()
    }

    /// The routes that differ now. A hint that points at every route is ignored, and files count only if nothing else differs.
    fn changes(&self, today: &BTreeMap<String, Signature>) -> BTreeMap<String, State> {
        let (mut changes, mut by_named, mut by_files) = (BTreeMap::new(), Vec::new(), Vec::new());
        let common = common_functions(today);
        for (name, now) in today {
            let Some(Route { signature: old, .. }) = self.routes.get(name) else {
                changes.insert(name.clone(), State::Changed);
                continue;
            };
            let functions = now.functions.keys().chain(old.functions.keys());
            let edited: BTreeSet<&String> =
                functions.filter(|it| now.functions.get(*it) != old.functions.get(*it)).collect();
            if now.statements != old.statements || !edited.is_subset(&common) {
                changes.insert(name.clone(), State::Changed);
            } else if !edited.is_empty() {
                changes.insert(name.clone(), State::Affected);
            }
            by_named.extend((now.named != old.named).then_some(name));
            by_files.extend((now.files != old.files).then_some(name));
        }
        let hinted = if changes.is_empty() && by_named.is_empty() { by_files } else { by_named };
        if hinted.len() < today.len() {
            for name in hinted {
                changes.entry(name.clone()).or_insert(State::Affected);
            }
        }
        changes
    }
}

impl Route {
    fn is_complete_with(&self, faults: &[String]) -> bool {
        self.state == State::Complete && faults.iter().all(|fault| self.faults.contains(fault))
    }
}

/// The functions that most routes run, such as middleware. Two routes are not enough, since one handler often serves two.
fn common_functions(routes: &BTreeMap<String, Signature>) -> BTreeSet<&String> {
    let mut users = BTreeMap::<&String, usize>::new();
    for function in routes.values().flat_map(|signature| signature.functions.keys()) {
        *users.entry(function).or_default() += 1;
    }
    users.retain(|_, users| *users > (routes.len() / 2).max(2));
    users.into_keys().collect()
}
