//! A trial: the requests of a recorded test, one of which races with another or is interrupted by a fault.
//!
//! A trial stores no expected response. The engine derives baselines from it to compare with, so it stays valid after a fix.

mod upgrade;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{ServiceName, finding::TrialKind};
use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

use super::{Aim, FieldRule, Fixture, Linux, Plan, PlanError, ScheduledJob, TableRows};
use crate::basics::cast::Cast;

/// How races are timed: `switch_every`, `switch_us` and `file_call_us` of [`Linux`], and [`Trial::gap_us`].
const SCHEDULES: [(u32, u32, u32, i32); Trial::SCHEDULES] = [
    (0, 0, 300, 0),
    (4, 1_000, 300, 0),
    (12, 8_000, 50, 0),
    (0, 0, 1_000, 2_000),
    (4, 8_000, 0, 0),
    (0, 0, 300, -2_000),
];

/// The name of a table of events begins with this. The tables of databases are named without their schemas.
const LOG_PREFIX: &str = "log.";

/// The longest pause before a request: an hour.
const PAUSE_MAX_US: u64 = 3_600_000_000;

/// The requests of a trial, and the role of each. The faults of its plan count calls from the tried request on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the stored format")]
pub struct Trial {
    /// A label for the release that has made it. Only [`upgrade`](Self::upgrade) derives anything from it.
    #[serde(skip_serializing_if = "is_default")]
    pub revision: u32,
    /// Such as `POST /orders/{id}/pay`. Findings are grouped by it.
    pub route: String,
    /// The seed of its runs. The plan's seed only numbers the trial, so that trials can share their baselines.
    pub seed: u64,
    /// The ids of the requests that are sent first, one after the other.
    pub before: Vec<u32>,
    /// Two requests that race, which may be the same; or one that the plan's fault interrupts.
    pub tried: Vec<u32>,
    /// How much later than the first racer the second is sent.
    pub gap_us: i32,
    /// What is done to the tried requests, if it is neither a timing nor a fault of the plan.
    #[serde(skip_serializing_if = "is_default")]
    pub aim: Option<Aim>,
    /// The scheduled job that the hold or the fault affects. The first tried request has left work for it.
    #[serde(skip_serializing_if = "is_default")]
    pub job: Option<ScheduledJob>,
    /// Both racers go to one instance, although their service has several.
    pub asks_one_instance: bool,
    /// The run has this many instances of this service, whatever its program says.
    #[serde(skip_serializing_if = "is_default")]
    pub replicas: Option<(ServiceName, u32)>,
    /// The requests in `before` that are repeated after a crash, since a restart ends sessions.
    pub log_ins: BTreeSet<u32>,
    /// The reads that are sent after the tried requests, once the system rests.
    pub look: Vec<u32>,
    /// The rest of the test.
    pub after: Vec<u32>,
    /// The noise as version 0.2 has stored it. [`upgrade`](Self::upgrade) moves it into `fields`.
    #[serde(skip_serializing_if = "is_default")]
    pub noise: BTreeSet<String>,
    /// Its steps are numbered as if a request in a pipeline of PostgreSQL ended only at its `Sync`, and not at a `Flush`.
    #[serde(skip_serializing_if = "is_default")]
    pub pipelines_end_at_sync: bool,
    /// The fields that baselines have shown to be noise, identifiers or quantities.
    #[serde(skip_serializing_if = "is_default")]
    pub fields: Vec<FieldRule>,
    /// The tables that some request reads, and that no refused request changes. All others are bookkeeping.
    #[serde(skip_serializing_if = "is_default")]
    pub state_tables: BTreeSet<String>,
    /// The state tables for which neither traffic nor counters show whether a request reads them.
    #[serde(skip_serializing_if = "is_default")]
    pub doubtful_tables: BTreeSet<String>,
    /// The tables whose rows are found by the cookies of the test. A difference there only warns.
    #[serde(skip_serializing_if = "is_default")]
    pub session_tables: BTreeSet<String>,
    /// The tried request is refused in the test, and writes nevertheless.
    #[serde(skip_serializing_if = "is_default")]
    pub tries_refusal: bool,
    /// If the trial can show only little, the reason for that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub untested: Option<String>,
    /// What a power cut loses is a violation, and not only a warning.
    pub demands_durability: bool,
    /// The recording has no cookies, so all that services set are sent back.
    pub keeps_cookies: bool,
    /// Texts that are masked in records.
    pub secrets: BTreeSet<String>,
    pub requests: Vec<TrialRequest>,
    /// The tables of the requests' fixtures.
    #[serde(skip_serializing_if = "is_default")]
    pub tables: BTreeMap<u32, Arc<TableRows>>,
}

