//! Which plans get the fault `person-forgotten`.

use dacapo_properties::Scenario;

use crate::{Family, Harm, Plan, Profile};

impl Plan {
    /// Whether an administrator will forget persons.
    #[doc(hidden)]
    pub fn forgets_persons(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.what, Harm::PersonForgotten {}))
    }
}

/// Returns the profile with this fault added, if the scenario gets the fault by default: if it has personal fields, and the
/// profile has rolling updates, whose strength the fault takes. A profile whose name mentions either fault stays as it is.
pub(crate) fn widened(profile: &Profile, scenario: &dyn Scenario) -> Option<Profile> {
    let is_named = [Family::PersonForgotten, Family::RollingUpdate].iter().any(|kind| kind.is_named_in(&profile.name));
    let strength = profile.families.get(&Family::RollingUpdate).filter(|_| !is_named)?;
    let mut wider = (!scenario.personal_fields().is_empty()).then(|| profile.clone())?;
    wider.families.insert(Family::PersonForgotten, *strength);
    Some(wider)
}

/// Takes the fault out of a drawn plan that cannot have it: one with a store of an older schema, with faults that make copies
/// of the store, or with a disk that lies or rots.
#[doc(hidden)]
pub fn fit(plan: &mut Plan) {
    use Family as F;
    let copies = [F::Restore, F::Follower, F::Backup, F::BackupCutShort, F::Cluster];
    if plan.settings.older.is_some() || plan.mask.keys().any(|kind| copies.contains(kind) || kind.is_destructive()) {
        plan.mask.remove(&F::PersonForgotten);
        plan.faults.retain(|fault| fault.family != F::PersonForgotten);
    }
}
