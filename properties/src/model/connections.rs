//! Tracks the connections to the bus, with the instance and the credit of each.

use std::time::Duration;

use dacapo_core::{
    Position, ServiceName, Timestamp,
    bus::ConnId,
    store::ServiceRecord,
    wire::{Credit, Error, ErrorCode, Hello, Welcome},
};

use super::{Broken, Judged, Mark, Model, changes::starts_as_asked, must};

/// A connection as both ends must see it.
#[derive(Debug, Clone, Default, PartialEq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fact that was seen or not, and they do not exclude each other"
)]
pub struct Connection {
    /// What it introduced itself as.
    pub hello: Option<Hello>,
    /// Its session, once it was welcomed.
    pub session: Option<u64>,
    /// It said `ready`.
    pub ready: bool,
    /// How many deliveries may be open at once.
    pub credit: u32,
    /// The highest credit under which a delivery that is not sent yet may have been decided.
    pub(super) credit_high: u32,
    pub(super) has_sent_credit: bool,
    /// It has asked for deliveries that may overtake the responses to its completions.
    pub(super) is_early: bool,
    /// It said `bye`, or a newer connection took over or took its place: its deliveries may move.
    pub(super) leaving: bool,
    /// A newer connection of the same instance was welcomed.
    pub(super) superseded: bool,
    /// The hello was refused.
    pub(super) refused: bool,
    /// The bus closed it.
    pub closed: bool,
    /// It has ended, and the bus knows that.
    pub gone: bool,
    /// Its publishes are refused for the time being.
    pub throttled: bool,
    pub(super) last_seen: Timestamp,
    /// The end of the log when it said hello.
    pub(super) since: Position,
    /// When it was closed or ended.
    ended: Option<Timestamp>,
}

impl Connection {
    /// Whether the bus can still send frames to it.
    pub fn lives(&self) -> bool {
        !self.closed && !self.gone && !self.superseded
    }

    /// Whether its hello has no response yet.
    pub(super) fn is_joining(&self) -> bool {
        self.hello.is_some() && self.session.is_none() && !self.refused && !self.leaving
    }

    /// Forgets earlier credits. Called when the bus holds back no delivery.
    pub(super) fn reset_credit_high(&mut self) {
        self.credit_high = self.credit;
    }

    /// Whether its hello registers a service like this.
    pub(super) fn may_register(&self, record: &ServiceRecord) -> bool {
        self.hello.as_ref().is_some_and(|hello| {
            hello.service == record.name
                && record.types.iter().map(|taken| &taken.event_type).all(|taken| hello.types.contains(taken))
                && starts_as_asked(record, hello.start, self.since)
        })
    }

    /// Returns whether it ended within the grace period, so that its instance may still return to its open deliveries.
    pub(super) fn may_come_back(&self, now: Timestamp, grace: Duration) -> bool {
        self.gone && !self.closed && !self.leaving && self.ended.is_some_and(|ended| now < ended + grace)
    }

    /// Whether it is, or was, an instance of this service.
    pub(super) fn is_of_service(&self, service: &ServiceName) -> bool {
        self.session.is_some() && self.hello.as_ref().is_some_and(|own| own.service == *service)
    }

    /// Whether its deliveries are to be withdrawn, or were.
    pub(super) fn is_over(&self) -> bool {
        !self.lives() || self.leaving
    }

    fn is_same_instance(&self, hello: &Hello) -> bool {
        self.hello.as_ref().is_some_and(|own| own.service == hello.service && own.instance == hello.instance)
    }
}

impl Model {
    pub(super) fn on_connected(&mut self, conn: ConnId) {
        self.connections.insert(conn, Connection { last_seen: self.now, ..Connection::default() });
    }

