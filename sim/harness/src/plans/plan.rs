//! A plan: the operations of customers and the faults of a run, as data.
//!
//! It is generated from a seed before the run, and saved with every failure. It can be edited, shrunk and run without
//! generating it again. Random draws *during* a run depend on the plan's seed and on identities only
//! ([`stateless`](crate::basics::draw::stateless)), so that removing an item changes no timing of others.

mod aim;
mod circumstance;
pub mod date;
pub(crate) mod details;
mod fields;
mod fixture;
pub mod forgettings;
mod image;
mod linux;
pub mod loading;
pub mod planned;
pub(crate) mod releases;
pub mod requests;
pub(crate) mod rest;
pub(crate) mod time_jump;
mod trial;
mod waits;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_core::{Limits, NodeName, planted::Bug};
use dacapo_properties::{Operation, Scenario};
use serde::{Deserialize, Serialize};

use self::planned::Planned;
pub use self::{
    aim::{Aim, Hold, ScheduledJob, Step},
    circumstance::Circumstance,
    date::{parse_date, show_date},
    details::{BringsBack, PlanDetails, SharedStart},
    fields::{FieldClass, FieldPath, FieldRule, FieldScope, PathStep, WordForm},
    fixture::{Fixture, TableRows},
    image::ImagePin,
    linux::Linux,
    time_jump::TimeJump,
    trial::{Piece, Trial, TrialRequest},
};
use crate::{
    basics::{cast::Cast, draw::Stream},
    plans::{
        fault::{Family, Fault, Harm, Trigger, points::Message},
        profile::{Profile, Sizes},
        swarm,
    },
};

/// The version of the plan's JSON form. A plan of an earlier version is converted when it is read.
pub const VERSION: u32 = 7;

/// The [revision](PlanDetails::revision) that newly drawn plans of programs get.
pub const REVISION: u32 = 3;

/// The [revision](PlanDetails::bus_revision) that newly drawn plans with a bus get.
const BUS_REVISION: u32 = 3;

/// The number of a store's earlier schemas, which are numbered from 1. A run may begin with a file of any of them.
pub const FORMER_SCHEMAS: i32 = 5;

/// Which store is under the bus.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoreKind {
    /// The embedded default, in memory.
    #[default]
    Sqlite,
    /// Plain maps.
    Memory,
    /// The embedded default, on a simulated disk.
    Disk,
}

/// What a run must achieve to pass.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Expects {
    /// Every property holds to the end.
    #[default]
    Survival,
    /// A fault may destroy data in a way that no store survives. If it does, that must be noticed: the store refuses, or
    /// `shown_is_durable` is seen broken at a recovery. Liveness is waived. A run in which nothing was lost passes too.
    Detection,
}

/// How many instances of each service are left after all faults have healed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Survivors {
    /// All permanent instances.
    #[default]
    All,
    /// One instance; the others stay down.
    One,
}

/// The share of runs in which the bus requires tokens.
const GUARDED_PERMILLE: u32 = 125;

/// The share of runs with a hostile client in which the bus requires tokens.
const GUARDED_FOR_STRANGER_PERMILLE: u32 = 400;

/// The share of runs on a disk that begin with a store of an earlier schema.
const OLD_SCHEMA_PERMILLE: u32 = 300;

/// Everything about a run that is neither an operation nor a fault. Times are in microseconds.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// How many customers there are.
    pub customers: u32,
    /// When all faults end.
    pub duration_us: u64,
    /// The time resolution of the full stack's network: what is sent takes at least this long, and arrives at a multiple of it.
    pub tick_us: u64,
    /// A link's latency is drawn for each pair of hosts from this range.
    pub latency_us: (u64, u64),
    /// Which store.
    pub store: StoreKind,
    /// How long a commit takes.
    pub commit_us: (u64, u64),
    /// How long a look-up or a read takes.
    pub read_us: (u64, u64),
    /// The bus's limits.
    pub limits: Limits,
    /// Deliveries that an instance asks for at once.
    pub credit: u32,
    /// States that an instance keeps.
    pub states_max: usize,
    /// How long a service lets a request wait for the bus.
    pub request_deadline_us: u64,
    /// An instance's first wait before it connects again.
    pub reconnect_first_us: u64,
    /// An instance's longest wait before it connects again.
    pub reconnect_max_us: u64,
    /// How often an instance's incarnation begins with a rebuild, in thousandths.
    pub rebuild_permille: u32,
    /// How often an instance compares all heads with its states.
    pub reconcile_every_us: u64,
    /// How long a customer waits for one answer.
    pub attempt_deadline_us: u64,
    /// A customer's wait after an attempt of unknown outcome; it doubles with each up to eight times this.
    pub retry_us: u64,
    /// How long a process that ended by itself stays down.
    pub restart_us: (u64, u64),
    /// Which instances are left after all faults have healed.
    pub survivors: Survivors,
    /// Whether the bus demands tokens.
    #[serde(default)]
    pub guarded: bool,
    /// The run begins with a non-empty store of this earlier schema. It applies only to a store on a disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub older: Option<i32>,
}

