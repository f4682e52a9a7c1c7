//! What makes two violations one finding. This is the whole policy.
//!
//! A finding of trials is identified by its route, its property, and the *places* that differ from baselines, such as
//! `likes of GET /stats`, `total of table orders` or `calls of POST /charges to bank`. Seeds, steps, values, words and
//! secrets have no part in it.
//!
//! * Two violations are **one finding** if they have route, property and any place in common.
//! * An acceptance **covers** a violation only if it names each wrong value. One value may show at several places.
//! * A read may have been **renamed**. If a trial no longer sends it, the same field of another response stands in for it.
//!   An acceptance follows such a rename only for a named field, since every response has a body and a status.
//!
//! Other violations are told apart by the shapes of their messages (`kinds`).
//!
//! The [`Finding`] itself is plain data of the core. `occurrence` keeps it beside its violation, and `released` parses it
//! from the messages of earlier releases. `hiding` decides whether a trial with one finding can clear another.

mod hiding;
pub mod kinds;
mod occurrence;
pub(crate) mod released;

use std::{collections::BTreeSet, fmt};

use dacapo_core::{
    finding::{Finding, Location, Name},
    readable::readable,
};
use serde::{Deserialize, Serialize};

pub(crate) use self::occurrence::FindingTap;
use crate::plans::plan::{Plan, Trial};
pub use {
    self::occurrence::Occurrence,
    self::released::{in_words, message, told},
};

/// The entry in `BY_HARM` for all properties that do not belong to trials.
const OTHERS: &str = "";

/// Properties by severity, worst first: lost or wrong data, then a failing service, then a single failing request.
const BY_HARM: [&str; 23] = [
    "confirmed_is_done",
    "all_or_nothing",
    "as_if_in_turn",
    "created_twice",
    "twice_as_once",
    "in_any_order",
    "one_is_refused",
    "no_row_differs",
    "again_as_once",
    "job_runs_once",
    "job_is_resumed",
    "restart_is_harmless",
    "replicas_agree",
    "reads_are_fresh",
    "works_again",
    "recovers_from_outage",
    "recovers_from_burst",
    "works_hours_later",
    OTHERS,
    "no_call_dropped",
    "no_error_in_turn",
    "no_error_in_race",
    "call_times_out",
];

/// The parts of a violation that identify its finding.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Identity {
    /// The violated property.
    pub property: String,
    /// The route whose request was held or interrupted. `None` unless a comparison with calm runs has found the violation.
    pub route: Option<String>,
    /// Each wrong value, with the places that show it.
    values: Vec<Vec<Place>>,
    /// The routes of all requests of its trial.
    sent: BTreeSet<String>,
    /// The field that a finding stored by version 0.2 quotes. Such a finding names no places.
    quoted: Option<String>,
}

