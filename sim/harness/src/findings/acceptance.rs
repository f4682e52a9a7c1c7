//! Findings that a project knows of and accepts, such as what a dependency loses at a power cut.

use std::collections::BTreeMap;

use dacapo_core::readable::readable;
use dacapo_properties::{Scenario, Violation};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    findings::finding::{Identity, Occurrence, kinds::Kinds},
    plans::{
        fault::{Family, Fault, Harm},
        plan::{Plan, rest::has_bus},
    },
    runs::{
        engine::Engine,
        invariants::Judgement,
        judging::{pattern, properties},
        run::{Outcome, RunOptions, Runner},
    },
};

/// At most this many further kinds of violation are reported for each invariant.
const KINDS_MAX: usize = 3;

/// A finding that does not fail a campaign. A run that it cuts short is counted, and has not passed. The report of a
/// failure prints the acceptance that fits it.
///
/// ```
/// # use dacapo_harness::findings::acceptance::Acceptance;
/// let known = Acceptance::new("orders_stay", "order * is gone", "the cache syncs once a second").after("power-cut of cache");
/// ```
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Acceptance {
    /// The name of the violated property.
    pub property: String,
    /// A pattern for the message's first two lines, in full. `*` stands for a part of one word, `**` for any text.
    pub message: String,
    /// The [faults that it needs](Self::after()).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// [What may differ](Self::differs()) in a trial. If it is empty, anything may.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differs: Vec<String>,
    /// Why it is accepted.
    pub reason: String,
}

impl Acceptance {
    /// Accepts the violations of a property that have this [message](Self::message).
    pub fn new(property: &str, message: &str, reason: &str) -> Self {
        let [property, message, reason] = [property, message, reason].map(str::to_owned);
        Self { property, message, after: None, differs: Vec::new(), reason }
    }

    /// Names a place that may differ from calm runs, as the report of a trial prints it: `likes of GET /stats`. A trial in which
    /// a value differs that is not named is a finding of its own.
    #[must_use]
    pub fn differs(mut self, place: &str) -> Self {
        self.differs.push(place.to_owned());
        self
    }

    /// Accepts the violations only after faults of a kind, such as `power-cut` or `power-cut of db`. The plan is then run
    /// once more without those faults, and what that run violates is a finding of its own.
    #[must_use]
    pub fn after(self, faults: &str) -> Self {
        Self { after: Some(faults.to_owned()), ..self }
    }

    /// Validates the acceptance. Returns it, or a message that says what is wrong with it.
    #[doc(hidden)]
    pub fn checked(self) -> Result<Self, String> {
        if self.property.is_empty() || !self.message.contains(char::is_alphanumeric) {
            return Err(
                "it would hide other findings; give the property and the message that the report prints".to_owned()
            );
        }
        if self.reason.trim().is_empty() {
            return Err("its reason is empty; say why this finding is accepted".to_owned());
        }
        let is_unknown = |kind: &str| Family::ALL.iter().all(|family| family.name() != kind);
        if let Some((kind, _)) = self.cause().filter(|(kind, _)| is_unknown(kind)) {
            return Err(format!(
                "`{kind}` is no kind of fault; write KIND or KIND of SERVICE, and see `dacapo list faults`"
            ));
        }
        Ok(self)
    }

    /// Returns the acceptance that covers exactly this finding of trials, with an empty reason.
    #[doc(hidden)]
    pub fn of_finding(identity: &Identity) -> Option<Self> {
        let message = any_message_of(identity.route.as_ref()?);
        Some(Self { differs: identity.differs(), ..Self::new(&identity.property, &message, "") })
    }

