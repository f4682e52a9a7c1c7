//! Workloads as lists of actions over small pools of ids, for [`Simulation::actions`](crate::Simulation::actions).
//!
//! Each seed draws sequences, races and repeats from the list, some of them after timers have fired. `{order}` in a path, a
//! body or an awaited event stands for an id. `{order2}` is another id of the same pool, and `{n}` a number that no other
//! request has.
//!
//! ```
//! use dacapo_sim::actions::{Action, Actions, AwaitedEvent};
//!
//! let approved = AwaitedEvent::of("Approved").key("order-{order}");
//! let list = [
//!     Action::post("/users/{user}/orders/{order}").body_with(|draw| 1 + draw.below(9)).makes("order"),
//!     Action::post("/orders/{order}/pay").after_event(approved).name("pay"),
//!     Action::post("/orders/{order}/refund").after("pay"),
//! ];
//! let actions = Actions::of("orders", list).ids("user", 2);
//! ```

pub use dacapo_core::details::AwaitedEvent;
pub use dacapo_harness::entry::actions::{Action, Actions};

/// Draws from a strategy of proptest, by the seed of the run: `.body_with(strategy(1..9_u32))`. It needs the feature `proptest`.
///
/// A failing plan is shrunk as any other, and not by the strategy. Box a strategy with `sboxed`, so that threads can share it.
///
/// # Panics
/// The closure panics if the strategy rejects nearly all values.
#[cfg(any(test, feature = "proptest"))]
pub fn strategy<S: proptest::strategy::Strategy>(strategy: S) -> impl Fn(&mut dyn crate::prelude::Draw) -> S::Value {
    use proptest::{
        strategy::ValueTree as _,
        test_runner::{Config, RngAlgorithm, TestRng, TestRunner},
    };
    move |draw| {
        // ChaCha takes a seed of 32 bytes. The first 8 are drawn.
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&draw.below(u64::MAX).to_le_bytes());
        let mut runner = TestRunner::new_with_rng(Config::default(), TestRng::from_seed(RngAlgorithm::ChaCha, &seed));
        match strategy.new_tree(&mut runner) {
            Ok(tree) => tree.current(),
            Err(why) => panic!("the strategy of a body gives no value ({why}); let it reject fewer"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, time::Duration};

    use dacapo_harness::basics::draw::Stream;

    use super::*;
    use crate::simulation::Shape;

    #[test]
    fn a_strategy_draws_bodies_by_the_seed() {
        let actions = Actions::of("shop", [Action::post("/orders").body_with(strategy(3..6_u32))]);
        let shape = Shape { customers: 2, operations: 40, lasting: Duration::from_secs(9) };
        let drawn = |seed| actions.draw(&mut Stream::new(seed, "test"), shape);
        assert_eq!(drawn(1), drawn(1));
        let bodies: BTreeSet<String> = drawn(1).into_iter().map(|operation| operation.body).collect();
        assert_eq!(Vec::from_iter(bodies), ["3", "4", "5"]);
    }
}
