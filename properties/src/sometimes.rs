//! Situations that a campaign should reach, each with the risk if it never does.
//!
//! A promise that no situation has tested is not verified. The observers count these situations.

/// A situation, and what remains untested if it never happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Situation {
    /// Its name, as in [`Property::sometimes`](crate::Property::sometimes).
    pub name: &'static str,
    /// What could be broken without anyone noticing.
    pub risk: &'static str,
}

macro_rules! situations {
    ($($constant:ident = $name:literal: $risk:literal;)*) => {
        $(
            #[doc = $risk]
            pub(crate) const $constant: &str = $name;
        )*

        /// All of them.
        pub const SITUATIONS: &[Situation] = &[$(Situation { name: $name, risk: $risk }),*];
    };
}

situations! {
    DUPLICATE_RECEIPT = "duplicate receipt": "a publish that is sent again might enter the log twice";
    INCONSISTENT_RECEIPT = "inconsistent receipt": "expectations might not be checked";
    CONFLICT = "conflict": "a completion that rests on stale data might be accepted";
    EXPLICIT_EXPECTATION = "explicit expectation": "no event was published with an expected version";
    GUARD = "guard": "a key that a handler only read might change before the commit";
    FENCED_COMPLETION = "fenced completion": "a late owner might still write";
    REDELIVERY = "redelivery": "an event whose owner is gone might be lost";
    OWNER_MOVED = "owner moved": "two instances might own a lane";
    LANE_PARKED = "lane parked": "a poison event might be delivered for ever";
    LANE_RETRIED = "lane retried": "a parked lane might never go on";
    EVENT_SKIPPED = "event skipped": "a skipped event might be delivered again, or hold its lane";
    COMPLETED_ALREADY = "completed already": "a completion whose response was lost might take effect twice";
    BUS_RECOVERED = "bus recovered": "what clients were shown might be lost in a crash of the bus";
    RECOVERED_WITH_LANES_BEHIND = "recovered with lanes behind": "a lane behind might be forgotten by a restart";
    HYDRATED = "hydrated": "a state that was read from the log might differ from the live one";
    REBUILT = "rebuilt": "a rebuilt state might differ from the live one";
    REBUILD_ENDED = "rebuild ended": "no rebuild went over into live events";
    STATE_FORGOTTEN = "state forgotten": "an instance that lost its state might not notice";
    DIGEST_COMPARED = "digest compared": "no state was reached in two ways, so none could differ";
    THROTTLED = "throttled": "a full bus might drop events instead of throttling";
    CREDIT_EXHAUSTED = "credit exhausted": "a slow instance might be flooded";
    HEALED_WITH_BACKLOG = "healed with a backlog": "the bus had nothing left to catch up with when the faults ended";
    OUTCOME_UNKNOWN = "outcome unknown": "no customer had to repeat a request";
    BACKUP_RESTORED = "backup restored": "a backup that is never restored proves nothing";
    RESTORED_BEHIND_THE_LOG = "backup restored behind the log": "nothing was committed after a backup, so no backup differed from the log";
    THROTTLED_BY_A_FULL_DISK = "throttled by a full disk": "a publish to a full disk might get no response, or be reported as accepted";
    RECOVERED_FROM_A_FULL_DISK = "recovered from a full disk": "a bus might never recover from a full disk";
    ANSWERED_BEFORE_THE_END = "answered before the end": "a bus that is shut down might not wait for open deliveries";
    REFUSED_FOR_ITS_TOKEN = "refused for its token": "a client with a missing, wrong or revoked token might be accepted";
    REFUSED_BY_RIGHTS = "refused by rights": "a token might allow more than its rights";
    LOG_REPLACED = "log replaced": "a client might apply its position to a log that was replaced";
    FORMER_LOG_FORGOTTEN = "former log forgotten": "no client knew events that a restored log lacks, so none had to drop its state";
    DELIVERED_BESIDE_A_FAILED_LANE = "delivered beside a failed lane": "a failing lane might hold up all the others";
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use dacapo_core::Limits;

    use super::SITUATIONS;
    use crate::observer::bus_observers;

    #[test]
    fn every_situation_is_counted_by_exactly_one_property() {
        let properties = bus_observers(&Limits::default());
        let counted: Vec<&str> =
            properties.iter().flat_map(|property| property.sometimes()).map(|(name, _)| name).collect();
        let named: BTreeSet<&str> = SITUATIONS.iter().map(|situation| situation.name).collect();
        assert_eq!(counted.iter().copied().collect::<BTreeSet<_>>(), named);
        assert_eq!(counted.len(), named.len(), "none is counted twice");
    }
}
