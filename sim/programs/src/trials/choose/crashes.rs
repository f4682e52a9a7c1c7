//! Lists the crash faults to try for a request, the likeliest to find a bug first.
//!
//! A host is killed at each moment that leaves a distinct state, and the *front* host, which received the request, also right after
//! the response. Each message of the other hosts is lost in a reset. Hosts that wrote lose their power. A provider is never taken
//! down, and of its messages only replies are lost: a real one would neither forget a call nor give up a webhook.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::NodeName;
use dacapo_harness::{Family, Fault, Harm, Trigger};

use super::equivalence::Timeline;
use crate::{
    left_out,
    script::{ANSWER, AccessSet, IDLE, MESSAGE, Moment},
    system::HostSpec,
};

/// The kinds of faults that trials have.
pub(crate) const KINDS: [Family; 3] = [Family::CrashInstance, Family::Reset, Family::PowerCut];

const DOWN_US: u64 = 200_000;

/// After the response and the last access, most moments come from timers. This many of them get a crash on each host.
const LATE_MOMENTS_MAX: usize = 6;

/// Which faults a campaign has, and for which hosts.
pub(crate) struct AllowedFaults {
    pub(crate) kinds: Vec<Family>,
    pub(crate) hosts: Vec<HostSpec>,
    pub(crate) providers: BTreeSet<NodeName>,
}

/// The crashes of one request.
#[derive(Debug, Default)]
pub(crate) struct Crashes {
    pub(crate) likely: Vec<Fault>,
    pub(crate) later: Vec<Fault>,
}

/// The kinds of crashes, the likeliest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Right after a response before which nothing was saved.
    KillAfterPromise,
    KillAfterEffect,
    KillAfterResponse,
    LostConfirmation,
    PowerCutAfterResponse,
    OtherKill,
    OtherReset,
    OtherPowerCut,
}

impl AllowedFaults {
    /// Whether the connections between two hosts may fail.
    pub(super) fn can_reset(&self, host: &NodeName, peer: &NodeName) -> bool {
        self.admits(&mut reset(host, peer, at(host, ANSWER, 1)))
    }

    pub(crate) fn admits(&self, crash: &mut Fault) -> bool {
        let is_spared = self.hosts.iter().any(|host| host.is_spared && crash.what.hosts().contains(&&host.name));
        self.kinds.contains(&crash.family) && !is_spared && left_out::narrow(crash, &self.hosts)
    }
}

impl Moment {
    /// The host that receives the message, if this moment is a message.
    pub(in crate::trials) fn receiver(&self) -> Option<NodeName> {
        self.point.strip_prefix(MESSAGE).map(NodeName::of)
    }
}

/// The crashes of a request that is sent to `front`.
pub(crate) fn of(front: &NodeName, moments: &[Moment], access_set: &AccessSet, allowed: &AllowedFaults) -> Crashes {
    let mut ranked = ranked(front, moments, access_set, allowed);
    ranked.sort_by_key(|(rank, _)| *rank);
    let mut crashes = Crashes::default();
    for (rank, mut crash) in ranked {
        if allowed.admits(&mut crash) && !crashes.likely.contains(&crash) && !crashes.later.contains(&crash) {
            let is_likely = rank < Rank::OtherKill;
            if is_likely { &mut crashes.likely } else { &mut crashes.later }.push(crash);
        }
    }
    crashes
}

