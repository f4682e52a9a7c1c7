//! Accounts for each request of a test, and each *rival* (a request to race it with): was it tried, and if not, why?
//!
//! When trials are chosen, each gets a [`Claim`], which names the seeds that would try it. When the campaign has ended, each
//! claim is settled into exactly one [`State`]:
//!
//! * It is *tried* only if one of those trials has run, and has done what it aimed at.
//! * A pair is a gap if all of its holds (trials that pause one request at a step) missed their steps. A trial in which the two
//!   requests overlap merely by timing does not try those steps.
//! * It is *stood for* if a similar one was tried in its place. If that one was not tried, both are left out for the same reason.
//! * What is *left out* has a [`Reason`], whose [`Weight`] determines the campaign's last line and its exit code.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::readable::readable;
use dacapo_picture::words::{count, shortened};
use serde::{Deserialize, Serialize};

/// At most this many names are shown in one line.
const NAMES_MAX: usize = 3;
const NAME_CHARS_MAX: usize = 100;

/// The beginning of [`Reason::only_copy`].
const ONLY_COPY: &str = "not raced with a different request of its route, and a copy changes nothing";

/// How much it matters that something is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Weight {
    /// There is nothing to try, as with a static file.
    Harmless,
    /// A longer campaign would try it.
    Pending,
    /// The campaign's last line mentions it.
    Named,
    /// It also makes a strict campaign inconclusive.
    Gap,
}

/// Why something is left out.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reason {
    pub weight: Weight,
    /// The cause, and then what to do.
    pub why: String,
}

/// What happened to a request or a rival in a campaign.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum State {
    Tried,
    StoodFor { by: String },
    OnlyReads,
    LeftOut(Reason),
}

/// A request or a rival, before it is known which trials have run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// A route, or two that race.
    pub name: String,
    /// How many requests or rivals the claim covers.
    pub count: u64,
    pub seeds: Vec<u64>,
    /// The seeds that pause one of two conflicting requests to let the other pass.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holds: Vec<u64>,
    /// The index of the claim that stands for this one, and the name to show for it. These references form no cycle.
    pub stand_in: Option<(usize, String)>,
    /// The state if no trial has run and there is no stand-in.
    pub otherwise: State,
}

/// All claims of a test. The journal of a partition keeps them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    pub requests: Vec<Claim>,
    pub rivals: Vec<Claim>,
}

/// The settled claims of a campaign.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    pub requests: Account,
    pub rivals: Account,
}

/// The requests or the rivals of a ledger, with their sums by state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    pub all: u64,
    pub tried: u64,
    pub stood_for: u64,
    pub only_reads: u64,
    pub left_out: u64,
    pub entries: Vec<Entry>,
}

/// The number of requests or rivals with one name and state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub name: String,
    pub count: u64,
    #[serde(flatten)]
    pub state: State,
}

/// The trials that have run, by seed. The value is `None` if the trial counts, and otherwise the reason why it does not.
pub type Ran = BTreeMap<u64, Option<Reason>>;

impl Reason {
    pub fn new(weight: Weight, why: impl Into<String>) -> Self {
        Self { weight, why: why.into() }
    }

    /// The reason for a route that races only with a copy, which cannot show a loss. `how` says how another request should differ.
    pub fn only_copy(how: &str) -> Self {
        Self::new(Weight::Named, format!("{ONLY_COPY}; let the test also send it {how}"))
    }

    pub(crate) fn is_only_copy(&self) -> bool {
        self.why.starts_with(ONLY_COPY)
    }

    /// The reason for what the campaign has not reached. Plans and journals store this text, so it is reworded only when shown.
    pub fn pending() -> Self {
        Self::new(Weight::Pending, "its turn has not come")
    }
}

impl Claim {
    /// Creates a claim that has no trial yet.
    pub fn new(name: impl Into<String>, otherwise: State) -> Self {
        Self { name: name.into(), count: 1, seeds: Vec::new(), holds: Vec::new(), stand_in: None, otherwise }
    }

    /// Turns the claim into a gap if all of its holds are among the seeds that `missed` their steps.
    pub(crate) fn demand_a_hold(&mut self, missed: &BTreeSet<u64>) {
        if !self.holds.is_empty() && self.holds.iter().all(|seed| missed.contains(seed)) {
            self.seeds.clear();
            self.otherwise = State::LeftOut(Reason::new(
                Weight::Gap,
                "no trial reached the statement or call at which it was to pause",
            ));
        }
    }

