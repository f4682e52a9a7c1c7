//! The faults of a simulation test: kinds of faults, as in [`Profile`].

use std::collections::BTreeMap;

use crate::plans::{
    fault::Family,
    profile::{Profile, Strength},
};

/// The kinds of faults that a seed may contain. Each kind is on in half of the seeds, unless it is
/// [named](Self::only).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Faults {
    name: String,
    families: BTreeMap<Family, Strength>,
    are_named: bool,
    left_out: Vec<Family>,
}

impl Faults {
    /// Puts these faults into a profile, replacing its own.
    pub fn apply(self, profile: &mut Profile) {
        if self.are_named {
            profile.family_permille = 1_000;
            if self.families.keys().any(|family| family.is_of_disk()) {
                profile.disk_permille = 1_000;
            }
        }
        (profile.name, profile.families) = (self.name, self.families);
    }

    /// The kinds that have to begin in some run.
    pub(super) fn named(&self) -> Vec<Family> {
        self.families.keys().copied().filter(|_| self.are_named).collect()
    }

    /// All faults that a correct system survives. This is the default.
    pub fn swarm() -> Self {
        Self::of(Profile::swarm())
    }

    /// No faults; messages and commits still take time.
    pub fn calm() -> Self {
        Self::of(Profile::calm())
    }

    /// Faults of the network: delays, partitions, resets, refused connections.
    pub fn network() -> Self {
        Self::built_in("network")
    }

    /// Crashes, pauses and restarts of the bus, of instances and of customers.
    pub fn process() -> Self {
        Self::built_in("process")
    }

    /// Slow, failing and lost handling of events.
    pub fn handling() -> Self {
        Self::built_in("handling")
    }

    /// Three buses on a replicated database: takeovers, failovers, late and unreplicated commits.
    pub fn cluster() -> Self {
        Self::of(Profile::cluster())
    }

    /// Only these kinds, each in every seed. A check in which one of them never begins is inconclusive; with a recorded
    /// test, only a strict one is.
    pub fn only(families: impl IntoIterator<Item = Family>) -> Self {
        let strength = Strength { count_min: 1, count_max: 4 };
        let families: BTreeMap<Family, Strength> = families.into_iter().map(|family| (family, strength)).collect();
        let names: Vec<&str> = families.keys().map(|family| family.name()).collect();
        Self {
            name: if names.is_empty() { "calm".to_owned() } else { names.join("+") },
            families,
            are_named: true,
            left_out: Vec::new(),
        }
    }

    /// The kinds that [`without`](Self::without) has named.
    #[doc(hidden)]
    pub fn left_out(&self) -> &[Family] {
        &self.left_out
    }

    /// These faults without these kinds. Programs then get them in no form: without power cuts, crashes are only kills.
    #[must_use]
    pub fn without(mut self, families: impl IntoIterator<Item = Family>) -> Self {
        for family in families {
            self.left_out.extend((!self.families.is_empty()).then_some(family));
            let before = self.families.len();
            self.families.retain(|kind, _| !kind.is_form_of(family));
            if self.families.len() < before {
                self.name.push('-');
                self.name.push_str(family.name());
            }
        }
        self
    }

    /// This profile, with these kinds of faults.
    pub fn in_profile(self, mut profile: Profile) -> Profile {
        self.apply(&mut profile);
        profile
    }

    fn of(profile: Profile) -> Self {
        Self { name: profile.name, families: profile.families, are_named: false, left_out: Vec::new() }
    }

    fn built_in(name: &str) -> Self {
        Self::of(Profile::named(name).expect("the built-in profiles have these names"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_says_what_is_in_it() {
        assert_eq!(Faults::only([Family::Reset, Family::CrashBus]).name, "reset+crash-bus");
        assert_eq!(Faults::only([]).name, "calm");
        assert_eq!(Faults::swarm().without([Family::Pause]).name, "swarm-pause");
        assert_eq!(Faults::calm().without([Family::Pause]), Faults::calm());
    }

    #[test]
    fn the_built_in_ones_differ() {
        let (network, process, handling) = (Faults::network(), Faults::process(), Faults::handling());
        assert!(network.families.contains_key(&Family::Partition) && !network.families.contains_key(&Family::Pause));
        assert!(process.families.contains_key(&Family::Pause) && !process.families.contains_key(&Family::Partition));
        assert!(handling.families.contains_key(&Family::CompletionLost));
        assert_eq!(Faults::swarm().families.len(), Profile::swarm().families.len());
    }
}
