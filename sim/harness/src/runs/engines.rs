//! Which engine a campaign uses for a seed. It depends on the seed only, so that the seed alone repeats the run.

use serde::{Deserialize, Serialize};

use crate::{
    plans::{fault::Family, plan::Plan, profile::Profile},
    runs::engine::Engine,
};

/// With all engines, one seed in this many runs on the full stack. That takes about ten times as long as the event
/// engine, so each of the two gets half of a campaign's time.
pub const FULL_STACK_EVERY: u64 = 10;

/// With all engines, one seed in this many runs in the crate `turmoil`, which takes twice as long as the full stack.
/// The first such seed is a quarter of this number.
pub const TURMOIL_EVERY: u64 = 100;

/// The engines of a campaign.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Engines {
    /// All three: the event engine for breadth, every [`FULL_STACK_EVERY`]-th seed on the full stack, and a few in the
    /// crate `turmoil` ([`TURMOIL_EVERY`]).
    #[default]
    Both,
    /// The event engine alone.
    Event,
    /// The full stack alone.
    Stack,
    /// The full stack in the crate `turmoil` alone.
    Turmoil,
}

impl Engines {
    /// The engine of this seed.
    pub const fn of(self, seed: u64) -> Engine {
        match self {
            Self::Stack => Engine::Stack,
            Self::Turmoil => Engine::Turmoil,
            Self::Both if seed.is_multiple_of(FULL_STACK_EVERY) => Engine::Stack,
            Self::Both if seed % TURMOIL_EVERY == TURMOIL_EVERY / 4 => Engine::Turmoil,
            Self::Event | Self::Both => Engine::Event,
        }
    }

    /// The engine of a plan whose file names none: that of its seed.
    pub const fn of_plan(plan: &Plan) -> Engine {
        match Self::Both.of(plan.seed) {
            _ if plan.is_of_cluster() => Engine::Stack,
            engine => engine,
        }
    }

    /// The engines that run a campaign of this profile if `self` was asked for. A cluster needs the full stack.
    #[must_use]
    pub fn for_profile(self, profile: &Profile) -> Self {
        if profile.is_of_cluster() && self != Self::Turmoil { Self::Stack } else { self }
    }

    /// Whether at least one of these engines can simulate faults of this family.
    pub fn can_do(self, family: Family) -> bool {
        [Engine::Event, Engine::Stack, Engine::Turmoil]
            .into_iter()
            .any(|engine| self.holds(engine) && engine.can_do(family))
    }

    /// Whether these engines include `engine`.
    pub const fn holds(self, engine: Engine) -> bool {
        match self {
            Self::Both => true,
            Self::Event => matches!(engine, Engine::Event),
            Self::Stack => matches!(engine, Engine::Stack),
            Self::Turmoil => matches!(engine, Engine::Turmoil),
        }
    }
}

/// Selects only that engine.
impl From<Engine> for Engines {
    fn from(engine: Engine) -> Self {
        match engine {
            Engine::Event => Self::Event,
            Engine::Stack => Self::Stack,
            Engine::Turmoil => Self::Turmoil,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_alone_decides_the_engine() {
        let on = |engine| (1..=130).filter(|seed| Engines::Both.of(*seed) == engine).collect::<Vec<_>>();
        assert_eq!(on(Engine::Stack), [10, 20, 30, 40, 50, 60, 70, 80, 90, 100, 110, 120, 130]);
        assert_eq!(on(Engine::Turmoil), [25, 125]);
        assert_eq!(Engines::Event.of(10), Engine::Event);
        assert_eq!(Engines::Stack.of(1), Engine::Stack);
        assert_eq!(Engines::Turmoil.of(1), Engine::Turmoil);
        assert!(Engines::Both.holds(Engine::Event) && !Engines::Turmoil.holds(Engine::Event));
    }
}
