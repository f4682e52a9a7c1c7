//! The faults that strike a request: one at each of its moments, the likeliest first.

use dacapo_core::NodeName;
use dacapo_harness::{Family, Fault, Harm, Trigger};

use super::script::Moment;

/// The points of trials, besides those of calls. The name of a host follows the first.
pub(crate) const MESSAGE: &str = "message to ";
pub(crate) const ANSWER: &str = "answer";
pub(crate) const IDLE: &str = "idle";

/// The kinds of faults that trials have.
pub(super) const KINDS: [Family; 3] = [Family::CrashInstance, Family::Reset, Family::PowerCut];

const DOWN_US: u64 = 200_000;

/// After the answer, most moments are those of timers. So many of each host are struck.
const LATE_MOMENTS_MAX: usize = 6;

/// Up to so many writes in a row are an application's own. More are the pages of one transaction, and are struck last.
const SHORT_ROW: usize = 3;

/// The strikes of a request that is sent to `front`.
pub(super) fn of(front: &NodeName, moments: &[Moment]) -> Vec<Fault> {
    let mut kept: Vec<&Moment> = Vec::new();
    for moment in moments {
        let late = kept.iter().filter(|it| it.is_late && it.host == moment.host);
        kept.extend((late.count() < LATE_MOMENTS_MAX).then_some(moment));
    }
    let answered = |host: &NodeName| at(host, ANSWER, 1);
    let mut ranked = vec![(1, crash(front, answered(front)))];
    let rows: Vec<_> = kept.chunk_by(|one, other| (&one.host, &one.point) == (&other.host, &other.point)).collect();
    for (n, row) in rows.iter().enumerate() {
        for Moment { host, point, nth, is_late } in row.iter().copied() {
            let (trigger, late) = (at(host, point, *nth), 2 * usize::from(*is_late && host != front));
            if let Some(peer) = point.strip_prefix(MESSAGE).map(NodeName::of) {
                // A message that makes its receiver write is a commit, and one that follows a write confirms it.
                let beside = if host == front { rows.get(n + 1) } else { rows.get(n.wrapping_sub(1)) };
                let rank = late + if beside.is_some_and(|row| !row[0].point.starts_with(MESSAGE)) { 0 } else { 2 };
                ranked.push((rank + 2 * usize::from(host != front), crash(host, trigger.clone())));
                let reset = fault(Family::Reset, trigger, 0, Harm::Reset { a: host.clone(), b: peer });
                ranked.extend((host != front).then_some((rank + 1, reset)));
                continue;
            }
            let rank = match point.as_str() {
                "rename" => 0,
                "write" if host == front && row.len() <= SHORT_ROW && n == 0 => 1,
                // Without a sync there is no journal, and each write leaves a state of its own.
                "write" if host == front && !kept.iter().any(|it| it.host == *host && it.point == "sync") => 0,
                "sync" => 2,
                _ if host == front && row.len() <= SHORT_ROW => 3,
                _ => 5,
            };
            ranked.push((rank + late, crash(host, trigger.clone())));
            ranked.extend((point == "rename").then(|| (4 + late, power_cut(host, trigger, 0))));
            ranked.push((2, power_cut(host, answered(host), 1_000)));
        }
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    let mut strikes = Vec::new();
    for (_, strike) in ranked {
        if !strikes.contains(&strike) {
            strikes.push(strike);
        }
    }
    strikes
}

/// A kill of the host that a strike takes down, but when it has nothing to do.
pub(super) fn idle_restart(strike: &Fault) -> Option<Fault> {
    let (Harm::Crash { host, .. } | Harm::PowerCut { host, .. }) = &strike.what else { return None };
    Some(when_idle(host))
}

pub(super) fn when_idle(host: &NodeName) -> Fault {
    crash(host, at(host, IDLE, 1))
}

/// `app was killed after its second message to db`
pub(super) fn describe(strike: &Fault) -> String {
    let name = |host: &str| host.strip_suffix("-0").unwrap_or(host).to_owned();
    let Trigger::On { host, point, nth, .. } = &strike.trigger else { return strike.describe() };
    let call = match point.as_str() {
        "write" => "write to a file".to_owned(),
        "rename" => "rename or deletion of a file".to_owned(),
        other => name(other),
    };
    let moment = if point == ANSWER {
        "right after the response".to_owned()
    } else {
        format!("after its {} {call}", ordinal(*nth))
    };
    let host = name(host.as_str());
    match strike.what {
        Harm::Crash { .. } => format!("{host} was killed {moment}"),
        Harm::PowerCut { .. } => format!("{host} lost its power {moment}"),
        Harm::Reset { .. } => format!("a reset of the connection made {host} lose its {} {call}", ordinal(*nth)),
        _ => strike.describe(),
    }
}

fn ordinal(nth: u64) -> String {
    match (nth, nth % 10, nth / 10 % 10) {
        (1..=3, ..) => ["first", "second", "third"][nth as usize - 1].to_owned(),
        (_, last @ 1..=3, 0 | 2..) => format!("{nth}{}", ["st", "nd", "rd"][last as usize - 1]),
        _ => format!("{nth}th"),
    }
}

fn at(host: &NodeName, point: &str, nth: u64) -> Trigger {
    Trigger::On { host: host.clone(), point: point.to_owned(), identity: None, nth }
}

fn fault(family: Family, trigger: Trigger, duration_us: u64, what: Harm) -> Fault {
    Fault { id: 1, family, trigger, duration_us, what }
}

fn crash(host: &NodeName, trigger: Trigger) -> Fault {
    fault(Family::CrashInstance, trigger, DOWN_US, Harm::Crash { host: host.clone(), silent: false })
}

fn power_cut(host: &NodeName, trigger: Trigger, entries_lost_permille: u32) -> Fault {
    let what = Harm::PowerCut { host: host.clone(), written_permille: 0, torn_permille: 0, entries_lost_permille };
    fault(Family::PowerCut, trigger, DOWN_US, what)
}
