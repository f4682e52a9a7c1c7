//! Chooses the *targets*: the requests of a recording that get trials.
//!
//! Changing requests that are [alike](super::likeness) run the same code, so one of them represents all. Requests to a provider
//! (a mock of an external service) are not tried.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_core::ServiceName;
use dacapo_harness::plans::plan::TrialRequest;

use crate::{
    observe::protocols::http::Message,
    script::{Resource, SHORT, request::plain},
    system::HostSpec,
    trials::learn::TestModel,
};

/// The most targets of one route.
pub(crate) const TARGETS_OF_ROUTE_MAX: usize = 12;

/// At most this many requests of a target are analysed, to find one whose effect is visible.
const CANDIDATES_MAX: usize = 3;

/// At most this many requests of a target that send different content also race with their copies.
pub(super) const VARIANTS_MAX: usize = 3;

/// Up to this many spellings of a route's path become separate targets. If there are more, they are probably names of objects.
const SPELLINGS_MAX: usize = 4;

/// The changing requests that have one route and access set.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    /// The best choice comes first.
    pub(crate) requests: Vec<u32>,
}

impl Target {
    /// The first of these requests whose effect is visible is tried.
    pub(crate) fn candidates(&self) -> &[u32] {
        &self.requests[..self.requests.len().min(CANDIDATES_MAX)]
    }
}

impl TestModel {
    /// Finds the providers, and the first choice of each target.
    pub(crate) fn choose_targets(&mut self, hosts: &[HostSpec]) {
        self.providers = self.providers_among(hosts);
        self.targets = self.all_targets().0.iter().map(|target| target.requests[0]).collect();
    }

    /// Returns the targets, and how many exceed the limit. The best target of each route comes before any route's second.
    pub(crate) fn all_targets(&self) -> (Vec<Target>, usize) {
        let mut alike: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for id in self.own_requests().filter(|id| self.step(*id).changes) {
            alike.entry(self.likeness(id)).or_default().push(id);
        }
        let mut groups: Vec<Vec<u32>> = alike.into_values().flat_map(|it| self.by_spelling(it)).collect();
        // In a suite, the requests that write most tables are likeliest to leave something half done.
        let breadth = |requests: &[u32]| Reverse(self.step(requests[0]).written.len());
        groups.sort_by_key(|requests| (breadth(requests), requests[0]));
        let (group_count, mut per_route, mut targets) = (groups.len(), BTreeMap::new(), Vec::new());
        let mut spellings = BTreeSet::new();
        for mut requests in groups {
            // A request that a read follows is likeliest to show its effect. In a short test, each trial has all reads anyway.
            let kept_in_place = usize::from(self.steps.len() <= SHORT);
            let is_followed_by_read =
                |id: u32| self.whole.request(id + 1).is_some_and(|next| next.is_read && next.fixture.is_none());
            requests[kept_in_place..].sort_by_key(|id| !is_followed_by_read(*id));
            let turn: &mut usize = per_route.entry(&self.step(requests[0]).route).or_default();
            *turn += 1;
            // A *spelling* is the words of a path that its route hides. Each gets a target, even beyond the limit.
            let is_new_spelling = spellings.insert((&self.step(requests[0]).route, self.words(requests[0])));
            if *turn <= TARGETS_OF_ROUTE_MAX || is_new_spelling {
                targets.push((*turn, Target { requests }));
            }
        }
        targets.sort_by_key(|(turn, target)| (*turn, breadth(&target.requests)));
        let left_out = group_count - targets.len();
        (targets.into_iter().map(|(_, target)| target).collect(), left_out)
    }

    /// The requests of a target that may compute something else than the tried one, and race with their copies too.
    pub(super) fn variants(&self, target: &Target, tried: u32) -> Vec<u32> {
        let others = self.representatives(target, tried).into_iter().skip(1);
        others.filter(|(id, stand_in)| *stand_in == Some(*id)).map(|(id, _)| id).collect()
    }

    /// Pairs each request of a target, the tried one first, with the request that represents it. Beyond the limit of variants a
    /// request has no representative, unless both have run the same statements.
    pub(super) fn representatives(&self, target: &Target, tried: u32) -> Vec<(u32, Option<u32>)> {
        // `handlers` has the first request that runs each code, and `contents` the first that sends each content to that code.
        let (mut handlers, mut contents, mut all) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for id in [tried].into_iter().chain(target.requests.iter().copied().filter(|id| *id != tried)) {
            // Each handler's first request has an entry in both maps, so the difference counts the variants.
            let has_room = contents.len() - handlers.len() < VARIANTS_MAX;
            let first = *handlers.entry(self.handler(id)).or_insert(id);
            let content = (first, self.content(id));
            let representative = if first == id || has_room || contents.contains_key(&content) {
                Some(*contents.entry(content).or_insert(id))
            } else {
                self.shows_statements(id).then_some(first)
            };
            all.push((id, representative));
        }
        all
    }

    /// Splits a group by the words in its requests' paths, if their statements are not visible.
    fn by_spelling(&self, alike: Vec<u32>) -> Vec<Vec<u32>> {
        let mut groups: BTreeMap<Vec<String>, Vec<u32>> = BTreeMap::new();
        for &id in &alike {
            groups.entry(self.words(id)).or_default().push(id);
        }
        if self.shows_statements(alike[0]) || groups.len() > SPELLINGS_MAX {
            vec![alike]
        } else {
            groups.into_values().collect()
        }
    }

    /// The requests that go to the application, and not to a provider.
    pub(super) fn own_requests(&self) -> impl Iterator<Item = u32> {
        self.ids().filter(|id| !self.is_for_provider(*id))
    }

    pub(super) fn is_for_provider(&self, id: u32) -> bool {
        self.providers.contains(&self.request(id).service)
    }

    /// The services that mock external ones, or receive mail.
    fn providers_among(&self, hosts: &[HostSpec]) -> BTreeSet<ServiceName> {
        let mocks = hosts.iter().filter(|host| !host.network.public_names.is_empty());
        let mut providers: BTreeSet<ServiceName> = mocks.map(|host| host.service.clone()).collect();
        for resource in self.steps.iter().flat_map(|step| step.access_set.writes()) {
            if let Resource::Provider(service) = resource {
                providers.insert(service.clone());
            }
        }
        providers
    }
}

/// Converts a request to an HTTP message, with the values that it had in the replay.
pub(crate) fn message(request: &TrialRequest) -> Message {
    Message {
        method: request.method.clone(),
        target: plain(&request.path),
        headers: request.headers.iter().map(|(name, value)| (name.clone(), plain(value))).collect(),
        body: plain(&request.body).into_bytes(),
        ..Message::default()
    }
}
