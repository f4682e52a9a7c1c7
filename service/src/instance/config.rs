//! The settings of an instance.

use std::{fmt, sync::Arc, time::Duration};

use dacapo_core::{Event, InstanceName, access::Secret, planted::Planted};

use super::states::Budget;
use crate::service::HandlerFault;

const STATES_MAX_DEFAULT: usize = 65_536;

/// States may have this size on average, which comes to 128 MiB by default.
const BYTES_PER_STATE: usize = 2 << 10;

/// Decides, for a simulator, whether an attempt at handling an event fails. It gets the attempt's number, and must be pure.
pub type HandlerFaults = Arc<dyn Fn(&Event, u32) -> Option<HandlerFault> + Send + Sync>;

/// How an instance is set up.
#[derive(Clone)]
pub struct InstanceConfig {
    /// Its name, unique within the service.
    pub name: InstanceName,
    /// Identifies this run of the process. It is drawn anew at each start.
    pub incarnation: u64,
    /// The token that it presents, if the bus demands one.
    pub bearer: Option<Secret>,
    /// Deliveries that may be open at once.
    pub credit: u32,
    /// At most this many states are kept in memory. Beyond that, the least recently used are evicted. So they are if
    /// their contents exceed 128 MiB, or 2 KiB for each of these states if that is more.
    pub states_max: usize,
    /// How long a state that was compared with the bus may answer a request without being compared again. Zero: every
    /// answer asks the bus, so that it is at least as new as the request. Only then does an answer show its states
    /// as of one position. What a request or a handler *emits* never depends on it, since expectations and guards protect that.
    pub state_fresh_for: Duration,
    /// At most this many requests from outside are open at once. Further ones get 503.
    pub requests_max: usize,
    /// How long a request may wait for the bus before it is answered with 503 (its outcome is then unknown).
    pub request_deadline: Duration,
    /// The first wait before a reconnect; it doubles, with jitter, up to `reconnect_max`.
    pub reconnect_first: Duration,
    /// The longest wait before a reconnect.
    pub reconnect_max: Duration,
    /// Whether to replay the whole past at the start, instead of loading each key when it is needed.
    pub rebuild_at_start: bool,
    /// How often all keys' heads are compared with the states in memory. `None` means never.
    pub reconcile_every: Option<Duration>,
    /// Whether to produce [`Output::Record`](crate::Output::Record).
    pub record: bool,
    /// A planted bug, for the harness's own test.
    pub planted: Planted,
    /// Handler faults, for a simulator.
    pub handler_faults: Option<HandlerFaults>,
    /// The seed for jitter.
    pub seed: u64,
}

impl InstanceConfig {
    /// What a production instance starts from; change single fields with `InstanceConfig { credit: 8, ..new(…) }`.
    pub fn new(name: InstanceName, incarnation: u64) -> Self {
        Self {
            name,
            incarnation,
            bearer: None,
            credit: 64,
            states_max: STATES_MAX_DEFAULT,
            state_fresh_for: Duration::ZERO,
            requests_max: 1_024,
            request_deadline: Duration::from_secs(10),
            reconnect_first: Duration::from_millis(50),
            reconnect_max: Duration::from_secs(5),
            rebuild_at_start: false,
            reconcile_every: Some(Duration::from_secs(60)),
            record: false,
            planted: Planted::NONE,
            handler_faults: None,
            seed: incarnation,
        }
    }

    pub(super) fn budget(&self) -> Budget {
        let bytes = self.states_max.max(STATES_MAX_DEFAULT).saturating_mul(BYTES_PER_STATE);
        Budget { states: self.states_max, bytes }
    }
}

impl fmt::Debug for InstanceConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InstanceConfig").field("name", &self.name).finish_non_exhaustive()
    }
}
