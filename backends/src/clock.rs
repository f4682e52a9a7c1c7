//! The system's clocks and entropy. They live in [`dacapo_core::system`], where a service finds them as well.

pub use dacapo_core::system::{SystemClock, SystemEntropy};

/// Waits for as long as the hooks keep this process paused. Returns at once if it is not paused.
pub(crate) async fn wait_while_paused(world: &dacapo_core::hooks::World) {
    while let Some(until) = world.hooks.paused_until() {
        let remaining = until.since(world.clock.now().monotonic);
        if remaining.is_zero() {
            return;
        }
        tokio::time::sleep(remaining).await;
    }
}
