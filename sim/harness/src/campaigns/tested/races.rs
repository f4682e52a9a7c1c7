//! Tracks which routes were really raced. A race counts only if its requests *met*, that is, were served at the same time.
//! A race is either a *hold*, which pauses one request at a step, or a *timing*, which only sends both at about the same time.
//!
//! * A hold proves more than a timing: an event loop may read two requests, and still serve them in turn. So if no hold of a
//!   route has let its rival in, its timings do not count either, unless one has a finding.
//! * A route without a race that counts is *not raced*. That is a gap, unless its service is deployed to take one request at a time.
//!   Nor is it a gap if the route has nothing to hold, and other requests have met in that service: its handler never waits.
//! * A hold that has blocked its whole service is a gap even if other holds of the route have met.
//! * The campaign's last line mentions more than the gaps. A handler that seems never to wait may block on a store that is not
//!   observed, and a rival that was queued behind one held message has not tried that step.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::trace::{Meeting, Overlap};
use dacapo_picture::words::count;
use serde::{Deserialize, Serialize};

const MORE_WORKERS: &str = "Give it a second worker: `--workers 2` for gunicorn, uvicorn and hypercorn, `--processes 2` for uWSGI, \
    `--threads` for waitress and puma, `pm.max_children` for PHP-FPM, PHP_CLI_SERVER_WORKERS=2 for `php -S`, ThreadingHTTPServer for \
    Python's http.server, or a second replica for an event loop with a blocking driver. If it is deployed like this, say \
    `x-dacapo: { one_at_a_time: true }` in its service";

/// The races of one route, by the service at which they were decided.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Races(BTreeMap<String, AtService>);

/// The numbers of races by their `Overlap`: the requests have `Met`, a single worker took them `OneAtATime`, the rival waited
/// `BehindHold` on the same connection, or they stayed `Apart`. That is also the order of the variants.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct AtService {
    holds: BTreeMap<Overlap, u64>,
    timings: BTreeMap<Overlap, u64>,
    /// The service is declared to take one request at a time in production.
    is_deployed_so: bool,
    /// A finding has shown that requests which are sent at once do meet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_proven: bool,
}

/// Why races of a route do not count.
#[derive(Clone, Copy)]
struct Obstacle<'a> {
    service: &'a str,
    overlap: Overlap,
    is_held: bool,
    is_deployed_so: bool,
}

impl Races {
    pub(super) fn of(meeting: &Meeting) -> Self {
        let mut at = AtService { is_deployed_so: meeting.is_deployed_so, ..AtService::default() };
        let races = if meeting.is_held { &mut at.holds } else { &mut at.timings };
        races.insert(meeting.overlap, 1);
        Self([(meeting.service.clone(), at)].into())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records that the single race in this value has a finding.
    pub(super) fn prove(&mut self) {
        for at in self.0.values_mut() {
            at.is_proven = at.timings.contains_key(&Overlap::Met);
        }
    }

    pub(super) fn add(&mut self, other: &Self) {
        for (service, more) in &other.0 {
            let at = self.0.entry(service.clone()).or_default();
            at.is_deployed_so |= more.is_deployed_so;
            at.is_proven |= more.is_proven;
            for (sums, more) in [(&mut at.holds, &more.holds), (&mut at.timings, &more.timings)] {
                for (overlap, races) in more {
                    *sums.entry(*overlap).or_default() += races;
                }
            }
        }
    }

    /// The number of races that count.
    pub(super) fn met(&self) -> u64 {
        let holds = |overlap| self.0.values().filter_map(|at| at.holds.get(&overlap)).sum::<u64>();
        let is_proven = holds(Overlap::Met) > 0 || self.0.values().any(|at| at.is_proven);
        let has_blocked_hold = holds(Overlap::OneAtATime) + holds(Overlap::BehindHold) > 0;
        if has_blocked_hold && !is_proven {
            return 0;
        }
        holds(Overlap::Met) + self.0.values().filter_map(|at| at.timings.get(&Overlap::Met)).sum::<u64>()
    }

    /// The number of races that do not count.
    pub(super) fn unmet(&self) -> u64 {
        self.0.values().flat_map(|at| at.holds.values().chain(at.timings.values())).sum::<u64>() - self.met()
    }

    /// A sentence that the route was not raced, or only in part, and why.
    pub(super) fn shortfall(&self) -> Option<String> {
        let Obstacle { service, overlap, is_deployed_so, .. } = self.obstacle()?;
        let extent = self.extent();
        Some(format!("{extent}: {}{}", overlap.at(service), if is_deployed_so { ", as it is deployed" } else { "" }))
    }

    fn extent(&self) -> &'static str {
        if self.met() == 0 { "not raced" } else { "not raced at every point" }
    }

    /// Whether the route has a shortfall that its deployment does not explain.
    pub(super) fn falls_short(&self) -> bool {
        self.obstacle().is_some_and(|it| !it.is_deployed_so)
    }

    /// Whether a step was held and no rival got in, though one would in production.
    pub(super) fn was_held_in_vain(&self) -> bool {
        let is_blocked = |it: Obstacle<'_>| it.is_held && (self.met() == 0 || it.overlap == Overlap::OneAtATime);
        self.falls_short() && self.obstacle().is_some_and(is_blocked)
    }