/// A recorded request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the stored format")]
pub struct TrialRequest {
    /// Its position in the recording, counted from 1.
    pub id: u32,
    pub service: ServiceName,
    pub port: u16,
    pub method: String,
    pub path: Vec<Piece>,
    pub headers: Vec<(String, Vec<Piece>)>,
    /// The names of headers that are sent with capitals. All others are sent in lower case.
    #[serde(default, skip_serializing_if = "is_default")]
    pub spellings: BTreeSet<String>,
    pub body: Vec<Piece>,
    /// How long the test waited before it.
    pub pause_us: u64,
    pub is_read: bool,
    /// Such as `GET /orders/{id}`. Version 0.2 has stored none.
    #[serde(default, skip_serializing_if = "is_default")]
    pub route: String,
    /// For how long after its response its background work goes on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub work_us: u64,
    /// The test has computed a part of it from a response, so it is valid only with the values of the recording.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_signed: bool,
    /// Sending it once more than the test does changes what later requests get.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_intrusive: bool,
    /// It shows a page, and changes nothing but the session of its user.
    #[serde(default, skip_serializing_if = "is_default")]
    pub changes_only_session: bool,
    /// It is a request of the test with the credentials of another user.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_as_other_user: bool,
    /// It is loaded once, before this request or a later one is sent.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fixture: Option<Fixture>,
}

