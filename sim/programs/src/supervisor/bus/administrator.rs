//! Sends administrative requests to the bus. The log shows whether a request has worked, so no response is read.

use std::io;

use dacapo_core::{ServiceName, bus::Admin};
use dacapo_harness::runs::engine::{
    forgettings::{self, Persons},
    pauses,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::supervisor::{
    Run, SECOND_NS, host,
    http_end::{self, HttpEnd},
};

/// How often the log is compared with what the faults require.
const CHECK_EVERY_NS: u64 = SECOND_NS / 5;

#[derive(Default)]
pub(in crate::supervisor) struct Pausing {
    next_check_ns: u64,
    /// Kept open, because the bus drops a request whose connection is closed.
    requests: Vec<HttpEnd>,
}

impl Pausing {
    /// The time from which the next requests may be sent, if they have to wait for it. At other times, only a commit or a fault causes one.
    pub(in crate::supervisor) fn next_ns(&self, now_ns: u64) -> u64 {
        if self.next_check_ns > now_ns { self.next_check_ns } else { u64::MAX }
    }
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
        Some(HttpEnd::client(fd, &request))
    }

    /// Pauses services and forgets persons as the faults require. Heartbeats wake the run often enough, so this needs no timer.
    pub(in crate::supervisor) fn administer(&mut self) -> io::Result<()> {
        let Some(bus) = self.bus.as_ref().filter(|_| self.faults.wants_administrator()) else { return Ok(()) };
        if self.now_ns < self.pausing.next_check_ns {
            return Ok(());
        }
        let mut wanted = Vec::new();
        if self.faults.pauses_services() {
            let registered = bus.known.log().services().filter(|(_, service)| !service.types().is_empty());
            wanted = pauses::requests(&self.faults, registered.map(|(name, service)| (name, service.is_paused())));
        }
        if self.faults.is_forgetting() {
            let mut persons = Persons::default();
            bus.known.log().entries().iter().for_each(|entry| persons.observe(&entry.event));
            wanted.extend(persons.requests(&self.faults));
        }
        if wanted.is_empty() {
            return Ok(());
        }
        self.pausing = Pausing { next_check_ns: self.now_ns + CHECK_EVERY_NS, requests: Vec::new() };
        for admin in wanted {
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