/// A field of a route's responses, a column of a table, or the calls to a route of a provider.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "released::StoredPlace")]
pub struct Place(Location);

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
    /// The identity of a violation in this plan, if only its message is known. An [`Occurrence`] has the identity of a finding.
    pub(crate) fn of(plan: &Plan, property: &str, message: &str) -> Self {
        Occurrence::new(plan, property, message, None).identity
    }

    /// What differs from calm runs, such as `likes of GET /stats`.
    pub fn differs(&self) -> Vec<String> {
        let sorted: BTreeSet<String> = self.locations().map(Location::to_string).collect();
        sorted.into_iter().collect()
    }

    /// Whether a later violation in a trial is the same finding.
    pub fn is_like(&self, later: &Self) -> bool {
        let lacks_places = self.values.is_empty() || later.values.is_empty();
        self.route.is_some()
            && (&self.route, &self.property) == (&later.route, &later.property)
            && (lacks_places || self.shares_place(later))
    }

    /// Whether a later violation differs at one of this finding's places.
    pub fn shares_place(&self, later: &Self) -> bool {
        self.locations().any(|own| later.values.iter().any(|value| later.shows_at(value, own)))
    }

    /// Whether a later violation differs at a new place instead of a former one, as after a field was renamed.
    pub fn has_moved(&self, later: &Self) -> bool {
        let has_place_beyond =
            |one: &Self, other: &Self| one.locations().any(|own| !other.locations().any(|it| it.is(own)));
        has_place_beyond(self, later) && has_place_beyond(later, self)
    }

    /// Adds what differs in another violation of the same finding.
    pub fn extend(&mut self, other: Self) {
        self.values.extend(other.values);
        self.values.sort();
        self.values.dedup();
    }

    /// Returns a place of one of this finding's wrong values that trials with these visible places cannot see.
    pub fn unseen(&self, visible: &BTreeSet<Place>) -> Option<String> {
        if let Some(field) = &self.quoted {
            let name = Name::new(field);
            let is_seen = visible.iter().filter_map(|place| place.0.field()).any(|other| other.is(&name));
            return (!is_seen).then(|| field.clone());
        }
        let is_seen = |value: &[Place]| value.iter().any(|Place(own)| self.can_see(own, visible));
        let unseen_value = self.values.iter().find(|value| !is_seen(value))?;
        Some(unseen_value.first()?.0.to_string())
    }

    /// A sort key that puts the worst finding first. A wrong call to a provider leads, since no repair of data undoes it.
    pub fn rank(&self) -> (bool, usize) {
        let position = |name: &str| BY_HARM.iter().position(|other| *other == name);
        let rank_of_others = position(OTHERS).unwrap_or_default();
        let rank = position(&self.property).unwrap_or(rank_of_others);
        let has_call = self.locations().any(|location| matches!(location, Location::Calls { .. }));
        let leads = has_call && rank < rank_of_others;
        // `false` sorts first.
        (!leads, rank)
    }

    /// Whether each wrong value shows at one of these places.
    pub(crate) fn is_within(&self, places: &[String]) -> bool {
        let named: Vec<Location> = places.iter().map(|place| released::location(place)).collect();
        // Only a named field is followed through the rename of a read.
        let covers = |location: &Location, value: &[Place]| match location.field() {
            Some(field) if field.as_str() != Location::BODY => self.shows_at(value, location),
            _ => value.iter().any(|own| own.0.is(location)),
        };
        self.values.iter().all(|value| named.iter().any(|location| covers(location, value)))
    }

    fn of_finding(finding: &Finding, trial: &Trial) -> Self {
        let is_only_quoted = finding.differs.is_empty() && trial.revision == 0;
        let quoted = if is_only_quoted { released::quoted_field(&finding.summary) } else { None };
        Self {
            property: finding.verdict.name().to_owned(),
            route: Some(finding.route.clone()),
            values: finding.differs.iter().map(|value| value.iter().cloned().map(Place).collect()).collect(),
            sent: trial.requests.iter().map(|request| request.route.clone()).collect(),
            quoted: quoted.map(str::to_owned),
        }
    }

    fn locations(&self) -> impl Iterator<Item = &Location> {
        self.values.iter().flatten().map(|place| &place.0)
    }

    /// Whether `value` shows at the place `earlier`, or at the same field of another response if that read is no longer sent.
    fn shows_at(&self, value: &[Place], earlier: &Location) -> bool {
        let stands_in = |own: &Location| may_replace(own, earlier) && !self.sends_read_of(earlier);
        value.iter().any(|Place(own)| own.is(earlier) || stands_in(own))
    }

    /// Whether the trial sends the request in whose response this location is.
    fn sends_read_of(&self, location: &Location) -> bool {
        location.request().is_some_and(|route| self.sent.iter().any(|sent| route.is(&Name::new(sent))))
    }

    /// Whether the location `own` is visible, possibly under the new name of its read.
    fn can_see(&self, own: &Location, visible: &BTreeSet<Place>) -> bool {
        let visible = || visible.iter().map(|place| &place.0);
        if visible().any(|location| location.is(own)) {
            return true;
        }
        let Some(route) = own.request() else { return false };
        let is_of_route = |location: &&Location| location.request().is_some_and(|request| request.is(route));
        let of_route: Vec<&Location> = visible().filter(is_of_route).collect();
        if of_route.is_empty() {
            // The read may have been renamed: the same field of a route that this trial did not send stands in for it.
            return visible().any(|location| may_replace(location, own) && !self.sends_read_of(location));
        }
        // A page may have an element only while something is wrong, so it is enough that its body is visible.
        let is_element = own.field().is_some_and(|field| field.as_str().starts_with('<'));
        is_element && of_route.into_iter().filter_map(Location::field).any(|field| field.as_str() == Location::BODY)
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
    #[cfg(test)]
    pub(crate) fn in_response(field: &str, route: &str) -> Self {
        Self(Location::in_response(field, route))
    }
}

impl From<Location> for Place {
    fn from(location: Location) -> Self {
        Self(location)
    }
}

impl State {
    /// The state's name in reports.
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

/// Whether both locations are the same field, or both the status, of responses. Their routes may differ.
fn may_replace(one: &Location, other: &Location) -> bool {
    match (one, other) {
        (Location::Response { field, .. }, Location::Response { field: other, .. }) => field.is(other),
        (Location::Status { .. }, Location::Status { .. }) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests;