    pub(super) fn on_disconnected(&mut self, conn: ConnId) {
        let now = self.now;
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.gone = true;
            connection.ended.get_or_insert(now);
        }
    }

    pub(super) fn mark_seen(&mut self, conn: ConnId) {
        let now = self.now;
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.last_seen = now;
        }
    }

    pub(super) fn on_hello(&mut self, conn: ConnId, hello: &Hello) {
        let since = self.log.position();
        for (other, connection) in &mut self.connections {
            let same = connection.hello.as_ref().is_some_and(|own| own.incarnation == hello.incarnation);
            if *other == conn && connection.hello.is_none() {
                connection.hello = Some(hello.clone());
                connection.is_early = hello.capabilities.early;
                connection.since = since;
            } else if *other != conn && connection.is_same_instance(hello) && (same || connection.gone) {
                // The instance has reconnected, or a new incarnation takes the place of one that is gone.
                connection.leaving = true;
            }
        }
    }

    pub(super) fn on_ready(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.ready = true;
        }
    }

    pub(super) fn on_bye(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.leaving = true;
        }
    }

    pub(super) fn on_credit(&mut self, conn: ConnId, credit: &Credit) {
        if credit.request.is_some() {
            return self.on_stream_credit(conn, credit);
        }
        let credit_max = self.limits.credit_max;
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.has_sent_credit = true;
            connection.credit = credit.credit.min(credit_max);
            connection.credit_high = connection.credit_high.max(connection.credit);
        }
    }

    pub(super) fn check_welcome(&mut self, conn: ConnId, welcome: &Welcome) -> Judged {
        must!(welcome.term == self.term, "terms", "{conn:?} was welcomed under {}", welcome.term);
        must!(
            welcome.position <= self.log.position(),
            "shown_is_durable",
            "{conn:?} was told {}, the log ends at {}",
            welcome.position,
            self.log.position()
        );
        let sessions = self.connections.values().filter_map(|connection| connection.session);
        let repeated = sessions.into_iter().any(|session| session == welcome.session);
        must!(!repeated, "one_owner_per_lane", "session {} was given twice", welcome.session);
        let Some(hello) = self.connections[&conn].hello.clone() else {
            return Err(Broken { rule: "answers", what: format!("{conn:?} said no hello and was welcomed") });
        };
        must!(self.connections[&conn].session.is_none(), "answers", "{conn:?} was welcomed twice");
        let Some(record) = self.log.services().get(&hello.service) else {
            return Err(Broken {
                rule: "shown_is_durable",
                what: format!("{conn:?} was welcomed; {} is not durable", hello.service),
            });
        };
        let declared = &hello.types;
        let same = declared.iter().all(|it| record.types.iter().any(|taken| taken.event_type == *it));
        let changed = self.changes_types(&hello.service);
        // A welcome that was right when it was decided may be outdated by the same commit. The bus then closes the connection.
        must!(same || changed, "types", "{conn:?} declared {declared:?}, the service takes {:?}", record.types);
        must!(
            welcome.credit <= hello.credit && welcome.credit <= self.limits.credit_max,
            "bounded",
            "{conn:?} was granted {}",
            welcome.credit
        );
        for (other, connection) in &mut self.connections {
            if *other != conn && connection.is_same_instance(&hello) && connection.session.is_some() {
                connection.superseded = true;
            }
        }
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.session = Some(welcome.session);
            // A credit that was sent after the hello takes precedence, even if it was sent before the welcome arrived.
            if !connection.has_sent_credit {
                connection.credit = welcome.credit;
            }
            connection.credit_high = connection.credit_high.max(welcome.credit);
        }
        Ok(())
    }

    pub(super) fn on_closed(&mut self, conn: ConnId) {
        let now = self.now;
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.closed = true;
            connection.ended.get_or_insert(now);
        }
    }

    /// Returns whether a service has instances, all of them could take deliveries, and no instance that has left may still
    /// return to lanes that wait for it.
    pub(super) fn can_take_deliveries(&self, service: &ServiceName) -> bool {
        let of_service = |connection: &&Connection| {
            connection.hello.as_ref().is_some_and(|hello| hello.service == *service) && !connection.refused
        };
        let (mut living, mut free) = (0, 0);
        for connection in self.connections.values().filter(of_service) {
            if connection.lives() {
                living += 1;
                free += usize::from(connection.session.is_some() && connection.ready && connection.credit > 0);
            } else if connection.ended.is_some_and(|ended| self.now <= ended + self.limits.grace) {
                return false;
            }
        }
        living > 0 && living == free
    }

    /// Checks an error frame. It responds to the request that it names, or else to the hello.
    pub(super) fn check_error(&mut self, conn: ConnId, error: &Error) -> Judged {
        must!(!error.message.is_empty() && !error.help.is_empty(), "errors say what to do", "{error:?}");
        match error.code {
            ErrorCode::TypesDiffer => {
                self.check_types_refusal(conn)?;
                self.marks.reach(Mark::TypesDiffer);
            }
            ErrorCode::InstanceAlive => self.marks.reach(Mark::InstanceAlive),
            ErrorCode::Superseded => self.marks.reach(Mark::Superseded),
            ErrorCode::Silent => self.marks.reach(Mark::Silent),
            _ => {}
        }
        if let Some(request) = error.request {
            return self.check_request_error(conn, request, error);
        }
        if error.code == ErrorCode::OutOfTurn && self.on_out_of_turn(conn) {
            return Ok(());
        }
        if let Some(connection) = self.connections.get_mut(&conn)
            && connection.is_joining()
        {
            connection.refused = true;
        }
        Ok(())
    }
}
