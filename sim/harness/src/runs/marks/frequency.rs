//! How often runs of the bank reach each rare *mark*, a named situation that a campaign should reach. A campaign lacks a mark only
//! if it had enough runs to expect it. In the table, `("disk", 40)` means one in 40 of the runs of the profile `disk` that can reach it.
//!
//! The figures are those of `runs` in `covered.json` after `dacapo sim --seeds 1000 --profile NAME --report DIR`,
//! rounded up.

/// The stated frequency of a mark in a profile: `n` means that one in `n` of the runs that can reach it does so.
pub fn one_in(mark: &str, profile: &str) -> Option<u64> {
    let rows = FREQUENCIES.iter().filter(|(marks, _)| marks.contains(&mark));
    rows.flat_map(|(_, by_profile)| *by_profile)
        .find(|(name, _)| [profile, OTHERS].contains(name))
        .map(|(_, runs)| *runs)
}

/// Matches every profile that is not listed before it.
const OTHERS: &str = "";

/// For a mark that none of the measured runs reached. It is an assumption, which a campaign of a million runs tests.
const IF_NEVER_SEEN: u64 = 100_000;

type ByProfile = &'static [(&'static str, u64)];

/// Each row has some marks, and their frequency by profile. A mark may be in several rows, of which the first that fits counts.
const FREQUENCIES: &[(&[&str], ByProfile)] = &[
    // With two operations a minute, few of them overlap. Two runs of one day each were measured.
    (
        &[
            "a request was throttled",
            "extended",
            "healed with a backlog",
            "lane_spilled",
            "parked_by_disconnects",
            "publish_throttled",
            "rebuild_meets_live",
            "resumed",
            "throttled",
        ],
        &[("soak", IF_NEVER_SEEN)],
    ),
    (
        &["a rebuild that was cut short went on"],
        &[("swarm", 40), ("process", 20), ("disk", 200), ("restore", 150), ("rot", 1_000), (OTHERS, IF_NEVER_SEEN)],
    ),
    (&["answered before the end"], &[(OTHERS, 7)]),
    (
        &["backup cut short", "dawdler cut off", "former log forgotten", "migration cut short", "nonsense refused"],
        &[(OTHERS, 2)],
    ),
    (&["backup restored behind the log"], &[("disk", 100), (OTHERS, 500)]),
    (&["commit_waited"], &[(OTHERS, IF_NEVER_SEEN)]),
    (&["doubtful commit kept"], &[("disk", 8), (OTHERS, 30)]),
    (
        &["duplicate", "duplicate receipt"],
        &[("cluster-loss", 12), ("lying-disk", 20), ("network", 50), ("restore", 40), ("rot", 20)],
    ),
    (&["extended"], &[("disk", 40), (OTHERS, 20)]),
    (&["handlers waited for answers to completions"], &[(OTHERS, IF_NEVER_SEEN)]),
    (
        &["lane_spilled"],
        &[
            ("calm", 200),
            ("cluster", 30),
            ("cluster-loss", 30),
            ("disk", 25),
            ("lying-disk", 50),
            ("rot", 70),
            ("standard", IF_NEVER_SEEN),
            (OTHERS, 20),
        ],
    ),
    // After a loss, the promise that counts this is not judged.
    (&["healed with a backlog"], &[("cluster", 16), ("cluster-loss", 700)]),
    (&["late commit entered"], &[(OTHERS, 80)]),
    (
        &["parked_by_disconnects"],
        &[("cluster", IF_NEVER_SEEN), ("cluster-loss", IF_NEVER_SEEN), ("swarm", 20), ("standard", 40), (OTHERS, 150)],
    ),
    (&["rebuild_meets_live"], &[(OTHERS, 20)]),
    (&["rebuilt"], &[("calm", 60), ("handling", 60), ("lying-disk", 40)]),
    (
        &["recovered with lanes behind", "recovered_with_lanes_behind"],
        &[("lying-disk", 40), ("restore", 12), ("rot", 40)],
    ),
    // Runs on a lying or rotting disk end at their first loss.
    (&["redelivered", "redelivery"], &[("lying-disk", 500), ("rot", 20)]),
    (&["instance_away"], &[("rot", 12)]),
    (&["session_superseded"], &[("swarm", 12), ("network", 70), (OTHERS, 250)]),
    (&["spilled_lane_read"], &[("calm", 200), ("lying-disk", 20), ("rot", 30)]),
    // Something has to overflow for these, and that profile has room for everything.
    (
        &[
            "a request was throttled",
            "commit_full",
            "credit exhausted",
            "healed with a backlog",
            "publish_throttled",
            "resumed",
            "service_window_full",
            "slow reader cut off",
            "slow_lane_listed",
        ],
        &[("standard", IF_NEVER_SEEN)],
    ),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        plans::profile::Profile,
        runs::marks::{Needs, marks},
    };

    #[test]
    fn frequencies_are_of_marks_and_profiles_and_every_rare_mark_has_one() {
        let marks = marks();
        for (names, by_profile) in FREQUENCIES {
            assert!(names.iter().all(|name| marks.iter().any(|mark| mark.name == *name)), "{names:?}");
            assert!(by_profile.iter().all(|(name, _)| *name == OTHERS || Profile::named(name).is_some()), "{names:?}");
        }
        for mark in marks.iter().filter(|mark| matches!(mark.needs, Needs::Rare(_))) {
            assert!(one_in(mark.name, "of one's own").is_some(), "{}", mark.name);
        }
    }
}
