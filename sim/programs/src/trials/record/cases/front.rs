//! Finds the service for the requests of a test client, which names none. They go to the port that repeats most of a sample.

use std::{collections::BTreeSet, net::Ipv4Addr};

use dacapo_core::ServiceName;

use super::Checker;
use crate::{
    script::request,
    trials::record::{Cause, Exchange, OmittedRequests, advice},
};

/// At most this many requests are sent to each port.
const SAMPLES_MAX: usize = 6;

/// The usual ports of databases, which get no sample.
const PORTS_OF_STORES: [u16; 3] = [5432, 3306, 6379];

/// Where a service listens.
struct Front {
    service: ServiceName,
    port: u16,
    /// Its port at `localhost`.
    published: u16,
}

impl Checker<'_> {
    /// Completes a new recording with a service for the requests of a test client.
    pub(in crate::trials) fn complete(
        &self,
        all: &mut Vec<Exchange>,
        omitted: &mut OmittedRequests,
    ) -> Result<(), String> {
        // The requests from outside can be tried without a port.
        if self.fronts().is_empty() && all.iter().any(|it| it.context.client.is_none()) {
            for Exchange { request, .. } in all.extract_if(.., |it| it.context.client.is_some()) {
                omitted.add(&request.method, &request.target, Cause::NoPort);
            }
        }
        if all.iter().any(|it| it.context.client.is_some()) {
            let front = self.best_front(all)?;
            all.iter_mut().filter(|it| it.context.client.is_some()).for_each(|it| front.address(it));
            self.leave_out_strangers(all, omitted);
            if all.is_empty() {
                return Err(format!(
                    "the test asks only servers that it runs itself, and {}:{} has answered none of their routes. If \
                     those are the application, give it the service's prefix for paths, and its keys. If they are mocks, the \
                     requests to the application were not recorded.\n{}",
                    front.service,
                    front.port,
                    advice::on_nothing_recorded(&self.runs.test.command, &self.runs.test.directory)
                ));
            }
        }
        Ok(())
    }

    fn best_front(&self, all: &[Exchange]) -> Result<Front, String> {
        let (mut fronts, samples) = (self.fronts(), samples(all));
        if fronts.is_empty() {
            return Err(
                "the test calls the application in its own process, and no service has a known port to which those \
                        requests could go; give the application's service `ports` in the compose file"
                    .to_owned(),
            );
        }
        if fronts.len() == 1 || samples.is_empty() {
            return Ok(fronts.swap_remove(0));
        }
        let mut sent = Vec::new();
        for front in &fronts {
            for mut sample in samples.iter().cloned() {
                front.address(&mut sample);
                sent.push(sample);
            }
        }
        let misses = self.check(&sent)?;
        // The port with the fewest misses wins. Among those, prefer one that refuses the requests, since it at least knows their routes.
        let scores = misses.chunks(samples.len()).map(|own| {
            let unknown = own.iter().flatten().filter(|miss| matches!(miss.status, 0 | 404 | 405));
            (own.iter().flatten().count(), unknown.count())
        });
        let best = scores.zip(0..).min().map_or(0, |(_, position)| position);
        Ok(fronts.swap_remove(best))
    }

    /// The ports of the service in which the test runs, or else those of all services.
    fn fronts(&self) -> Vec<Front> {
        let mut fronts: Vec<Front> = Vec::new();
        for host in
            self.runs.hosts.iter().filter(|it| !it.is_client && !it.is_bus && it.network.public_names.is_empty())
        {
            for (published, port) in host.published.iter().copied().chain(host.port.map(|port| (port, port))) {
                let is_known = fronts.iter().any(|it| it.service == host.service && it.port == port);
                if !is_known && !PORTS_OF_STORES.contains(&port) {
                    fronts.push(Front { service: host.service.clone(), port, published });
                }
            }
        }
        if let Ok(Some(named)) = self.runs.test.service()
            && let Some(host) = self.runs.hosts.iter().find(|it| it.written_name().as_str() == named.service)
            && fronts.iter().any(|front| front.service == host.service)
        {
            fronts.retain(|front| front.service == host.service);
        }
        fronts
    }
}

impl Front {
    /// Directs an exchange here. Replaces an invented host such as `testserver`, which may be refused. A domain of the test's stays.
    fn address(&self, exchange: &mut Exchange) {
        (exchange.service, exchange.port) = (self.service.clone(), self.port);
        let invented = exchange.request.header("host").unwrap_or_default().to_owned();
        let name = invented.split(':').next().unwrap_or_default();
        if name.contains('.') && name.parse::<Ipv4Addr>().is_err() {
            return;
        }
        let (host, headers) = (format!("localhost:{}", self.published), &mut exchange.request.headers);
        headers.retain(|(name, _)| name != "host");
        for (_, url) in headers.iter_mut().filter(|it| !invented.is_empty() && (it.0 == "origin" || it.0 == "referer"))
        {
            *url = url.replacen(&format!("//{invented}"), &format!("//{host}"), 1);
        }
        headers.insert(0, ("host".to_owned(), host));
    }
}

/// Successful requests of different paths, each with its rows. Those that write come first, since any server may answer a GET.
fn samples(all: &[Exchange]) -> Vec<Exchange> {
    let mut good: Vec<_> = all
        .iter()
        .filter(|it| it.answer.status < 400)
        .filter_map(|it| Some((it, it.context.client.as_ref()?)))
        .collect();
    good.sort_by_key(|(it, client)| {
        (client.written.is_empty(), it.context.unproven.is_some(), it.request.method == "GET", client.obstacles())
    });
    let mut paths = BTreeSet::new();
    good.retain(|(it, _)| paths.insert(request::path(&it.request)));
    let mut samples = Vec::new();
    for (exchange, client) in good.into_iter().take(SAMPLES_MAX) {
        let mut sample = exchange.clone();
        sample.context.fixture = Some(client.rows.clone());
        samples.push(sample);
    }
    samples
}