    /// The most informative reason why races of the route do not count.
    fn obstacle(&self) -> Option<Obstacle<'_>> {
        let mut all = Vec::new();
        for (service, at) in &self.0 {
            for (overlaps, is_held) in [(&at.holds, true), (&at.timings, false)] {
                for &overlap in overlaps.keys().filter(|overlap| **overlap != Overlap::Met) {
                    all.push(Obstacle { service, overlap, is_held, is_deployed_so: at.is_deployed_so });
                }
            }
        }
        // Once some races count, only a hold that has kept its rival out is still an obstacle.
        if self.met() > 0 {
            all.retain(|it| it.is_held && matches!(it.overlap, Overlap::OneAtATime | Overlap::BehindHold));
        }
        // Prefer a hold to a timing, then the earlier `Overlap`, and then a service that is not deployed so.
        all.into_iter().min_by_key(|it| (!it.is_held, it.overlap, it.is_deployed_so))
    }

    fn has_met_in(&self, service: &str) -> bool {
        let has_met = |at: &AtService| at.holds.contains_key(&Overlap::Met) || at.timings.contains_key(&Overlap::Met);
        self.met() > 0 && self.0.get(service).is_some_and(has_met)
    }
}

/// The routes that are gaps, by service, reason and extent.
pub(super) struct Gaps<'a>(BTreeMap<(&'a str, Overlap, &'static str), Vec<&'a str>>);

impl<'a> Gaps<'a> {
    pub(super) fn of(routes: &[(&'a str, &'a Races)]) -> Self {
        let mut concurrent = BTreeSet::new();
        for (_, races) in routes {
            concurrent.extend(races.0.keys().map(String::as_str).filter(|service| races.has_met_in(service)));
        }
        let mut gaps: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for &(route, races) in routes {
            let Some(obstacle) = races.obstacle() else { continue };
            let has_never_met = races.falls_short() && !obstacle.is_held && !concurrent.contains(obstacle.service);
            if has_never_met || races.was_held_in_vain() {
                gaps.entry((obstacle.service, obstacle.overlap, races.extent())).or_default().push(route);
            }
        }
        Self(gaps)
    }

    pub(super) fn sentences(&self) -> Vec<String> {
        let sentence = |(&(service, overlap, extent), routes): (&(&str, Overlap, &str), &Vec<&str>)| {
            let fact = format!(
                "{} {extent}, since {}",
                count(routes.len() as u64, "route was", "routes were"),
                overlap.at(service)
            );
            if overlap == Overlap::OneAtATime { format!("{fact}\n  {MORE_WORKERS}") } else { fact }
        };
        self.0.iter().map(sentence).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Overlap::{Apart, BehindHold, Met, OneAtATime},
        *,
    };

    fn races(holds: &[Overlap], timings: &[Overlap], is_deployed_so: bool) -> Races {
        let mut races = Races::default();
        for (overlaps, is_held) in [(holds, true), (timings, false)] {
            for overlap in overlaps {
                races.add(&Races::of(&Meeting::new(*overlap, "app".to_owned(), is_held, is_deployed_so)));
            }
        }
        races
    }

    fn gaps_of(routes: &[&Races]) -> usize {
        Gaps::of(&routes.iter().map(|races| ("POST /a", *races)).collect::<Vec<_>>()).0.values().flatten().count()
    }

    #[test]
    fn only_races_that_met_count_and_holds_outweigh_timings() {
        for (holds, timings, met, gaps) in [
            (&[Met, Apart][..], &[Met, OneAtATime][..], 2, 0),
            (&[OneAtATime], &[Met], 0, 1),
            (&[BehindHold], &[Met], 0, 1),
            (&[Met, OneAtATime], &[], 1, 1),
            (&[Apart], &[Apart], 0, 1),
            (&[], &[OneAtATime], 0, 1),
        ] {
            let route = races(holds, timings, false);
            assert_eq!((route.met(), gaps_of(&[&route])), (met, gaps), "{route:?}");
            assert_eq!(route.shortfall().is_some(), gaps > 0);
        }
    }

    #[test]
    fn a_service_that_is_deployed_so_is_not_raced_and_leaves_no_gap() {
        let route = races(&[OneAtATime], &[], true);
        assert_eq!(route.shortfall().unwrap(), "not raced: app took one request at a time, as it is deployed");
        assert_eq!(gaps_of(&[&route]), 0);
    }

    #[test]
    fn what_is_no_gap_still_falls_short() {
        for route in [races(&[], &[OneAtATime], false), races(&[Met, BehindHold], &[Met], false)] {
            assert_eq!(gaps_of(&[&races(&[Met], &[], false), &route]), 0);
            assert!(route.falls_short() && !route.was_held_in_vain(), "{route:?}");
        }
    }

    #[test]
    fn a_handler_that_never_waits_is_no_gap_where_other_requests_meet() {
        let other = races(&[Met], &[], false);
        assert_eq!(gaps_of(&[&other, &races(&[], &[OneAtATime], false)]), 0);
        assert_eq!(gaps_of(&[&other, &races(&[OneAtATime], &[], false)]), 1);
    }

    #[test]
    fn a_route_with_a_found_race_was_raced_although_its_pauses_block_the_service() {
        let (mut route, mut found) = (races(&[OneAtATime], &[], false), races(&[], &[Met], false));
        found.prove();
        route.add(&found);
        assert_eq!(route.met(), 1);
        assert!(Gaps::of(&[("POST /a", &route)]).sentences()[0].contains(route.extent()));
    }
}