    /// Suggests an acceptance, with an empty reason, that covers a violation as it was `found`, and as it was `shrunk`. Each is
    /// a message with its plan. Returns `None` for a promise of the bus, which only a bug in Dacapo can violate.
    #[doc(hidden)]
    pub fn suggested(
        scenario: &dyn Scenario,
        property: &str,
        found: (&str, &Plan),
        shrunk: (&str, &Plan),
    ) -> Option<Self> {
        if properties::is_of_bus(property) {
            return None;
        }
        if let Some(of_trial) = Self::of_finding(&Identity::of(shrunk.1, property, shrunk.0)) {
            return Some(of_trial);
        }
        // On a bus, other seeds fail for other ids and values of their requests.
        let kinds = if has_bus(scenario) { Kinds::in_plans(scenario, &[found.1, shrunk.1]) } else { Kinds::default() };
        let [one, other] = [found, shrunk].map(|(message, _)| pattern::of(message, &|word| kinds.is_of_request(word)));
        Some(Self::new(property, &pattern::covering(&one, &other), ""))
    }

    /// Narrows the acceptance to the likeliest fault of a minimal `shrunk` plan, if a run shows that the `found` plan needs it.
    #[doc(hidden)]
    #[must_use]
    pub fn after_needed_fault(self, runner: &dyn Runner, engine: Engine, found: &Plan, shrunk: &Plan) -> Self {
        let Some(fault) = shrunk.faults.iter().max_by_key(|it| harshness(it)).filter(|_| !shrunk.has_trial()) else {
            return self;
        };
        // A silent crash counts as a power cut, whatever its family.
        let kind = if cuts_power(fault) && !matches!(fault.what, Harm::PowerCut { .. }) {
            Family::PowerCut
        } else {
            fault.family
        };
        let narrow = match fault.what.hosts()[..] {
            [host] => self.clone().after(&format!("{kind} of {}", service_of(host.as_str()))),
            _ => self.clone().after(kind.name()),
        };
        let named = narrow.faults_in(found);
        let without = named.iter().copied().fold(found.clone(), Plan::without_fault);
        let holds = |outcome: Outcome| outcome.violation.is_none_or(|it| it.property != self.property);
        let is_needed =
            !named.is_empty() && runner.run(&without, &RunOptions { engine, ..RunOptions::default() }).is_ok_and(holds);
        if is_needed { narrow } else { self }
    }