fn ranked(front: &NodeName, moments: &[Moment], access_set: &AccessSet, allowed: &AllowedFaults) -> Vec<(Rank, Fault)> {
    let can_reset = |moment: &Moment| moment.receiver().is_some_and(|peer| allowed.can_reset(&moment.host, &peer));
    let kills = Timeline::of(moments, access_set).kills(&can_reset);
    let effects =
        access_set.accesses.iter().filter(|access| access.has_lasting_effect() || access.is_call_to_provider());
    let effects: BTreeSet<usize> = effects.map(|access| access.moment).collect();
    let has_saved = access_set.accesses.iter().any(|access| access.late_us.is_none() && access.has_lasting_effect());
    let after_response = if has_saved { Rank::KillAfterResponse } else { Rank::KillAfterPromise };
    let mut ranked = vec![(after_response, crash(front, at(front, ANSWER, 1)))];
    // The senders and receivers of effects that still await their replies.
    let mut unconfirmed = BTreeSet::new();
    for (position, moment) in work_moments(moments, access_set) {
        let Moment { host, point, nth, .. } = moment;
        let (trigger, is_provider) = (at(host, point, *nth), allowed.providers.contains(host));
        if kills.contains(&position) && !is_provider {
            let is_effect = effects.contains(&position) || point == "rename";
            ranked
                .push((if is_effect { Rank::KillAfterEffect } else { Rank::OtherKill }, crash(host, trigger.clone())));
        }
        // A message can be lost in a reset. Any other moment is a file call, after which a power cut may lose data.
        if let Some(peer) = moment.receiver() {
            if unconfirmed.remove(&(peer.clone(), host.clone())) {
                ranked.push((Rank::LostConfirmation, reset(host, &peer, trigger)));
            } else if host != front && !is_provider {
                ranked.push((Rank::OtherReset, reset(host, &peer, trigger)));
            }
            unconfirmed.extend((effects.contains(&position) && !is_provider).then(|| (host.clone(), peer)));
        } else if !is_provider {
            ranked.push((Rank::PowerCutAfterResponse, power_cut(host, at(host, ANSWER, 1), 1_000)));
            ranked.extend((point == "rename").then(|| (Rank::OtherPowerCut, power_cut(host, trigger, 0))));
        }
    }
    ranked
}

/// The moments up to the end of the request's work, with their positions.
fn work_moments<'a>(moments: &'a [Moment], access_set: &AccessSet) -> Vec<(usize, &'a Moment)> {
    let last_access = access_set.accesses.iter().map(|access| access.moment).max();
    let (mut beyond, mut kept) = (BTreeMap::<&NodeName, usize>::new(), Vec::new());
    for (position, moment) in moments.iter().enumerate() {
        let beyond = beyond.entry(&moment.host).or_default();
        *beyond += usize::from(moment.is_late && Some(position) > last_access);
        if *beyond <= LATE_MOMENTS_MAX {
            kept.push((position, moment));
        }
    }
    kept
}

/// A kill of the same host that `crash` takes down, but at a time when the host is idle.
pub(crate) fn idle_restart(crash: &Fault) -> Option<Fault> {
    let (Harm::Crash { host, .. } | Harm::PowerCut { host, .. }) = &crash.what else { return None };
    Some(when_idle(host))
}

pub(crate) fn when_idle(host: &NodeName) -> Fault {
    crash(host, at(host, IDLE, 1))
}

/// Describes a crash, such as `app was killed after its second message to db`.
pub(crate) fn describe(crash: &Fault) -> String {
    let name = |host: &str| host.strip_suffix("-0").unwrap_or(host).to_owned();
    let Trigger::On { host, point, nth, .. } = &crash.trigger else { return crash.describe() };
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
    match crash.what {
        Harm::Crash { .. } => format!("{host} was killed {moment}"),
        Harm::PowerCut { .. } => format!("{host} lost its power {moment}"),
        Harm::Reset { .. } => format!("a reset of the connection made {host} lose its {} {call}", ordinal(*nth)),
        _ => crash.describe(),
    }
}

fn ordinal(nth: u64) -> String {
    // The number, its last digit, and its tens digit: 11 to 13 end with `th`.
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

fn reset(host: &NodeName, peer: &NodeName, trigger: Trigger) -> Fault {
    fault(Family::Reset, trigger, 0, Harm::Reset { a: host.clone(), b: peer.clone() })
}

fn crash(host: &NodeName, trigger: Trigger) -> Fault {
    fault(Family::CrashInstance, trigger, DOWN_US, Harm::Crash { host: host.clone(), silent: false })
}

fn power_cut(host: &NodeName, trigger: Trigger, entries_lost_permille: u32) -> Fault {
    let what = Harm::PowerCut { host: host.clone(), written_permille: 0, torn_permille: 0, entries_lost_permille };
    fault(Family::PowerCut, trigger, DOWN_US, what)
}
