//! Which plans get the faults `person-forgotten` and `requests-expire`, and which checks cannot judge a run that has lost data.

use std::time::Duration;

use dacapo_core::personal::Retention;
use dacapo_properties::{Property, Scenario};

use super::planned::is_planned;
use crate::{Family, Harm, Plan};

impl Plan {
    /// Whether an administrator will forget persons.
    pub(crate) fn forgets_persons(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.what, Harm::PersonForgotten {}))
    }

    /// How long the bus keeps recorded requests. With `None` they do not expire, however far time jumps.
    pub fn retention(&self) -> Option<Retention> {
        self.faults.iter().find_map(|fault| match fault.what {
            Harm::RequestsExpire { after_us } => {
                Some(Retention { requests: Some(Duration::from_micros(after_us.max(1))) })
            }
            _ => None,
        })
    }

    /// The scenario's properties for a run of this plan.
    pub fn properties_of(&self, scenario: &dyn Scenario) -> Vec<Box<dyn Property>> {
        let mut properties = scenario.properties();
        if !self.is_asked_for(Family::PersonForgotten) {
            for property in &mut properties {
                property.yield_to_forgettings();
            }
        }
        if self.is_of_programs() && self.restores() > 0 && !self.is_asked_for(Family::Restore) {
            for property in &mut properties {
                property.yield_to_restore();
            }
        }
        properties
    }

    /// Whether the user has named or planned this kind of fault.
    fn is_asked_for(&self, kind: Family) -> bool {
        kind.is_named_in(&self.profile) || self.faults.iter().any(|fault| fault.family == kind && is_planned(fault))
    }
}

/// Whether the scenario or one of its services declares personal fields.
pub(super) fn has_personal_fields(scenario: &dyn Scenario) -> bool {
    !scenario.personal_fields().is_empty() || scenario.services().iter().any(|it| it.sample().has_personal_fields())
}

/// Takes both faults out of a drawn plan that cannot have them: one with a store of an older schema, with faults that make copies
/// of the store, or with a disk that lies or rots.
pub fn fit(plan: &mut Plan) {
    use Family as F;
    let copies = [F::Restore, F::Follower, F::Backup, F::BackupCutShort, F::Cluster];
    if plan.settings.older.is_some() || plan.mask.keys().any(|kind| copies.contains(kind) || kind.is_destructive()) {
        let erases = |family: Family| matches!(family, F::PersonForgotten | F::RequestsExpire);
        plan.mask.retain(|family, _| !erases(*family));
        plan.faults.retain(|fault| !erases(fault.family));
    }
}
