//! What makes two violations one finding. This is the whole policy.
//!
//! A finding of trials is known by its route, its property, and the *places* that differ from calm runs, such as
//! `likes of GET /stats`, `total of table orders` or `calls of POST /charges to bank`. Seeds, steps and values have no part in it.
//!
//! * Two violations are **one finding** if they have route, property and any place in common.
//! * An acceptance **covers** a violation only if it names each wrong value. One value may show at several places.
//! * A read may have been **renamed**. Once a trial no longer sends it, the same field of another response takes its place.
//!   An acceptance follows only a field with a name, since every response has a body and a status.
//!
//! Other violations are told apart by the shapes of their messages (`shrink::Kinds`).
//!
//! The places are the last line of a violation's message, since the released types of violations and bugs cannot get a field.

use std::{collections::BTreeSet, fmt};

use dacapo_core::readable::readable;
use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

use crate::{plan::Plan, report::Violated, shrink::Kinds};

const LAST_LINE: &str = "\nDiffers: ";
const BETWEEN_VALUES: &str = " · ";
const BETWEEN_PLACES: &str = " = ";

/// These stand in the place of a field's name.
const BODY: &str = "the body";
const STATUS: &str = "the status";

/// Stands for the properties that are not of trials.
const OTHERS: &str = "";

/// The worst first: data that is lost or wrong, then a service that fails, then a single request that does.
const BY_HARM: [&str; 12] = [
    "confirmed_is_done",
    "all_or_nothing",
    "as_if_in_turn",
    "created_twice",
    "twice_as_once",
    "in_any_order",
    "one_is_refused",
    "works_again",
    OTHERS,
    "no_call_dropped",
    "no_error_in_race",
    "call_times_out",
];

/// What a finding is known by.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Identity {
    /// The violated property.
    pub property: String,
    /// The route whose work was held or struck; none unless a comparison with calm runs has found it.
    pub route: Option<String>,
    /// Each wrong value, with the places that show it.
    values: Vec<Vec<Place>>,
    /// The routes of all requests of its trial.
    sent: BTreeSet<String>,
    /// The field that a trial of revision 0 quotes. It names no places.
    quoted: Option<String>,
}

/// A field of a route's responses, a column of a table, or the calls to a route of a provider.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Place(String);

/// The state of a finding. Those that need attention come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum State {
    /// It fails, and was not saved before.
    New,
    /// It fails, and was saved or promoted before.
    Known,
    /// It does not fail, but nothing shows that it is fixed.
    Undecided,
    /// It fails, and the project accepts that.
    Accepted,
    /// Runs that could show it have passed.
    Fixed,
}

impl Identity {
    /// That of a violation in this plan.
    pub fn of(plan: &Plan, property: &str, message: &str) -> Self {
        let property = property.to_owned();
        let Some(trial) = plan.details().trial.filter(|trial| message.starts_with(&trial.route)) else {
            return Self { property, ..Self::default() };
        };
        let mut values = Vec::new();
        if let Some((_, line)) = message.rsplit_once(LAST_LINE) {
            for value in line.split(BETWEEN_VALUES) {
                values.push(value.split(BETWEEN_PLACES).map(|place| Place(place.to_owned())).collect());
            }
        }
        let quoted = quoted_field(message).filter(|_| trial.revision == 0).map(str::to_owned);
        let sent = trial.requests.into_iter().map(|request| request.route).collect();
        Self { property, route: Some(trial.route), values, sent, quoted }
    }

    /// That of a violation in its own plan.
    pub fn of_violated(Violated { plan, property, message, .. }: &Violated) -> Self {
        match Plan::from_json(plan) {
            Ok(plan) => Self::of(&plan, property, message),
            Err(_) => Self { property: property.clone(), ..Self::default() },
        }
    }

    /// What differs from calm runs, such as `likes of GET /stats`.
    pub fn differs(&self) -> Vec<String> {
        self.places().into_iter().map(|place| place.0.clone()).collect()
    }

    /// Whether a later violation in a trial is the same finding.
    pub fn is_like(&self, later: &Self) -> bool {
        let is_unplaced = self.values.is_empty() || later.values.is_empty();
        self.route.is_some()
            && (&self.route, &self.property) == (&later.route, &later.property)
            && (is_unplaced || self.shares_place(later))
    }

    /// Whether a later violation differs at one of its places.
    pub fn shares_place(&self, later: &Self) -> bool {
        self.values.iter().flatten().any(|own| later.values.iter().any(|value| later.shows_at(value, own)))
    }

    /// Adds what differs in another violation of the same finding.
    pub fn extend(&mut self, other: Self) {
        self.values.extend(other.values);
        self.values.sort();
        self.values.dedup();
    }

    /// A wrong value of its own that trials with these visible places cannot see.
    pub fn unseen(&self, visible: &BTreeSet<Place>) -> Option<String> {
        if let Some(field) = &self.quoted {
            return visible.iter().all(|place| place.field() != field).then(|| field.clone());
        }
        let is_renamed = |own: &Place| {
            let is_gone = visible.iter().all(|place| place.source() != own.source());
            is_gone && visible.iter().any(|place| place.may_replace(own) && !self.sent.contains(place.source()))
        };
        // A page may have an element only while something is wrong.
        let is_on_page =
            |own: &Place| own.field().starts_with('<') && visible.contains(&Place::in_response("", own.source()));
        let is_seen =
            |value: &&Vec<Place>| value.iter().any(|own| visible.contains(own) || is_renamed(own) || is_on_page(own));
        Some(self.values.iter().find(|value| !is_seen(value))?.first()?.0.clone())
    }

