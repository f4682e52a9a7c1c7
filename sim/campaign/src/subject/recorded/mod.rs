//! Recorded requests as a workload: runs begin with a real log up to some moment, and send the requests that came after it.
//!
//! An [`Excerpt`] is taken from the store once, so that a run can be repeated even if the store changes.

mod beginning;
mod excerpt;

use std::{path::Path, sync::Arc};

use dacapo_backends::MemoryStore;
use dacapo_core::{
    Event, EventType, Key, ServiceName, Timestamp,
    store::{Commit, Store as _},
    trace::{Record, What},
};
use dacapo_engines::lua::LuaScenario;
use dacapo_harness::basics::intern::intern;
use dacapo_properties::{
    Operation, Property, Scenario, ServiceSpec, Violation,
    scenario::{Draw, DrawnWorkload, Mock},
};
use dacapo_service::past::PastError;
use dacapo_terminal::files;

use super::{Subject, usage};

pub use self::excerpt::{Excerpt, Wanted};

/// Builds the scenario `name`, which sends the recorded requests in `file` to the services of `subject`.
pub(crate) fn scenario(name: &str, file: &Path, subject: &Subject) -> anyhow::Result<Box<dyn Scenario>> {
    let excerpt = serde_json::from_str(&files::read(file, "the recorded requests")?).map_err(|error| {
        usage(format!("{} is no excerpt of a log: {error}; take it anew with `sim --from`", file.display()))
    })?;
    Ok(Box::new(RecordedScenario::new(intern(name), base_scenario(subject)?, excerpt).map_err(usage)?))
}

/// The scenario of `subject`, which needs no requests of its own.
pub fn base_scenario(subject: &Subject) -> anyhow::Result<Box<dyn Scenario>> {
    let Subject::Scripts { services, workload } = subject else { return subject.scenario() };
    Ok(Box::new(LuaScenario::without_requests(services, workload.as_deref()).map_err(usage)?))
}

/// A scenario whose own workload is replaced by the log and the requests of an excerpt.
pub(crate) struct RecordedScenario {
    name: &'static str,
    scenario: Box<dyn Scenario>,
    excerpt: Excerpt,
}

impl RecordedScenario {
    /// Fails if the log breaks a property of the scenario before any run has begun.
    pub(crate) fn new(name: &'static str, scenario: Box<dyn Scenario>, excerpt: Excerpt) -> Result<Self, PastError> {
        let mut store = MemoryStore::new();
        store.recover()?;
        store
            .commit(&excerpt.past)
            .map_err(|_| PastError::Asked("the excerpt holds no valid log; take it anew".to_owned()))?;
        let recorded = Self { name, scenario, excerpt };
        match recorded.properties_after_the_past() {
            Ok(_) => Ok(recorded),
            Err(broken) => Err(PastError::Asked(format!(
                "the recorded log itself breaks {}: {}; begin at an earlier moment",
                broken.property, broken.message
            ))),
        }
    }

    /// Returns the properties after they have observed the recorded log: a balance cannot be judged without the earlier deposits.
    fn properties_after_the_past(&self) -> Result<Vec<Box<dyn Property>>, Box<Violation>> {
        let mut properties = self.scenario.properties();
        for batch in self.excerpt.past.events.chunk_by(|one, next| excerpt::is_one_batch(one, next)) {
            let what = What::CommitDurable { commit: Arc::new(Commit { events: batch.to_vec(), ..Commit::default() }) };
            let record = Record { step: 0, at: Timestamp::ZERO, node: dacapo_harness::basics::cast::bus(), what };
            properties.iter_mut().try_for_each(|property| property.observe(&record))?;
        }
        Ok(properties)
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would hide what the scenario says")]
impl Scenario for RecordedScenario {
    fn name(&self) -> &'static str {
        self.name
    }

    fn describe(&self) -> &'static str {
        "recorded requests, on the log that they came to"
    }

    fn has_programs_on_bus(&self) -> bool {
        false
    }

    fn past(&self) -> Option<Arc<Commit>> {
        Some(Arc::clone(&self.excerpt.past))
    }

    /// Every run sends all requests. The seed decides who sends each, how many come at once, and how late some are.
    fn workload(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        _: usize,
        duration_us: u64,
    ) -> Result<DrawnWorkload, String> {
        let mut operations = self.excerpt.requests.clone();
        let count = operations.len() as u64;
        let at_once = *draw.pick(&[1, 8, 32]);
        let late_max = *draw.pick(&[0, 0, 16, count]);
        for (index, operation) in (0..).zip(&mut operations) {
            let late = if draw.chance(25) { draw.below(late_max + 1) } else { 0 };
            // The requests are spread over the run in groups of `at_once`. A late one moves `late` places back.
            let place_us = duration_us / (count + late_max);
            let first_of_group = (index + late) / at_once * at_once;
            operation.at_us = place_us * first_of_group;
            operation.customer = draw.below(customers.into()) as u32;
        }
        operations.sort_by_key(|operation| operation.at_us);
        Ok(operations.into())
    }

    fn personal_fields(&self) -> Vec<dacapo_core::personal::Rule> {
        Vec::new()
    }

    fn leads_everywhere(&self) -> bool {
        false
    }

    /// Returns none, since the scenario's situations are demands on its own workload.
    fn situations(&self) -> Vec<&'static str> {
        Vec::new()
    }

    fn action_paths(&self) -> Vec<String> {
        Vec::new()
    }

    fn untested(&self) -> Vec<String> {
        vec!["*".to_owned()]
    }

    /// Returns none, since a new judge would not know the recorded log.
    fn judges_of_responses(&self) -> Vec<Box<dyn Fn() -> Box<dyn Property> + '_>> {
        Vec::new()
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        self.properties_after_the_past().expect("they have held of this past before")
    }

    dacapo_properties::unchanged! {
        services() -> Vec<ServiceSpec>;
        cast() -> Vec<(ServiceName, usize)>;
        clients() -> Vec<ServiceName>;
        spared() -> Vec<ServiceName>;
        declarations() -> dacapo_service::invariants::Declarations;
        calls() -> Vec<(ServiceName, ServiceName)>;
        mock(outside: &ServiceName) -> Option<Mock>;
        inspections(operations: &[Operation], first_id: u64) -> Result<Vec<Operation>, String>;
        may_be_skipped() -> Vec<(ServiceName, EventType)>;
        planned() -> Vec<serde_json::Value>;
        former_releases() -> Vec<ServiceSpec>;
        event_words(event: &Event, together: &[&Event]) -> Option<String>;
        state_words(key: &Key, events: &[&Event]) -> Option<String>;
    }
}
