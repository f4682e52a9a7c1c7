//! Planted bugs, with which the simulator is tested.
//!
//! Their names are always known, so that a binary without them can say so. Their effects exist only with the cargo
//! feature `planted-bugs`, which a release build never has by default. A bug is planted through a run's configuration
//! ([`Planted`]), never through a global variable.

use serde::{Deserialize, Serialize};

macro_rules! bugs {
    ($($(#[$doc:meta])* $variant:ident = $name:literal: $story:literal;)*) => {
        /// One planted bug.
        ///
        /// Later versions may add variants: in a `match`, name those that you handle, and take the rest with `_`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Bug {
            $(#[doc = $story] $variant,)*
        }

        impl Bug {
            /// All of them.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Its name on the command line.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// What goes wrong, in a line.
            pub const fn story(self) -> &'static str {
                match self { $(Self::$variant => $story,)* }
            }
        }
    };
}

bugs! {
    ReceiptBeforeCommit = "receipt-before-commit": "the bus sends receipts without waiting for the commit that they rest upon";
    CompletionApart = "completion-apart": "a completion is committed one commit before the events that it produced";
    RedeliveryUnordered = "redelivery-unordered": "what an owner left open is delivered again in another order";
    NoDeadline = "no-deadline": "a delivery to a hung instance has no deadline";
    OldEpochAccepted = "old-epoch-accepted": "the completion of a former owner is accepted";
    IdWindow = "id-window": "event ids are remembered only in a window of recent events";
    RebuildOverlaps = "rebuild-overlaps": "a rebuild overlaps the live stream by one event";
    RebuildOffByOne = "rebuild-off-by-one": "a rebuild leaves out its last event";
    ParkedLaneLeaks = "parked-lane-leaks": "a parked lane lets later events pass";
    BackoffBlocksOthers = "backoff-blocks-others": "a lane's back-off blocks the service's other lanes";
    RetryWithAny = "retry-with-any": "an inconsistent publish is sent again with `any`";
    OverdraftUnguarded = "overdraft-unguarded": "the balance is checked without demanding that it still holds";
    DebitTwice = "debit-twice": "a debit is applied when it is decided and again when its event comes";
    CreditLostAfterNack = "credit-lost-after-nack": "the credit of a delivery does not come back after a nack";
    HeadBeforeCommit = "head-before-commit": "the map of heads moves before the commit, and stays moved when that fails";
    StickyLost = "sticky-lost": "the map of owners is lost while deliveries are open, so that two instances own a lane";
    CursorBeforeCommit = "cursor-before-commit": "a lane's cursor is saved one commit before its completion";
    LastEventLost = "last-event-lost": "the last event of a key is never noticed when its delivery is lost";
    WalUnsynced = "wal-unsynced": "the write-ahead log is not synced, so that a power cut takes commits back";
    DirectoryUnsynced = "directory-unsynced": "the directory is not synced, so that a power cut takes whole files back";
    ForeignLogBelieved = "foreign-log-believed": "positions of another log are believed after a restore";
    MoveForgetsLateEvents = "move-forgets-late-events": "a new version that comes after a consumer's move is delivered, though the old one was handled";
    OldReleaseGetsNewType = "old-release-gets-new-type": "a lane stays with an owner whose release does not take its next event";
    ReadBackAcknowledged = "read-back-acknowledged": "a commit without a response is acknowledged, since the primary shows it";
    WarningIgnored = "warning-ignored": "a commit counts although the database warns that it is not replicated";
    PrimaryBelieved = "primary-believed": "a standby shows all that the primary shows, also after its restart";
    RecoveryInOneStatement = "recovery-in-one-statement": "a takeover does not see the commit whose lock it has waited for";
    TermAlone = "term-alone": "a leader's write checks only the term, which a lossy failover hands out twice";
    FencePipelined = "fence-pipelined": "a commit enters although its fence has matched no row";
    AdvisoryLock = "advisory-lock": "the lead is a lock of a connection, which a paused leader keeps";
    ReplicaBelieved = "replica-believed": "a standby shows all that any replica has";
    AsynchronousAccepted = "asynchronous-accepted": "a bus leads on a database that does not wait for its replica";
    LeaseByDatabaseClock = "lease-by-database-clock": "the lease runs by the database's clock, which a failover changes";
    BeatApart = "beat-apart": "beats go on beside a commit that hangs, so that nobody takes over";
    EarlyDeliveryOvertakes = "early-delivery-overtakes": "an early delivery does not wait for a commit that its own lane rests on";
    OwnedLanesFirst = "owned-lanes-first": "lanes that have an owner get all credit, so that busy keys starve a new one";
    LanesReadAhead = "lanes-read-ahead": "busy lanes read ahead of their service and keep its window full, so that it never comes to a new key";
    TimerOutlivesCancel = "timer-outlives-cancel": "a timer fires although it was cancelled or replaced while it was read";
    TimerFiresEarly = "timer-fires-early": "the first timer that is not due fires with those that are";
    GuardCountsOneType = "guard-counts-one-type": "an expectation or guard that is limited to types counts only the first of them";
    CallKeyByPlace = "call-key-by-place": "the idempotency key of a call follows from its place in the step";
    ConflictIsFinal = "conflict-is-final": "a courier takes the 409 to a repeated call as a refusal, while the first attempt still runs";
    CauseByPlace = "cause-by-place": "the idempotency key of a call follows from the place of its cause in an earlier step";
    FollowerSkipsLateCompletions = "follower-skips-late-completions": "a following backup takes no completions of events that it already has";
    CallOutlivesKey = "call-outlives-key": "a courier repeats a call after its external service has forgotten the idempotency key";
    PauseLostAtStart = "pause-lost-at-start": "a bus that starts delivers to a service that an operator has paused";
    UntriedRecordOutlivesTerm = "untried-record-outlives-term": "a bus believes a record of untried calls, although another bus has led since";
    ForgettingOmitsKey = "forgetting-omits-key": "a forgetting does not name one of the keys that had values of its person";
    EarlierForgettingMissed = "earlier-forgetting-missed": "an instance that was away during two forgettings obeys only the later one";
    RequestExpiresEarly = "request-expires-early": "a recorded request expires together with an older one, before its time";
    ExpiredRequestSucceeds = "expired-request-succeeds": "a request under the key of an expired one gets the first one's status";
    TornRead = "torn-read": "a response is made of states that were read before and after a commit";
}

impl std::fmt::Display for Bug {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}

impl std::str::FromStr for Bug {
    type Err = String;
    fn from_str(name: &str) -> Result<Self, String> {
        let known = || Self::ALL.iter().map(|bug| bug.name()).collect::<Vec<_>>().join(", ");
        Self::ALL
            .iter()
            .copied()
            .find(|bug| bug.name() == name)
            .ok_or_else(|| format!("there is no planted bug {name:?}; known are: {}", known()))
    }
}

/// Whether this build carries the effects of the planted bugs.
pub const BUILT_IN: bool = cfg!(feature = "planted-bugs");

/// The bug that a run's configuration plants, if any. Checking for it costs nothing in a build without the feature.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Planted(Option<Bug>);

impl Planted {
    /// No bug.
    pub const NONE: Self = Self(None);

    /// This bug; without the feature it has no effect, so callers check [`BUILT_IN`] first.
    pub const fn bug(bug: Bug) -> Self {
        Self(Some(bug))
    }

    /// Which bug, if any.
    pub const fn get(self) -> Option<Bug> {
        self.0
    }

    /// Whether `bug` is planted, so that the code should misbehave in that way.
    #[inline]
    pub fn is(self, bug: Bug) -> bool {
        BUILT_IN && self.0 == Some(bug)
    }
}
