//! Which requests of a recording are tried.
//!
//! Changing requests with one route and one footprint run the same code, so one of them stands for all. Where a footprint is not
//! precise, the names of the fields tell them apart too. Requests to a provider are not tried.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_core::ServiceName;
use dacapo_harness::plan::TrialRequest;

use crate::{
    observe::protocols::http::Message,
    script::{
        Footprint, Resource, SHORT,
        request::{self, plain},
    },
    system::HostSpec,
    trials::{learn::Learned, record::Resized},
};

/// The most targets of one route.
pub(crate) const TARGETS_OF_ROUTE_MAX: usize = 12;

/// So many requests of a target are surveyed in search of one whose effect shows.
const CANDIDATES_MAX: usize = 3;

/// So many requests of a target that send something else also race with their copies.
pub(super) const VARIANTS_MAX: usize = 3;

/// The changing requests of one route and footprint.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    /// The best choice comes first.
    pub(crate) requests: Vec<u32>,
}

/// What the requests of a target have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Likeness<'a> {
    route: &'a str,
    status: u16,
    accesses: BTreeSet<(&'a str, Resource)>,
    /// The accesses to SQLite all have one verb.
    resized: &'a Resized,
    fields: BTreeSet<String>,
}

impl Target {
    /// Of these, the first whose effect shows is tried.
    pub(crate) fn candidates(&self) -> &[u32] {
        &self.requests[..self.requests.len().min(CANDIDATES_MAX)]
    }
}

impl Learned {
    /// Finds the providers, and the first choice of each target.
    pub(crate) fn choose_targets(&mut self, hosts: &[HostSpec]) {
        self.providers = self.providers_among(hosts);
        self.targets = self.all_targets().0.iter().map(|target| target.requests[0]).collect();
    }

    /// The targets, and how many are beyond the limit. Each route comes once, with its likeliest, before any comes again.
    pub(crate) fn all_targets(&self) -> (Vec<Target>, usize) {
        let mut alike: BTreeMap<Likeness<'_>, Vec<u32>> = BTreeMap::new();
        for id in self.own_requests().filter(|id| self.step(*id).changes) {
            alike.entry(self.likeness(id)).or_default().push(id);
        }
        let mut groups: Vec<Vec<u32>> = alike.into_values().collect();
        // In a suite, the requests that write most tables are likeliest to leave something half done.
        let breadth = |requests: &[u32]| Reverse(self.step(requests[0]).written.len());
        groups.sort_by_key(|requests| (breadth(requests), requests[0]));
        let (all, mut of_routes, mut targets) = (groups.len(), BTreeMap::new(), Vec::new());
        for mut requests in groups {
            // One that a read follows is likeliest to show its effect. In a short test, each trial has all reads.
            let kept_in_place = usize::from(self.steps.len() <= SHORT);
            requests[kept_in_place..].sort_by_key(|id| {
                !self.whole.request(id + 1).is_some_and(|next| next.is_read && next.fixture.is_none())
            });
            let turn: &mut usize = of_routes.entry(&self.step(requests[0]).route).or_default();
            *turn += 1;
            if *turn <= TARGETS_OF_ROUTE_MAX {
                targets.push((*turn, Target { requests }));
            }
        }
        targets.sort_by_key(|(turn, target)| (*turn, breadth(&target.requests)));
        let left_out = all - targets.len();
        (targets.into_iter().map(|(_, target)| target).collect(), left_out)
    }

    /// The requests of a target that may compute something else than the tried one. They have other fields, or other values
    /// if the footprint is not precise.
    pub(super) fn variants(&self, target: &Target, tried: u32) -> Vec<u32> {
        let is_precise = self.usage(tried).is_precise();
        let content = |id: u32| {
            let request = self.request(id);
            (field_names(request), (!is_precise).then(|| request::fields_with_uploads(&message(request))))
        };
        let mut seen = BTreeSet::from([content(tried)]);
        target.requests.iter().copied().filter(|id| seen.insert(content(*id))).collect()
    }

    /// The requests that go to the application, and not to a provider.
    pub(super) fn own_requests(&self) -> impl Iterator<Item = u32> {
        self.ids().filter(|id| !self.is_for_provider(*id))
    }

    pub(super) fn is_for_provider(&self, id: u32) -> bool {
        self.providers.contains(&self.request(id).service)
    }

    /// The services that stand in for others, or receive mail.
    fn providers_among(&self, hosts: &[HostSpec]) -> BTreeSet<ServiceName> {
        let stand_ins = hosts.iter().filter(|host| !host.network.public_names.is_empty());
        let mut providers: BTreeSet<ServiceName> = stand_ins.map(|host| host.service.clone()).collect();
        for resource in self.steps.iter().flat_map(|step| step.footprint.writes()) {
            if let Resource::Provider(service) = resource {
                providers.insert(service.clone());
            }
        }
        providers
    }

    fn likeness(&self, id: u32) -> Likeness<'_> {
        let step = self.step(id);
        let is_precise = self.usage(id).is_precise();
        let fields = if is_precise { BTreeSet::new() } else { field_names(self.request(id)) };
        Likeness {
            route: &step.route,
            status: step.status,
            accesses: outline(&step.footprint, &self.housekeeping),
            resized: &step.resized,
            fields,
        }
    }
}

/// A request with the values of the replay.
pub(crate) fn message(request: &TrialRequest) -> Message {
    Message {
        method: request.method.clone(),
        target: plain(&request.path),
        headers: request.headers.iter().map(|(name, value)| (name.clone(), plain(value))).collect(),
        body: plain(&request.body).into_bytes(),
        ..Message::default()
    }
}

/// A field that chooses the handler counts with its value.
fn field_names(request: &TrialRequest) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (name, value) in request::fields_with_uploads(&message(request)) {
        let is_action = request::ACTIONS.contains(&name.trim_start_matches('.'));
        names.insert(if is_action { format!("{name}={value}") } else { name.replace(char::is_numeric, "") });
    }
    names
}

/// Each verb with what it writes. Reads vary with caches, and the names of keys and files with the object.
fn outline<'a>(footprint: &'a Footprint, housekeeping: &BTreeSet<Resource>) -> BTreeSet<(&'a str, Resource)> {
    let mut outline = BTreeSet::new();
    for access in &footprint.accesses {
        let verb = access.verb.as_str();
        for resource in access.writes.difference(housekeeping) {
            outline.insert(match resource {
                Resource::Key(_) => (verb, Resource::Key(String::new())),
                Resource::File(_) => (verb, Resource::File(String::new())),
                other => (verb, other.clone()),
            });
        }
    }
    outline
}
