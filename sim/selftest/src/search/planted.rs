//! Which planted bugs a search can find, and with which bounds; for the others, why it cannot.

use dacapo_core::planted::{Bug, Planted};

use super::scope::{Budget, Scope};

/// Whether a search can find a planted bug.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reach {
    /// A search of this scope finds it.
    Within(Scope),
    /// No search can find it, for this reason.
    Beyond(&'static str),
}

/// Returns a scope in which a planted bug shows. It has what the bug needs, and little more.
pub fn reach(bug: Bug) -> Reach {
    let scope = |events, keys, instances, budget| Scope {
        events,
        keys,
        instances,
        budget,
        planted: Planted::bug(bug),
        ..Scope::default()
    };
    let none = Budget::default();
    Reach::Within(match bug {
        Bug::ReceiptBeforeCommit => scope(1, 1, 1, none),
        // What was produced follows in a commit of its own only if its key is known from an earlier one.
        Bug::CompletionApart => scope(2, 1, 1, none),
        Bug::RedeliveryUnordered => scope(2, 1, 1, Budget { nacks: 1, ..none }),
        Bug::NoDeadline | Bug::LastEventLost => scope(1, 1, 2, Budget { timeouts: 1, ..none }),
        Bug::OldEpochAccepted => scope(1, 1, 2, Budget { timeouts: 2, late: 1, ..none }),
        // The window is what a bus remembers of its own incarnation: a crash empties it.
        Bug::IdWindow => scope(1, 1, 1, Budget { crashes: 1, repeats: 1, ..none }),
        Bug::RebuildOverlaps | Bug::RebuildOffByOne => scope(1, 1, 1, Budget { rebuilds: 1, ..none }),
        Bug::ParkedLaneLeaks => scope(2, 1, 1, Budget { nacks: 2, timeouts: 1, ..none }),
        Bug::BackoffBlocksOthers | Bug::CreditLostAfterNack => scope(2, 2, 1, Budget { nacks: 1, ..none }),
        Bug::HeadBeforeCommit => scope(1, 1, 1, Budget { failed_commits: 1, repeats: 1, ..none }),
        Bug::StickyLost => scope(1, 1, 2, Budget { drops: 1, timeouts: 1, ..none }),
        Bug::CursorBeforeCommit => scope(2, 2, 1, none),
        Bug::RetryWithAny => Scope { requests: 2, ..scope(0, 1, 2, none) },
        Bug::OverdraftUnguarded | Bug::DebitTwice => {
            return Reach::Beyond("it is in the bank's accounts, which a search does not run");
        }
        Bug::EarlyDeliveryOvertakes => return Reach::Beyond("the instances of a search ask for no early deliveries"),
        Bug::OldReleaseGetsNewType | Bug::MoveForgetsLateEvents => {
            return Reach::Beyond("it needs two releases, and a search runs one");
        }
        Bug::OwnedLanesFirst | Bug::LanesReadAhead => return Reach::Beyond("it needs lasting overload"),
        Bug::CallKeyByPlace | Bug::CauseByPlace => {
            return Reach::Beyond("a search makes no calls, and restores no backup");
        }
        Bug::TornRead => return Reach::Beyond("no route of a search reads two keys"),
        Bug::GuardCountsOneType => return Reach::Beyond("a search limits no guard to types"),
        Bug::TimerOutlivesCancel | Bug::TimerFiresEarly => return Reach::Beyond("a search sets no timers"),
        // Only the bugs of a cluster have a profile there.
        _ if dacapo_harness::plans::cluster::profile_for(bug).is_some() => {
            return Reach::Beyond("it needs several buses, and a search runs one");
        }
        _ => return Reach::Beyond("it is neither in the bus nor in an instance, and a search runs nothing else"),
    })
}
