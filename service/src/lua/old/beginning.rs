//! The request by which an instance of an old script tells its service where the log ended when it came.

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{Now, Position, Timestamp, wire::FromBus};

use crate::{
    instance::{Input, Machine, Output},
    service::{Method, Request},
};

/// No path is like it.
const ROUTE: &str = "beginning";

/// These requests are numbered from here: above those of HTTP, below those of timers.
const IDS_FROM: u64 = 1 << 61;

const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// Repeats the request until it has succeeded, once for each log.
#[derive(Debug, Clone, Default)]
pub(in crate::lua) struct Beginning {
    /// Where the log ended at the latest welcome.
    welcomed_at: Option<Position>,
    /// The number of the log, and where it ended at the first welcome.
    log: Option<(u64, Position)>,
    asked: u64,
    due: Option<Timestamp>,
    now: Timestamp,
}

impl Beginning {
    /// What the request tells, if it is this one.
    pub(super) fn position_in(request: &Request) -> Option<Position> {
        (request.route == ROUTE).then(|| request.body.parse().ok().map(Position)).flatten()
    }

    /// Hands an input to the machine, and then the request if it is due.
    pub(in crate::lua) fn handle_input(&mut self, machine: &mut impl Machine, now: Now, input: Input) {
        self.now = now.monotonic;
        if let Input::Frame(FromBus::Welcome(welcome)) = &input {
            self.welcomed_at = Some(welcome.position);
        }
        machine.handle_input(now, input);
        if self.log.is_none_or(|(log, _)| log != machine.logs_replaced()) {
            self.log = self.welcomed_at.map(|end| (machine.logs_replaced(), end));
            self.due = self.log.map(|_| now.monotonic);
        }
        let (Some((_, end)), Some(_)) = (self.log, self.due.take_if(|due| *due <= now.monotonic)) else { return };
        machine.handle_input(now, Input::RequestGone { id: IDS_FROM + self.asked });
        self.asked += 1;
        let request = Request {
            method: Method::Get,
            route: ROUTE,
            parameters: BTreeMap::new(),
            idempotency_key: Some(format!("{:x}-{}", machine.incarnation(), self.asked)),
            caller: None,
            at_least: None,
            body: end.0.to_string(),
        };
        machine.handle_input(now, Input::Request { id: IDS_FROM + self.asked, request });
    }

    /// Whether this output is the answer, which is for nobody else.
    pub(in crate::lua) fn takes(&mut self, output: &Output) -> bool {
        let Output::Respond { id, response } = output else { return false };
        let is_own = (IDS_FROM..=IDS_FROM + self.asked).contains(id);
        if is_own && response.status >= 400 {
            tracing::warn!(target: "lua", "the script has not begun, and tries again: {}", response.body);
            self.due = Some(self.now + AGAIN_AFTER);
        }
        is_own
    }

    pub(in crate::lua) fn due(&self) -> Option<Timestamp> {
        self.due
    }
}