    /// Formats the acceptance as one line that is both JSON and YAML.
    #[doc(hidden)]
    pub fn to_json(&self) -> String {
        let [property, message, reason] =
            [&self.property, &self.message, &self.reason].map(|it| Value::from(it.as_str()));
        let after = self.after.as_deref().map_or_default(|it| format!(r#", "after": {}"#, Value::from(it)));
        let differs = match &self.differs[..] {
            [] => String::new(),
            places => format!(r#", "differs": {}"#, Value::from(places)),
        };
        format!(r#"{{ "property": {property}, "message": {message}{after}{differs}, "reason": {reason} }}"#)
    }

    /// Formats the Rust call that adds this acceptance to a simulation.
    pub(crate) fn to_rust(&self) -> String {
        let after = self.after.as_ref().map_or_default(|faults| format!(".after({faults:?})"));
        let differs = self.differs.iter().map(|place| format!(".differs({place:?})")).collect::<Vec<_>>().concat();
        format!(".accept(Acceptance::new({:?}, {:?}, {:?}){after}{differs})", self.property, self.message, self.reason)
    }

    /// Whether a violation in this plan matches. Only a further run shows whether the named faults are its cause.
    #[doc(hidden)]
    pub fn fits(&self, plan: &Plan, property: &str, message: &str) -> bool {
        self.property == property && self.covers(plan, &Occurrence::new(plan, property, message, None))
    }

    /// Like [`fits`](Self::fits), for a violation that comes with its finding.
    #[doc(hidden)]
    pub fn covers(&self, plan: &Plan, occurrence: &Occurrence) -> bool {
        let identity = &occurrence.identity;
        let names_route = identity.route.as_ref().is_some_and(|route| self.message == any_message_of(route));
        self.property == identity.property
            && (names_route || pattern::matches(&self.message, &occurrence.seen()))
            && (self.differs.is_empty() || identity.is_within(&self.differs))
            && (self.after.is_none() || !self.faults_in(plan).is_empty())
    }

    /// Returns the ids of the plan's faults that `after` names.
    pub(crate) fn faults_in(&self, plan: &Plan) -> Vec<u32> {
        let Some((kind, name)) = self.cause() else { return Vec::new() };
        let is_named = |fault: &&Fault| {
            let is_of_kind = fault.family.name() == kind || (kind == Family::PowerCut.name() && cuts_power(fault));
            let targets =
                |name| fault.what.hosts().iter().any(|it| [it.as_str(), service_of(it.as_str())].contains(&name));
            is_of_kind && name.is_none_or(targets)
        };
        plan.faults.iter().filter(is_named).map(|fault| fault.id).collect()
    }

    /// Splits `after` into the kind of fault and, if it names one, the service or host.
    fn cause(&self) -> Option<(&str, Option<&str>)> {
        let after = self.after.as_deref()?;
        Some(after.split_once(" of ").map_or((after, None), |(kind, name)| (kind, Some(name))))
    }
}

/// The seeds that accepted findings have cut short, each with the acceptance that applied.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct CutShort(pub(crate) Vec<(u64, Acceptance)>);

impl CutShort {
    /// The number of such seeds.
    pub fn seeds(&self) -> u64 {
        self.0.len() as u64
    }

    /// Each finding with its seeds.
    pub fn by_finding(&self) -> BTreeMap<&Acceptance, Vec<u64>> {
        let mut all: BTreeMap<_, Vec<u64>> = BTreeMap::new();
        for (seed, finding) in &self.0 {
            all.entry(finding).or_default().push(*seed);
        }
        all
    }

    /// A sentence for each finding.
    pub fn sentences(&self) -> Vec<String> {
        self.sentences_about("seed")
    }

    /// A sentence for each finding, in which `run` is the word for a run, such as "seed".
    pub fn sentences_about(&self, run: &str) -> Vec<String> {
        let sentence = |(Acceptance { property, reason, .. }, seeds): (&Acceptance, Vec<u64>)| match seeds[..] {
            [seed] => format!("{property} stopped {run} {seed}: {reason}"),
            _ => format!("{property} stopped {} {run}s, first {run} {}: {reason}", seeds.len(), seeds[0]),
        };
        self.by_finding().into_iter().map(sentence).collect()
    }
}

/// The message pattern that accepts any finding of a route. Many trials show one finding, each in different words.
fn any_message_of(route: &str) -> String {
    format!("{route} was **")
}

/// Orders faults by how likely each is to be the cause of a violation.
fn harshness(fault: &Fault) -> impl Ord {
    let kills = fault.what.hosts().iter().any(|host| fault.what.takes_down(host));
    let restarts = matches!(fault.what, Harm::Leave { .. } | Harm::RollingRestart { .. });
    (cuts_power(fault), kills, restarts)
}

/// Whether a fault cuts the power. A *silent* crash does: the peers of its host are not notified.
fn cuts_power(fault: &Fault) -> bool {
    matches!(
        fault.what,
        Harm::PowerCut { .. } | Harm::Crash { silent: true, .. } | Harm::CrashSeveral { silent: true, .. }
    )
}

/// Returns the service of a host, such as `db` for `db-0`.
fn service_of(host: &str) -> &str {
    host.rsplit_once('-').filter(|(_, number)| number.parse::<u32>().is_ok()).map_or(host, |(service, _)| service)
}

impl Judgement {
    /// The property and the message of each further violation that is not accepted.
    pub(crate) fn also_violated(&self, plan: &Plan, accepted: &[Acceptance]) -> Vec<(String, String)> {
        let (mut lines, mut counts) = (Vec::new(), BTreeMap::new());
        for Violation { property, message, .. } in &self.others {
            let kinds: &mut usize = counts.entry(property).or_default();
            if *kinds < KINDS_MAX && !accepted.iter().any(|it| it.fits(plan, property, message)) {
                *kinds += 1;
                lines.push(((*property).to_owned(), readable(message.lines().next().unwrap_or_default()).into_owned()));
            }
        }
        lines
    }
}