    fn state(&self, all: &[Self], ran: &Ran) -> State {
        let results = || self.seeds.iter().filter_map(|seed| ran.get(seed));
        // A result of `None` is a trial that counts.
        if results().any(Option::is_none) {
            return State::Tried;
        }
        if let Some((position, by)) = &self.stand_in
            && let Some(stand_in) = all.get(*position)
        {
            return match stand_in.state(all, ran) {
                State::Tried => State::StoodFor { by: by.clone() },
                state => state,
            };
        }
        // Of the reasons why its trials do not count, the heaviest is given.
        match results().flatten().max() {
            Some(reason) if self.otherwise != State::OnlyReads => State::LeftOut(reason.clone()),
            _ => self.otherwise.clone(),
        }
    }
}

impl Claims {
    pub fn settle(&self, ran: &Ran) -> Ledger {
        Ledger { requests: Account::of(&self.requests, ran), rivals: Account::of(&self.rivals, ran) }
    }
}

impl Ledger {
    /// Both accounts, each with its label.
    pub const fn accounts(&self) -> [(&'static str, &Account); 2] {
        [("requests", &self.requests), ("pairs", &self.rivals)]
    }

    /// The names of what is left out with at least this weight, grouped by reason, the heaviest first.
    pub(crate) fn omissions(&self, least: Weight) -> Vec<(&Reason, Vec<&str>)> {
        let mut names: BTreeMap<&Reason, Vec<&str>> = BTreeMap::new();
        for Entry { name, state, .. } in self.requests.entries.iter().chain(&self.rivals.entries) {
            if let State::LeftOut(reason) = state
                && reason.weight >= least
            {
                names.entry(reason).or_default().push(name);
            }
        }
        names.into_iter().rev().collect()
    }
}

impl Account {
    fn of(claims: &[Claim], ran: &Ran) -> Self {
        let mut counts: BTreeMap<(&str, State), u64> = BTreeMap::new();
        for claim in claims {
            *counts.entry((&claim.name, claim.state(claims, ran))).or_default() += claim.count;
        }
        let mut account = Self::default();
        for ((name, state), count) in counts {
            account.all += count;
            match state {
                State::Tried => account.tried += count,
                State::StoodFor { .. } => account.stood_for += count,
                State::OnlyReads => account.only_reads += count,
                State::LeftOut(_) => account.left_out += count,
            }
            account.entries.push(Entry { name: name.to_owned(), count, state });
        }
        account
    }

    /// Such as `7 in all: 2 tried, 1 like a tried one, 4 only read`.
    pub fn sums(&self) -> String {
        let mut parts = vec![count(self.tried, "tried", "tried")];
        for (number, one, many) in [
            (self.stood_for, "like a tried one", "like a tried one"),
            (self.only_reads, "only reads", "only read"),
            (self.left_out, "left out", "left out"),
        ] {
            parts.extend((number > 0).then(|| count(number, one, many)));
        }
        format!("{}: {}", count(self.all, "in all", "in all"), parts.join(", "))
    }

    /// Such as `3 with nothing to try, 2 not run yet`, if any is left out.
    pub(crate) fn why_left_out(&self) -> Option<String> {
        let mut counts: BTreeMap<Weight, u64> = BTreeMap::new();
        for entry in &self.entries {
            if let State::LeftOut(reason) = &entry.state {
                *counts.entry(reason.weight.min(Weight::Named)).or_default() += entry.count;
            }
        }
        let mut parts = Vec::new();
        for (weight, number) in counts {
            let why = match weight {
                Weight::Harmless => "with nothing to try",
                Weight::Pending => "not run yet",
                Weight::Named | Weight::Gap => "that Dacapo could not try",
            };
            parts.push(count(number, why, why));
        }
        (!parts.is_empty()).then(|| parts.join(", "))
    }
}

/// The first few different names, and how many more there are.
pub(crate) fn some_names(mut names: Vec<&str>) -> String {
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(*name));
    let shown: Vec<_> = names.iter().take(NAMES_MAX).map(|name| shortened(&readable(name), NAME_CHARS_MAX)).collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