impl Settings {
    /// The limits of a simulated bus: short waits, so that minutes of trouble fit into seconds.
    pub fn limits() -> Limits {
        Limits {
            heartbeat_deadline: Duration::from_millis(900),
            grace: Duration::from_millis(300),
            delivery_deadline: Duration::from_millis(1_500),
            backoff_first: Duration::from_millis(50),
            backoff_max: Duration::from_millis(800),
            failures_max: 5,
            disconnects_max: 40,
            ..Limits::default()
        }
    }

    /// The neutral settings, which a report need not mention: every size at its default, no rebuilds at the start, all
    /// instances left at the end, and times without a spread. Shrinking moves towards these.
    pub fn plain() -> Self {
        Self {
            latency_us: (1_000, 1_000),
            commit_us: (1_000, 1_000),
            read_us: (500, 500),
            limits: Self::limits(),
            credit: 64,
            states_max: 1_024,
            rebuild_permille: 0,
            survivors: Survivors::All,
            guarded: false,
            older: None,
            ..Self::draw(&mut Stream::new(0, "settings"), &Profile::calm())
        }
    }

    /// Draws settings: sizes that make caches, pages and windows overflow in some runs.
    fn draw(stream: &mut Stream, profile: &Profile) -> Self {
        let mut limits = Self::limits();
        limits.lane_open_max = *stream.pick(&[1, 2, 4, 16]);
        limits.read_page_events = *stream.pick(&[512, 64, 8]);
        limits.heads_max = *stream.pick(&[131_072, 64, 8]);
        limits.recent_events_max = *stream.pick(&[16_384, 64, 8]);
        limits.service_pending_max = *stream.pick(&[16_384, 16, 4]);
        limits.lane_pending_max = *stream.pick(&[1_024, 2, 8]);
        limits.frontier_lag_max = *stream.pick(&[65_536, 8, 32]);
        limits.idle_lanes_max = *stream.pick(&[65_536, 4]);
        limits.commit_events_max = *stream.pick(&[1_024, 8, 2]);
        let latency_low = stream.between(500, 5_000);
        let commit_low = stream.between(500, 4_000);
        let mut settings = Self {
            customers: profile.customers,
            duration_us: profile.duration_us,
            tick_us: profile.tick_us,
            latency_us: (latency_low, latency_low + stream.between(0, 20_000)),
            store: StoreKind::Sqlite,
            commit_us: (commit_low, commit_low + stream.between(0, 20_000)),
            read_us: (500, 500 + stream.between(0, 5_000)),
            limits,
            credit: *stream.pick(&[64, 1, 4]),
            states_max: *stream.pick(&[1_024, 4, 16]),
            request_deadline_us: 1_000_000,
            reconnect_first_us: 50_000,
            reconnect_max_us: 400_000,
            rebuild_permille: *stream.pick(&[0, 300, 1_000]),
            reconcile_every_us: 2_000_000,
            attempt_deadline_us: 1_500_000,
            retry_us: 60_000,
            restart_us: (20_000, 300_000),
            survivors: *stream.pick(&[Survivors::All, Survivors::All, Survivors::One]),
            guarded: false,
            older: None,
        };
        // Settings that were added later are drawn last, so that they shift no earlier draw.
        settings.limits.publishes_waiting_max = *stream.pick(&[8_192, 8_192, 1, 3]);
        settings.limits.disconnects_max = *stream.pick(&[40, 40, 2]);
        settings.limits.send_queue_bytes_max = *stream.pick(&[16 << 20, 64 << 10]);
        // Slow reads are overtaken by commits.
        if stream.chance(250) {
            settings.read_us.1 += stream.between(5_000, 60_000);
        }
        settings.guarded = profile.sizes != Sizes::Roomy && stream.chance(GUARDED_PERMILLE);
        match profile.sizes {
            Sizes::Drawn => settings,
            Sizes::Roomy => settings.roomy(),
            Sizes::Tight => settings.tight(),
        }
    }

