//! Uses the real service to decide whether a test's [unproven](Unproven) servers are the application.
//!
//! One request of each route is sent to the service, and then a *control*: the same request to a path that does not exist. The
//! service *distinguishes* a route if the two get different statuses. A server is the application if the service distinguishes one
//! of its routes, or repeats a success. A server that the application seems to call needs both, since some services accept any path.

use std::collections::{BTreeMap, BTreeSet};

use super::{Checker, check::Miss, requests};
use crate::trials::record::{Cause, Exchange, OmittedRequests, UnprovenServer, omitted::without_values};

/// At most this many routes are probed. Those with the most requests come first.
const ROUTES_MAX: usize = 200;

const CONTROL_PATH: &str = "/dacapo-no-such-route";

/// How the service has reacted to a route.
#[derive(Clone, Copy)]
struct Reaction {
    distinguishes: bool,
    repeats: bool,
}

impl Checker<'_> {
    /// Leaves out the requests to servers that the service does not know. Each request must already have its service.
    pub(super) fn leave_out_strangers(&self, all: &mut Vec<Exchange>, omitted: &mut OmittedRequests) {
        let reactions = self.reactions(&samples(all)).unwrap_or_else(|why| {
            (self.print)("note", &format!("the service was not compared with the servers of the test, since {why}"));
            BTreeMap::new()
        });
        let mut known = BTreeSet::new();
        for exchange in all.iter() {
            if let Some(server) = exchange.context.unproven
                && reactions.get(&route(exchange)).is_some_and(|reaction| reaction.proves(server))
            {
                known.insert(server.listener);
            }
        }
        let mut strangers = Vec::new();
        for exchange in all.extract_if(.., |it| it.context.unproven.is_some_and(|it| !known.contains(&it.listener))) {
            let is_mock = exchange.context.unproven.is_some_and(|server| server.is_called);
            let cause = if is_mock { Cause::Mock } else { Cause::OwnServer };
            omitted.add(&exchange.request.method, &exchange.request.target, cause);
            strangers.extend((!is_mock).then(|| route(&exchange)));
        }
        if let Some(example) = strangers.first() {
            let requests = requests(strangers.len());
            let note =
                format!("left out: {requests} to servers of the test that are not the service, such as {example}");
            (self.print)("note", &note);
        }
    }

    fn reactions(&self, samples: &[Exchange]) -> Result<BTreeMap<String, Reaction>, String> {
        if samples.is_empty() {
            return Ok(BTreeMap::new());
        }
        let sent: Vec<Exchange> = samples.iter().flat_map(|sample| [sample.clone(), control_of(sample)]).collect();
        let (misses, mut reactions) = (self.check(&sent)?, BTreeMap::new());
        for (sample, [own, control]) in samples.iter().zip(misses.as_chunks().0) {
            // A request without a miss has got the recorded status.
            let status = |miss: Option<&Miss>| miss.map_or(sample.answer.status, |miss| miss.status);
            let [own_status, control_status] = [own, control].map(|miss| status(miss.as_ref()));
            let distinguishes = own_status != control_status && !matches!(own_status, 404 | 405);
            reactions.insert(route(sample), Reaction { distinguishes, repeats: own.is_none() && own_status < 400 });
        }
        Ok(reactions)
    }
}

impl Reaction {
    const fn proves(self, server: UnprovenServer) -> bool {
        if server.is_called { self.distinguishes && self.repeats } else { self.distinguishes || self.repeats }
    }
}

fn route(exchange: &Exchange) -> String {
    format!("{} {}", exchange.request.method, without_values(&exchange.request.target))
}

/// One request of each route, with its rows and in the order of the test. It is a success if the route has one.
fn samples(all: &[Exchange]) -> Vec<Exchange> {
    let mut by_route: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (at, exchange) in all.iter().enumerate().filter(|(_, it)| it.context.unproven.is_some()) {
        by_route.entry(route(exchange)).or_default().push(at);
    }
    let mut routes: Vec<Vec<usize>> = by_route.into_values().collect();
    routes.sort_by_key(|requests| std::cmp::Reverse(requests.len()));
    let best = |requests: Vec<usize>| requests.into_iter().min_by_key(|at| all[*at].answer.status >= 400);
    let chosen: BTreeSet<usize> = routes.into_iter().take(ROUTES_MAX).filter_map(best).collect();
    let mut samples: Vec<Exchange> = chosen.into_iter().map(|at| all[at].clone()).collect();
    for Exchange { context, .. } in &mut samples {
        context.fixture = context.client.as_ref().map(|client| client.rows.clone()).filter(|rows| !rows.is_empty());
    }
    samples
}

fn control_of(sample: &Exchange) -> Exchange {
    let mut control = sample.clone();
    CONTROL_PATH.clone_into(&mut control.request.target);
    control.context.fixture = None;
    control
}
