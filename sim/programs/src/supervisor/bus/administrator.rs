//! What the supervisor asks of the bus as its administrator. The log tells whether a request has worked, so no response is read.

use std::io;

use dacapo_core::{ServiceName, bus::Admin};
use dacapo_harness::engine::{
    forgettings::{self, Persons},
    pauses,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::supervisor::{
    Run, SECOND_NS, host,
    http_end::{self, HttpEnd},
};

/// How often the log is compared with what the faults want.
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
        self.post(&format!("/v1/services/{}/{route}", utf8_percent_encode(service.as_str(), NON_ALPHANUMERIC)), body)
    }

    fn post(&mut self, target: &str, body: Vec<u8>) -> Option<HttpEnd> {
        let n = self.bus.as_ref()?.host;
        let (from, port) = (host::own_address(self.specs, n), self.specs[n].port.unwrap_or_default());
        let request = http_end::post(&format!("{}:{port}", self.names[n]), target, body);
        let (network, world) = self.network();
        let fd = network.connect_privately(from, (n, port.into()), &world).ok()?;
        self.mail.insert(n);
        Some(HttpEnd::of_client(fd, &request))
    }

    /// Pauses services and forgets persons as the faults want. Heartbeats bring a step often enough, so this needs no timer.
    pub(in crate::supervisor) fn administer(&mut self) -> io::Result<()> {
        let Some(bus) = self.bus.as_ref().filter(|_| self.faults.wants_administrator()) else { return Ok(()) };
        if self.now_ns < self.pausing.looks_at_ns {
            return Ok(());
        }
        let mut asked = Vec::new();
        if self.faults.pauses_services() {
            let registered = bus.known.log().services().filter(|(_, service)| !service.types().is_empty());
            asked = pauses::requests(&self.faults, registered.map(|(name, service)| (name, service.is_paused())));
        }
        if self.faults.is_forgetting() {
            let mut persons = Persons::default();
            bus.known.log().entries().iter().for_each(|entry| persons.observe(&entry.event));
            asked.extend(persons.requests(&self.faults));
        }
        if asked.is_empty() {
            return Ok(());
        }
        self.pausing = Pausing { looks_at_ns: self.now_ns + LOOK_EVERY_NS, requests: Vec::new() };
        for admin in asked {
            let request = match (&admin, forgettings::posted(&admin)) {
                (Admin::Pause { service }, _) => self.post_to_bus(service, "pause", Vec::new()),
                (Admin::Resume { service }, _) => self.post_to_bus(service, "resume", Vec::new()),
                (_, Some((target, body))) => self.post(target, body.into_bytes()),
                (_, None) => return Err(io::Error::other(format!("no fault makes the request {admin:?}"))),
            };
            self.pausing.requests.extend(request);
        }
        Ok(())
    }
}