    /// Returns these settings with room for everything: each drawn size is at its default, and periodic work is done less
    /// often, since the run is longer.
    fn roomy(self) -> Self {
        let limits = Self::limits();
        Self {
            limits: Limits {
                lane_open_max: self.limits.lane_open_max,
                disconnects_max: self.limits.disconnects_max,
                heartbeat_deadline: limits.heartbeat_deadline * 2,
                ..limits
            },
            credit: 64,
            states_max: 1_024,
            reconcile_every_us: 10_000_000,
            ..self
        }
    }

    /// Returns these settings with caches that hold almost nothing of a day's data, and with periodic work as rare as in
    /// production.
    fn tight(self) -> Self {
        let limits = Limits {
            heartbeat_deadline: Limits::default().heartbeat_deadline,
            heads_max: 64,
            recent_events_max: 64,
            service_pending_max: 64,
            idle_lanes_max: 64,
            ..self.limits
        };
        Self { limits, states_max: 16, reconcile_every_us: 60_000_000, ..self }
    }
}

/// Draws the earlier schema with which a run's store begins, if any. With `is_needed` there always is one.
fn older_schema(seed: u64, is_needed: bool) -> Option<i32> {
    let mut stream = Stream::new(seed, "older store");
    (stream.chance(OLD_SCHEMA_PERMILLE) || is_needed).then(|| stream.between(1, FORMER_SCHEMAS as u64) as i32)
}

/// What customers do and what goes wrong.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "loading::StoredPlan")]
pub struct Plan {
    /// [`VERSION`].
    pub version: u32,
    /// The seed of the run's stateless draws. The plan was also drawn from it, unless it was changed afterwards.
    pub seed: u64,
    /// The scenario's name.
    pub scenario: String,
    /// The profile's name.
    pub profile: String,
    /// Everything else about the run.
    pub settings: Settings,
    /// What only some runs have.
    #[serde(skip_serializing_if = "PlanDetails::is_empty")]
    pub details: PlanDetails,
    /// Which families of faults were switched on, and how many faults of each were drawn.
    pub mask: BTreeMap<Family, u32>,
    /// What customers do.
    pub operations: Vec<Operation>,
    /// What goes wrong.
    pub faults: Vec<Fault>,
    /// A planted bug, for the harness's own test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bug: Option<Bug>,
}

/// Why a plan cannot be carried out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// It is not JSON of a plan, or cannot be carried out for a reason that has no variant of its own, such as a program
    /// that does not start. The text says why, and what to do.
    #[error("{0}")]
    Malformed(String),
    /// The plan has a version that this program cannot read.
    #[error("the plan has version {0}, but this program reads versions up to {VERSION}; use the program that wrote it")]
    Version(u32),
    /// The plan is for another scenario.
    #[error("the plan is for the scenario {found:?}, not for {given:?}; use --scenario {found}")]
    Scenario {
        /// The plan's scenario.
        found: String,
        /// The scenario that was given to run it.
        given: String,
    },
    /// Two items share an id.
    #[error("the plan contains {what} {id} twice; change one of the ids")]
    Twice {
        /// `operation` or `fault`.
        what: &'static str,
        /// The id.
        id: u64,
    },
    /// An operation waits for itself.
    #[error("operation {0} waits for itself through its `after`; remove that")]
    Circle(u64),
    /// An operation asks a service, or is done by a customer, that the run does not have.
    #[error("operation {operation} names {name}, which does not exist in this run; change it, or remove the operation")]
    Stranger {
        /// The operation.
        operation: u64,
        /// The service or customer.
        name: String,
    },
    /// A fault names a host that the run does not have.
    #[error("fault {fault} names the host {host}, which does not exist in this run; change it, or remove the fault")]
    Host {
        /// The fault.
        fault: u32,
        /// The host.
        host: NodeName,
    },
    /// A number is out of range.
    #[error("the setting {setting} = {value} is out of range; use {range}")]
    Setting {
        /// The setting's name.
        setting: &'static str,
        /// Its value.
        value: u64,
        /// What it may be.
        range: &'static str,
    },
    /// The plan has a planted bug that this build does not contain.
    #[error(
        "the plan has the planted bug `{0}`, which this build does not contain; build with `--features planted-bugs`"
    )]
    BugNotBuilt(Bug),
}