    /// The worst finding has the least. A wrong call to a provider comes first, since no repair of data takes it back.
    pub fn rank(&self) -> (bool, usize) {
        let position = |name: &str| BY_HARM.iter().position(|other| *other == name);
        let others = position(OTHERS).unwrap_or_default();
        let harm = position(&self.property).unwrap_or(others);
        (!(harm < others && self.values.iter().flatten().any(Place::is_of_calls)), harm)
    }

    /// Whether each wrong value shows at one of these places.
    pub(crate) fn is_within(&self, places: &[String]) -> bool {
        let covers = |place: &Place, value: &[Place]| {
            if [BODY, STATUS].contains(&place.field()) { value.contains(place) } else { self.shows_at(value, place) }
        };
        self.values.iter().all(|value| places.iter().any(|place| covers(&Place(place.clone()), value)))
    }

    /// The fields that differ, without the reads that show them.
    pub(crate) fn fields(&self) -> BTreeSet<&str> {
        self.values.iter().flatten().map(Place::field).collect()
    }

    fn places(&self) -> BTreeSet<&Place> {
        self.values.iter().flatten().collect()
    }

    /// Whether one of its values shows at a place that was named earlier.
    fn shows_at(&self, value: &[Place], earlier: &Place) -> bool {
        let is_gone = !self.sent.contains(earlier.source());
        value.iter().any(|own| own == earlier || is_gone && own.may_replace(earlier))
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.route {
            Some(route) => write!(f, "{} ({})", readable(route), self.property),
            None => f.write_str(&self.property),
        }
    }
}

impl Place {
    /// A field in the responses of a route; without a name, their whole body.
    pub fn in_response(field: &str, route: &str) -> Self {
        Self::of(if field.is_empty() { BODY } else { field }, route)
    }

    /// The status of a route's responses.
    pub fn of_status(route: &str) -> Self {
        Self::of(STATUS, route)
    }

    /// A column, or else whole rows.
    pub fn in_table(column: Option<&str>, table: &str) -> Self {
        Self::of(column.unwrap_or("rows"), &format!("table {table}"))
    }

    /// The calls that a provider gets at a route.
    pub fn of_calls(route: &str, provider: &str) -> Self {
        Self::of("calls", &format!("{route} to {provider}"))
    }

    fn of(field: &str, source: &str) -> Self {
        let text = format!("{field} of {source}").replace(char::is_control, " ");
        Self(text.replace('·', ".").replace(" =", "="))
    }

    fn field(&self) -> &str {
        self.0.rsplit_once(" of ").map_or(&self.0, |(field, _)| field)
    }

    fn source(&self) -> &str {
        self.0.rsplit_once(" of ").map_or("", |(_, source)| source)
    }

    fn is_of_calls(&self) -> bool {
        self.field() == "calls" && self.source().contains(" to ")
    }

    /// Whether both are the same field, in responses.
    fn may_replace(&self, other: &Self) -> bool {
        let is_in_response = |place: &Self| !place.is_of_calls() && !place.source().starts_with("table ");
        self.field() == other.field() && is_in_response(self) && is_in_response(other)
    }
}

impl State {
    /// As reports name it.
    pub const fn word(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Known => "known",
            Self::Undecided => "undecided",
            Self::Accepted => "accepted",
            Self::Fixed => "fixed",
        }
    }
}

/// What the message of a violation with these wrong values ends with.
pub fn last_line(values: &BTreeSet<BTreeSet<Place>>) -> String {
    let mut texts = Vec::new();
    for places in values {
        texts.push(places.iter().map(|place| place.0.as_str()).collect::<Vec<_>>().join(BETWEEN_PLACES));
    }
    if texts.is_empty() { String::new() } else { [LAST_LINE, &texts.join(BETWEEN_VALUES)].concat() }
}

/// The message of a violation without the line that names what differs.
pub fn told(message: &str) -> &str {
    message.rsplit_once(LAST_LINE).map_or(message, |(told, _)| told)
}

/// Whether two violations of any kind are one finding.
pub fn is_same(scenario: &dyn Scenario, earlier: &Violated, later: &Violated) -> bool {
    if earlier.property != later.property {
        return false;
    }
    let (Ok(one), Ok(other)) = (Plan::from_json(&earlier.plan), Plan::from_json(&later.plan)) else { return false };
    let identity = Identity::of(&one, &earlier.property, &earlier.message);
    if identity.route.is_some() {
        return identity.is_like(&Identity::of(&other, &later.property, &later.message));
    }
    let kinds = Kinds::in_plans(scenario, &[&one, &other]);
    kinds.of(&earlier.property, &earlier.message) == kinds.of(&later.property, &later.message)
}

/// `votes` of `POST /votes was sent twice at once; GET /club: votes is 1, but 2`.
fn quoted_field(message: &str) -> Option<&str> {
    let (_, clause) = message.split_once("; ")?.1.split_once(": ")?;
    let (field, rest) = clause.split_once(' ')?;
    (rest.starts_with("is ") || rest.starts_with("has ")).then_some(field)
}

#[cfg(test)]
mod tests;