/// A part of a path, a header or a body.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Piece {
    Text(String),
    Bytes {
        base64: String,
    },
    /// A value from an earlier response.
    Flow {
        /// The requests whose response may provide the value. The first of them that did is used.
        from: Vec<u32>,
        /// Where the value is in the response, such as `body.id` or `cookie.session`.
        place: String,
        /// The value is sent percent-encoded.
        is_encoded: bool,
        /// The value to use if there is no such response.
        or: String,
    },
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Trial {
    /// Whether its two tried requests are the same.
    pub fn races_copy(&self) -> bool {
        self.tried.first() == self.tried.get(1)
    }

    /// Without an aim, two requests race by their timing, and a single one is struck by a fault of the plan.
    pub fn kind(&self) -> TrialKind {
        let has_rival = self.tried.len() == 2;
        match &self.aim {
            None if has_rival => TrialKind::Timing,
            None => TrialKind::Strike,
            Some(Aim::Hold(_)) if !has_rival => TrialKind::Delay,
            Some(Aim::Hold(hold)) if hold.lead_us > 0 => TrialKind::SlowCall,
            Some(Aim::Hold(_)) => TrialKind::Hold,
            Some(Aim::Unavailable(_)) => TrialKind::Unavailable,
            Some(Aim::Silence(_)) => TrialKind::Silence,
            Some(Aim::Twice { .. }) => TrialKind::Twice,
            Some(Aim::Swapped { .. }) => TrialKind::Swapped,
            Some(Aim::Circumstance(_)) => TrialKind::Circumstance,
        }
    }

    /// The route of the second tried request.
    pub fn rival(&self) -> Option<&String> {
        let id = *self.tried.get(1)?;
        Some(&self.requests.iter().find(|request| request.id == id)?.route)
    }

    /// The revision of new trials.
    pub const REVISION: u32 = 3;

    /// The number of different timings for a race.
    pub const SCHEDULES: usize = 6;

    /// Request ids are below this. An operation's id is that of its request, plus this for each time that it was sent before.
    pub const IDS: u64 = 10_000;

    /// Gives a race its `nth` timing, and returns the variations for its plan.
    pub fn schedule(&mut self, nth: usize) -> Linux {
        let (switch_every, switch_us, file_call_us, gap_us) = SCHEDULES[nth];
        self.gap_us = gap_us;
        Linux { switch_every, switch_us, file_call_us, ..Linux::default() }
    }

    /// The name of the pseudo-table in which the events of a type are compared.
    pub fn table_of_events(event_type: &str) -> String {
        format!("{LOG_PREFIX}{event_type}")
    }

    /// The event type of such a pseudo-table, or `None` for a table of a database.
    pub fn event_type_in(table: &str) -> Option<&str> {
        table.strip_prefix(LOG_PREFIX)
    }

    /// Whether a difference in this table counts. Any service may read an event later, so all events do.
    pub fn is_state(&self, table: &str) -> bool {
        self.state_tables.contains(table) || Self::event_type_in(table).is_some()
    }

    pub fn request(&self, id: u32) -> Option<&TrialRequest> {
        self.requests.iter().find(|request| request.id == id)
    }

    /// The ids in the order in which they are sent.
    pub fn sent(&self) -> impl Iterator<Item = u32> {
        [&self.before, &self.tried, &self.look, &self.after].into_iter().flatten().copied()
    }

    /// Drops the requests that are never sent, and their tables.
    pub fn tidy(&mut self) {
        let sent: BTreeSet<u32> = self.sent().collect();
        self.requests.retain(|request| sent.contains(&request.id));
        let loaded: BTreeSet<u32> = self.fixtures().flat_map(|fixture| &fixture.tables).copied().collect();
        self.tables.retain(|key, _| loaded.contains(key));
    }

    pub(super) fn check(&self, scenario: &dyn Scenario) -> Result<(), PlanError> {
        let wrong = |why: String| Err(PlanError::Malformed(format!("the trial of this plan {why}")));
        if self.revision > Self::REVISION {
            return wrong("is of a later version of Dacapo; replay it with that".to_owned());
        }
        if !(1..=2).contains(&self.tried.len()) {
            return wrong("needs one or two requests under `tried`".to_owned());
        }
        if let Some(id) = self.sent().find(|id| self.request(*id).is_none()) {
            return wrong(format!("sends request {id}, which it does not have"));
        }
        if let Some(aim) = &self.aim {
            let mut hosts = Cast::of(scenario, 0).instances();
            hosts.extend(scenario.has_programs_on_bus().then(crate::basics::cast::bus));
            aim.check(&self.tried, &hosts).or_else(wrong)?;
        }
        let day_us = 24 * PAUSE_MAX_US;
        if self.job.as_ref().is_some_and(|job| job.due_us.max(job.hold_us) > day_us) {
            return wrong("waits too long for its job; use a `due_us` and a `hold_us` of at most a day".to_owned());
        }
        self.check_fixtures().or_else(wrong)?;
        let cast = scenario.cast();
        for TrialRequest { id, service, pause_us, work_us, .. } in &self.requests {
            if u64::from(*id) >= Self::IDS || *pause_us.max(work_us) > PAUSE_MAX_US {
                return wrong(format!(
                    "has request {id}; use an id below {} and a pause of at most an hour",
                    Self::IDS
                ));
            }
            if cast.iter().all(|(name, _)| name != service) {
                return Err(PlanError::Stranger { operation: (*id).into(), name: format!("the service {service}") });
            }
        }
        Ok(())
    }
}

impl TrialRequest {
    /// A request that is still empty.
    pub fn new(id: u32, service: ServiceName, port: u16, method: String) -> Self {
        let (path, headers, body) = Default::default();
        Self {
            id,
            service,
            port,
            method,
            path,
            headers,
            body,
            pause_us: 0,
            is_read: false,
            route: String::new(),
            spellings: BTreeSet::new(),
            work_us: 0,
            is_signed: false,
            is_intrusive: false,
            changes_only_session: false,
            is_as_other_user: false,
            fixture: None,
        }
    }

    pub fn pieces(&self) -> impl Iterator<Item = &Piece> {
        self.path.iter().chain(self.headers.iter().flat_map(|(_, value)| value)).chain(&self.body)
    }

    pub fn pieces_mut(&mut self) -> impl Iterator<Item = &mut Piece> {
        self.path.iter_mut().chain(self.headers.iter_mut().flat_map(|(_, value)| value)).chain(&mut self.body)
    }
}

impl Piece {
    /// The request whose response first had this value.
    pub fn source(&self) -> Option<u32> {
        if let Self::Flow { from, .. } = self { from.last().copied() } else { None }
    }
}

impl Plan {
    /// This plan with another trial.
    #[must_use]
    pub fn with_trial(&self, mut trial: Trial) -> Self {
        let mut plan = self.clone();
        trial.tidy();
        plan.details.trial = Some(trial);
        plan
    }
}