impl Plan {
    /// A plan without operations and faults.
    pub fn empty(scenario: &str, seed: u64, settings: Settings) -> Self {
        let (profile, details, mask, operations, faults, bug) = Default::default();
        let scenario = scenario.to_owned();
        Self { version: VERSION, seed, scenario, profile, settings, details, mask, operations, faults, bug }
    }

    /// Draws the plan of a seed. Workload, settings, mask and each family of faults have streams of their own.
    pub fn draw(scenario: &dyn Scenario, seed: u64, profile: &Profile) -> Self {
        Self::try_draw(scenario, seed, profile).unwrap_or_else(|mistake| panic!("{mistake}"))
    }

    /// Draws the plan of a seed, or returns an error if the script of the workload fails.
    pub fn try_draw(scenario: &dyn Scenario, seed: u64, profile: &Profile) -> Result<Self, String> {
        let mut plan = Self::draw_workload(scenario, seed, profile)?;
        let settings = &mut plan.settings;
        // A stream of its own: no other draw depends on it.
        let on_disk = Stream::new(seed, "store").chance(profile.disk_permille);
        settings.store = if on_disk { StoreKind::Disk } else { StoreKind::Memory };

        let tests_forgetting = !scenario.personal_fields().is_empty();
        let draw_mask = if tests_forgetting { swarm::mask_with_frequent_forgettings } else { swarm::mask };
        let mut mask = draw_mask(seed, profile);
        mask.retain(|family, _| *family != Family::PersonForgotten || forgettings::has_personal_fields(scenario));
        mask.retain(|family, _| {
            *family != Family::RequestsExpire || tests_forgetting || family.is_named_in(&profile.name)
        });
        mask.retain(|family, _| on_disk || !family.is_of_disk());
        mask.retain(|family, _| !family.is_of_outsides() || !scenario.calls().is_empty());

        // Only a store of an earlier schema is migrated. A scenario that has a past fills the store by itself.
        let are_families_always_on = profile.family_permille >= 1_000;
        let must_migrate = are_families_always_on && mask.contains_key(&Family::MigrationCutShort);
        let may_be_older = on_disk && scenario.past().is_none();
        settings.older = if may_be_older { older_schema(seed, must_migrate) } else { None };
        if settings.older.is_none() {
            mask.remove(&Family::MigrationCutShort);
        }

        // A hostile client tests more if the bus requires tokens.
        settings.guarded |= mask.contains_key(&Family::HostileClient)
            && Stream::new(seed, "guarded for a stranger").chance(GUARDED_FOR_STRANGER_PERMILLE);
        plan.faults = swarm::faults(seed, &mask, &Cast::of(scenario, settings.customers), settings);
        plan.mask = mask;

        // Reduces the drawn updates and forgettings to those that this plan can have.
        releases::fit(&mut plan, scenario);
        forgettings::fit(&mut plan);
        plan.name_waiting_outsides(scenario);
        plan.add_planned(scenario);
        Ok(plan)
    }

    /// Draws the settings and operations, which plans have for every kind of system. The caller then draws the faults.
    pub fn draw_workload(scenario: &dyn Scenario, seed: u64, profile: &Profile) -> Result<Self, String> {
        let mut stream = Stream::new(seed, "workload");
        // Operations begin in the first three quarters of the run.
        let begun_within_us = profile.duration_us / 4 * 3;
        let customers = profile.customers_of(scenario);
        let drawn = scenario.workload(&mut stream, customers, profile.operations, begun_within_us)?;
        let plan = Self {
            version: VERSION,
            seed,
            scenario: scenario.name().to_owned(),
            profile: profile.name.clone(),
            settings: Settings { customers, ..Settings::draw(&mut Stream::new(seed, "settings"), profile) },
            details: PlanDetails { actions: drawn.actions, ..PlanDetails::default() },
            mask: BTreeMap::new(),
            operations: drawn.operations,
            faults: Vec::new(),
            bug: None,
        };
        Ok(plan.fitted_to_waits(scenario))
    }

