//! What the supervisor asks of the bus as its administrator. The log tells whether a request has worked, so no response is read.

use std::io;

use dacapo_core::{ServiceName, bus::Admin};
use dacapo_harness::engine::pauses;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::supervisor::{
    Run, SECOND_NS, host,
    http_end::{self, HttpEnd},
};

/// How often the pauses of services are compared with the faults.
const LOOK_EVERY_NS: u64 = SECOND_NS / 5;

#[derive(Default)]
pub(in crate::supervisor) struct Pausing {
    looks_at_ns: u64,
    /// The bus drops a request whose connection is closed.
    requests: Vec<HttpEnd>,
}

impl Run<'_> {
    /// Posts to a route of a service. None if the bus cannot be reached.
    pub(in crate::supervisor) fn post_to_bus(
        &mut self,
        service: &ServiceName,
        route: &str,
        body: Vec<u8>,
    ) -> Option<HttpEnd> {
        let n = self.bus.as_ref()?.host;
        let (from, port) = (host::own_address(self.specs, n), self.specs[n].port.unwrap_or_default());
        let target = format!("/v1/services/{}/{route}", utf8_percent_encode(service.as_str(), NON_ALPHANUMERIC));
        let request = http_end::post(&format!("{}:{port}", self.names[n]), &target, body);
        let (network, world) = self.network();
        let fd = network.connect_privately(from, (n, port.into()), &world).ok()?;
        self.mail.insert(n);
        Some(HttpEnd::of_client(fd, &request))
    }

    /// Pauses and resumes services as the faults want. Heartbeats bring a step often enough, so this needs no timer.
    pub(in crate::supervisor) fn pause_services(&mut self) -> io::Result<()> {
        let Some(bus) = self.bus.as_ref().filter(|_| self.faults.pauses_services()) else { return Ok(()) };
        if self.now_ns < self.pausing.looks_at_ns {
            return Ok(());
        }
        let registered = bus.known.log().services().filter(|(_, service)| !service.types().is_empty());
        let asked = pauses::requests(&self.faults, registered.map(|(name, service)| (name, service.is_paused())));
        if asked.is_empty() {
            return Ok(());
        }
        self.pausing = Pausing { looks_at_ns: self.now_ns + LOOK_EVERY_NS, requests: Vec::new() };
        for admin in asked {
            let (service, route) = match admin {
                Admin::Pause { service } => (service, "pause"),
                Admin::Resume { service } => (service, "resume"),
                other => return Err(io::Error::other(format!("{other:?} is no request for a pause"))),
            };
            let request = self.post_to_bus(&service, route, Vec::new());
            self.pausing.requests.extend(request);
        }
        Ok(())
    }
}
