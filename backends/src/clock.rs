//! The system's clocks and entropy. They live in [`dacapo_core::system`], where a service finds them as well.

pub use dacapo_core::system::{SystemClock, SystemEntropy};

/// Returns at once unless the hooks have stopped this process; then when it goes on.
pub(crate) async fn pause(world: &dacapo_core::hooks::World) {
    while let Some(until) = world.hooks.paused_until() {
        let left = until.since(world.clock.now().monotonic);
        if left.is_zero() {
            return;
        }
        tokio::time::sleep(left).await;
    }
}