    /// Adds the faults that a scenario plans for every seed.
    pub fn add_planned(&mut self, scenario: &dyn Scenario) {
        let planned: Vec<Planned> = scenario.planned().iter().filter_map(|it| planned::read(it).ok()).collect();
        planned::add(self, &planned);
        self.mark_end(scenario);
    }

    /// What a run of this plan must achieve to pass.
    pub fn expects(&self) -> Expects {
        if self.faults.iter().any(|fault| fault.what.is_destructive()) { Expects::Detection } else { Expects::Survival }
    }

    /// Whether it is a plan of programs. Its runs start real processes, so whoever repeats them has to be sparing.
    pub const fn is_of_programs(&self) -> bool {
        self.details.linux.is_some()
    }

    /// Whether the plan has a hostile client.
    pub fn wants_stranger(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.what, Harm::Hostile {}))
    }

    /// Whether the plan needs an operator, for a backup or a full disk.
    pub fn wants_operator(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.what, Harm::Backup { .. } | Harm::DiskFull { .. }))
    }

    /// The most times that a backup will replace the store.
    pub fn restores(&self) -> usize {
        self.faults.iter().filter(|fault| matches!(fault.what, Harm::Restore { .. })).count()
    }

    /// Whether the plan has bit rot, and no lying sync that could be to blame instead.
    pub fn rots(&self) -> bool {
        let any = |is: fn(&Harm) -> bool| self.faults.iter().any(|fault| is(&fault.what));
        any(|harm| matches!(harm, Harm::BitRot { .. })) && !any(|harm| matches!(harm, Harm::FsyncLies { .. }))
    }

    /// This plan with a planted bug.
    #[must_use]
    pub fn with_bug(mut self, bug: Bug) -> Self {
        self.bug = Some(bug);
        self
    }

    /// This plan without one fault.
    #[must_use]
    pub fn without_fault(mut self, id: u32) -> Self {
        self.faults.retain(|fault| fault.id != id);
        self
    }

    /// This plan without one operation. Those that depend on it will be skipped.
    #[must_use]
    pub fn without_operation(mut self, id: u64) -> Self {
        self.operations.retain(|operation| operation.id != id);
        let Some(mut trial) = self.details.trial.take() else { return self };
        for part in [&mut trial.before, &mut trial.look, &mut trial.after] {
            part.retain(|request| u64::from(*request) != id);
        }
        self.with_trial(trial)
    }

    /// The plan as a JSON text for a file.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_else(|error| panic!("plans are plain data: {error}"))
    }

    /// Checks that the plan can be carried out with this scenario.
    pub fn check(&self, scenario: &dyn Scenario) -> Result<(), PlanError> {
        if self.scenario != scenario.name() {
            return Err(PlanError::Scenario { found: self.scenario.clone(), given: scenario.name().to_owned() });
        }
        if let Some(bug) = self.bug
            && !dacapo_core::planted::BUILT_IN
        {
            return Err(PlanError::BugNotBuilt(bug));
        }
        self.check_settings()?;
        let cast = Cast::of(scenario, self.settings.customers);
        self.check_operations(&cast, scenario.has_programs_on_bus())?;
        self.check_details(scenario)?;
        releases::check(self, scenario)?;
        self.check_faults(&cast)
    }

    fn check_settings(&self) -> Result<(), PlanError> {
        let settings = &self.settings;
        let ranges = [
            ("latency_us", settings.latency_us),
            ("commit_us", settings.commit_us),
            ("read_us", settings.read_us),
            ("restart_us", settings.restart_us),
        ];
        for (setting, (low, high)) in ranges {
            if low > high {
                return Err(PlanError::Setting {
                    setting,
                    value: low,
                    range: "a lower end that is not above the upper",
                });
            }
        }
        if settings.tick_us < 1_000 || !settings.tick_us.is_multiple_of(1_000) || settings.tick_us > 100_000 {
            let range = "whole milliseconds from 1 to 100";
            return Err(PlanError::Setting { setting: "tick_us", value: settings.tick_us, range });
        }
        if let Some(schema) = settings.older
            && !(1..=FORMER_SCHEMAS).contains(&schema)
        {
            let value = schema.unsigned_abs().into();
            return Err(PlanError::Setting { setting: "older", value, range: "a former schema, from 1" });
        }
        if settings.customers == 0 || settings.customers > 100 {
            let value = u64::from(settings.customers);
            return Err(PlanError::Setting { setting: "customers", value, range: "1 to 100" });
        }
        // If one of these is 0, nothing is ever handled, and the run would wrongly blame the services.
        let missing = [
            ("credit", settings.credit == 0),
            ("states_max", settings.states_max == 0),
            ("lane_open_max", settings.limits.lane_open_max == 0),
        ];
        if let Some((setting, _)) = missing.into_iter().find(|(_, is_missing)| *is_missing) {
            return Err(PlanError::Setting { setting, value: 0, range: "1 or more" });
        }
        Ok(())
    }

    fn check_operations(&self, cast: &Cast, may_ask_bus: bool) -> Result<(), PlanError> {
        let mut waits: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
        for operation in &self.operations {
            let unknown = |name: String| PlanError::Stranger { operation: operation.id, name };
            if waits.insert(operation.id, operation.after.iter().copied().collect()).is_some() {
                return Err(PlanError::Twice { what: "operation", id: operation.id });
            }
            if operation.customer >= cast.customers {
                return Err(unknown(format!("customer {}", operation.customer)));
            }
            let asks_bus = may_ask_bus && operation.service.as_str() == crate::basics::cast::bus().as_str();
            if !asks_bus && !cast.services.iter().any(|(service, _)| *service == operation.service) {
                return Err(unknown(format!("the service {}", operation.service)));
            }
        }
        // Repeatedly removes the operations that wait for none of the remaining ones. Any that are left wait in a cycle.
        loop {
            let free: Vec<u64> = waits
                .iter()
                .filter(|(_, after)| !after.iter().any(|id| waits.contains_key(id)))
                .map(|(id, _)| *id)
                .collect();
            if free.is_empty() {
                return waits.keys().next().map_or(Ok(()), |id| Err(PlanError::Circle(*id)));
            }
            for id in free {
                waits.remove(&id);
            }
        }
    }

    fn check_faults(&self, cast: &Cast) -> Result<(), PlanError> {
        let mut hosts: BTreeSet<NodeName> = cast.hosts().into_iter().collect();
        if self.is_of_cluster() {
            crate::plans::cluster::check(self)?;
            hosts.extend(crate::plans::cluster::buses().into_iter().chain([crate::plans::cluster::database()]));
        }
        let mut ids = BTreeSet::new();
        for fault in &self.faults {
            if !ids.insert(fault.id) {
                return Err(PlanError::Twice { what: "fault", id: u64::from(fault.id) });
            }
            // An extra instance needs a host that the run does not have yet.
            if let Harm::ScaleOut { host, .. } = &fault.what
                && !hosts.insert(host.clone())
            {
                return Err(PlanError::Host { fault: fault.id, host: host.clone() });
            }
        }
        for fault in &self.faults {
            let (at_host, to) = match &fault.trigger {
                Trigger::At { .. } => (None, None),
                Trigger::On { host, point, .. } => (Some(host), Message::read(point).map(|message| message.to)),
            };
            let mut named = fault.what.hosts().into_iter().chain(at_host).chain(&to);
            if let Some(host) = named.find(|host| !hosts.contains(*host)) {
                return Err(PlanError::Host { fault: fault.id, host: host.clone() });
            }
        }
        Ok(())
    }

    /// The extra instances that faults bring, in the order of the plan.
    pub fn extra_instances(&self) -> Vec<(dacapo_core::ServiceName, NodeName)> {
        let extra = |fault: &Fault| match &fault.what {
            Harm::ScaleOut { service, host } => Some((service.clone(), host.clone())),
            _ => None,
        };
        self.faults.iter().filter_map(extra).collect()
    }
}

/// The hosts that a campaign's plans may name, for those who make plans by hand.
pub fn hosts(scenario: &dyn Scenario, customers: u32) -> Vec<NodeName> {
    Cast::of(scenario, customers).hosts()
}
