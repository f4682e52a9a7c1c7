//! Connections and instances: hello, ready, heartbeats, disconnects.

use super::{
    Bus, ConnId, Output,
    deliver::WithdrawalReason,
    existing::Existing,
    line::Line,
    replays::Registration,
    service::{Instance, Service, sort_and_dedup},
    timers::Timer,
};
use crate::{
    folds::FoldRecord,
    limits::TYPES_PER_SERVICE_MAX,
    marks::bus as marks,
    names::{InstanceName, Key, Position, ServiceName},
    planted::Bug,
    store::{KeyHead, ServiceRecord, Taken},
    time::Timestamp,
    wire::{Capabilities, Closing, Credit, ErrorCode, Hello, Ping, Pong, Resume, Start, Welcome},
};

/// A connection as the bus holds it.
#[derive(Debug, Clone, Default)]
pub(super) struct Conn {
    /// The instance on this connection, once it has sent `hello`.
    pub(super) instance: Option<(ServiceName, InstanceName)>,
    /// When something was last received on it.
    pub(super) last_seen: Timestamp,
    pub(super) open_reads: usize,
    /// What its instance has asked for.
    pub(super) capabilities: Capabilities,
    /// The commit behind which a frame is held that no delivery may overtake.
    pub(super) barrier: Option<u64>,
}

impl Bus {
    pub(super) fn on_connected(&mut self, conn: ConnId) {
        if self.conns.len() >= self.config.limits.connections_max {
            self.send_error(
                conn,
                ErrorCode::LimitReached,
                "the bus has reached its limit of connections",
                "try again later",
                None,
            );
            self.outbox.push_now(Output::Close { conn });
            return;
        }
        let last_seen = self.now.monotonic;
        let previous = self.conns.insert(conn, Conn { last_seen, ..Conn::default() });
        debug_assert!(previous.is_none(), "a connection's number is used once");
        self.timers.arm(last_seen + self.config.limits.heartbeat_deadline, Timer::Heartbeat(conn));
    }

    /// The connection ended; its instance may come back within its grace.
    pub(super) fn on_disconnected(&mut self, conn: ConnId) {
        let Some(closed) = self.conns.remove(&conn) else { return }; // The bus has closed it itself.
        self.throttled.remove(&conn);
        for request in self.streams_of(conn) {
            self.streams.remove(&(conn, request));
        }
        let Some((service, name)) = closed.instance else { return };
        let until = self.now.monotonic + self.config.limits.grace;
        let durable = self.knowledge.durable_sequence;
        let Some(instance) =
            self.services.existing_mut(&service).and_then(|service| service.instances.existing_mut(&name))
        else {
            return;
        };
        if instance.conn != Some(conn) {
            return; // A newer connection of the same incarnation has taken over.
        }
        instance.conn = None;
        instance.ready = false;
        instance.grace = Some(until);
        self.timers.arm(until, Timer::Grace(service.clone(), name.clone()));
        self.mark(marks::INSTANCE_AWAY);
        // Deliveries that were held behind a commit will never reach the instance, and are withdrawn without blame.
        for key in self.lanes_of(&service, &name) {
            let first = self.lane_mut(&service, &key).and_then(|lane| lane.open.front());
            let is_held = first.and_then(|first| first.held_by).is_some_and(|sequence| sequence > durable);
            if is_held {
                self.withdraw(&service, &key, WithdrawalReason::Disconnected);
                self.enqueue(&service, &key);
            }
        }
    }

    pub(super) fn close(&mut self, conn: ConnId, reason: &str) {
        self.send(conn, Closing { reason: reason.to_owned() });
        self.outbox.push(self.group_commit.barrier(), Output::Close { conn });
        self.on_disconnected(conn);
    }

    pub(super) fn check_heartbeat(&mut self, conn: ConnId) {
        let Some(state) = self.conns.get(&conn) else { return }; // It was closed.
        let deadline = state.last_seen + self.config.limits.heartbeat_deadline;
        if deadline > self.now.monotonic {
            self.timers.arm(deadline, Timer::Heartbeat(conn));
            return;
        }
        self.mark(marks::SILENT_CONNECTION_CLOSED);
        let help = "send any frame, such as ping, at least every third of the heartbeat deadline";
        self.send_error(conn, ErrorCode::Silent, "no frame arrived within the heartbeat deadline", help, None);
        self.close(conn, "silent");
    }

    pub(super) fn handle_hello(&mut self, conn: ConnId, hello: Hello) {
        let Some(state) = self.conns.existing_mut(&conn) else { return };
        if state.instance.is_some() {
            let help = "open a connection for each instance";
            self.send_error(conn, ErrorCode::OutOfTurn, "this connection has already sent `hello`", help, None);
            return;
        }
        let capabilities = hello.capabilities;
        state.capabilities = capabilities;
        match self.apply_types(conn, &hello) {
            Ok(true) => {}
            Ok(false) => return, // The `hello` waits for a read or a move.
            Err((code, message, help)) => {
                self.send_error(conn, code, &message, &help, None);
                return self.close(conn, "the hello was refused");
            }
        }
        let asks_for_old_calls = hello.is_start_stated && hello.start == Start::Beginning;
        let joined_at = if self.config.is_simulated() { Position::ZERO } else { self.knowledge.position };
        let Hello { service: name, instance: instance_name, incarnation, credit, types, folds, .. } = hello;
        let credit = credit.min(self.config.limits.credit_max);
        self.last_session += 1;
        let session = self.last_session;
        let folded = self.services.existing(&name).and_then(|service| service.folded_beyond(&folds));
        self.attach_instance(&name, &instance_name, incarnation, conn, session, credit);
        if let Some(instance) =
            self.services.existing_mut(&name).and_then(|service| service.instances.existing_mut(&instance_name))
        {
            instance.types = sort_and_dedup(types);
            instance.pauses = capabilities.pauses;
            instance.is_courier = capabilities.courier;
            instance.retries_parked = capabilities.retry_parked;
            instance.notes_attempts = capabilities.notes_attempts;
            instance.has_states = !folds.is_empty();
            instance.lacks_folds = folded.as_ref().is_some_and(|record| record.folds != folds);
            instance.asks_for_old_calls = asks_for_old_calls;
            instance.joined_at = joined_at;
        }
        if !asks_for_old_calls {
            self.read_registration(&name);
        }
        if capabilities.retry_parked {
            self.exempt_earlier_parkings(&name);
        }
        self.update_notes_record(&name);
        if let Some(state) = self.conns.existing_mut(&conn) {
            state.instance = Some((name, instance_name));
        }
        let limits = &self.config.limits;
        let welcome = Welcome {
            term: self.term,
            session,
            position: self.knowledge.position,
            heartbeat_deadline_ms: limits.heartbeat_deadline.as_millis() as u64,
            delivery_deadline_ms: limits.delivery_deadline.as_millis() as u64,
            credit,
            folded,
            annexes: true,
            annex_version: Some(crate::personal::annex::VERSION),
        };
        self.send(conn, welcome);
        if capabilities.pauses {
            self.grant_pauses(conn);
        }
        self.send_book_notice(conn);
    }

    /// Makes the service take the types of a `hello`. Returns false while the `hello` waits for a read or a move.
    fn apply_types(&mut self, conn: ConnId, hello: &Hello) -> Result<bool, (ErrorCode, String, String)> {
        let moves = super::moves::requested(hello)?;
        if self.awaits_fold_record(conn, hello) {
            return Ok(false);
        }
        let extended = self.extended_fold_record(hello)?;
        self.admit_instance(hello).map_err(|(code, message, help)| (code, message, help.to_owned()))?;
        if self.awaits_move(conn, hello, &moves)? {
            return Ok(false);
        }
        self.add_new_types(hello)?;
        if let Some(record) = extended {
            self.write_fold_record(&hello.service, record);
        }
        Ok(true)
    }

    /// Puts an instance on its connection, in place of any that had its name.
    fn attach_instance(
        &mut self,
        name: &ServiceName,
        instance_name: &InstanceName,
        incarnation: u64,
        conn: ConnId,
        session: u64,
        credit: u32,
    ) {
        let Some(service) = self.services.existing_mut(name) else { return };
        let known = service.instances.get(instance_name).map(|known| (known.incarnation, known.conn, known.grace));
        match known {
            // The same process has reconnected: within its grace, or while its old connection still seems open.
            Some((old, old_conn, grace)) if old == incarnation => {
                if let Some(instance) = service.instances.existing_mut(instance_name) {
                    instance.conn = Some(conn);
                    instance.session = session;
                    instance.ready = false;
                    instance.credit = credit;
                    instance.grace = None;
                }
                if let Some(until) = grace {
                    self.timers.cancel(until, &Timer::Grace(name.clone(), instance_name.clone()));
                    self.mark(marks::RECONNECTED_WITHIN_GRACE);
                }
                if let Some(old_conn) = old_conn {
                    self.mark(marks::SESSION_SUPERSEDED);
                    let help = "if this was not a reconnect, give each instance a name of its own";
                    let message = "a newer connection of the same incarnation has replaced this one";
                    self.send_error(old_conn, ErrorCode::Superseded, message, help, None);
                    self.close(old_conn, "superseded");
                    let data = serde_json::json!({ "instance": instance_name, "incarnation": incarnation, "session": session });
                    self.append_system_event(name, "$Fenced", None, &data);
                }
                // The old session's tokens are void, so its open deliveries are repeated under the new one.
                for key in self.lanes_of(name, instance_name) {
                    self.withdraw(name, &key, WithdrawalReason::Disconnected);
                    self.enqueue(name, &key);
                }
            }
            Some(_) => {
                // The old incarnation is disconnected, or this `hello` would have been refused. So it has ended.
                self.remove_instance(name, instance_name, "another incarnation has replaced it");
                self.add_instance(name, instance_name, incarnation, conn, session, credit);
            }
            None => self.add_instance(name, instance_name, incarnation, conn, session, credit),
        }
    }

    fn add_instance(
        &mut self,
        service: &ServiceName,
        name: &InstanceName,
        incarnation: u64,
        conn: ConnId,
        session: u64,
        credit: u32,
    ) {
        let instance = Instance {
            incarnation,
            types: Vec::new(),
            conn: Some(conn),
            session,
            ready: false,
            credit,
            open: 0,
            queue: Line::default(),
            pauses: false,
            is_courier: false,
            retries_parked: false,
            notes_attempts: false,
            has_states: false,
            lacks_folds: false,
            asks_for_old_calls: false,
            joined_at: Position::ZERO,
            grace: None,
            ready_since: Timestamp::ZERO,
            suspect: None,
        };
        if let Some(service) = self.services.existing_mut(service) {
            service.instances.insert(name.clone(), instance);
            // If the new instance does not take an awaited type either, that is reported again.
            service.awaiting_type.values_mut().for_each(|wanted| wanted.is_reported = false);
        }
        self.dirty_services.insert(service.clone()); // Its window may have widened.
    }

    /// Checks whether this instance may join. Registers its service if that is new.
    fn admit_instance(&mut self, hello: &Hello) -> Result<(), (ErrorCode, String, &'static str)> {
        let limits = &self.config.limits;
        let name = &hello.service;
        if name.is_reserved() || hello.instance.is_reserved() {
            let message = format!("{name} or {} begins with `$`, which is reserved for the bus", hello.instance);
            return Err((ErrorCode::Reserved, message, "choose another name"));
        }
        let types = sort_and_dedup(hello.types.clone());
        if types.len() > TYPES_PER_SERVICE_MAX {
            let message = format!("{name} takes {} types, the limit is {TYPES_PER_SERVICE_MAX}", types.len());
            return Err((ErrorCode::LimitReached, message, "split the service"));
        }
        let Some(service) = self.services.get(name) else {
            if self.services.len() >= limits.services_max {
                let message =
                    format!("there are {} services, the limit is {}", self.services.len(), limits.services_max);
                return Err((ErrorCode::LimitReached, message, "raise services_max"));
            }
            self.register_service(hello, types);
            return Ok(());
        };
        if let Some(previous) = service.instances.get(&hello.instance) {
            if previous.incarnation != hello.incarnation && previous.conn.is_some() {
                let message = format!("{} of {name} is already connected, as another incarnation", hello.instance);
                return Err((
                    ErrorCode::InstanceAlive,
                    message,
                    "wait until its heartbeat deadline has passed, or use another instance name",
                ));
            }
        } else if service.instances.len() >= limits.instances_per_service_max {
            let message = format!("{name} has {} instances, which is the limit", service.instances.len());
            return Err((ErrorCode::LimitReached, message, "raise instances_per_service_max"));
        }
        Ok(())
    }

    fn register_service(&mut self, hello: &Hello, types: Vec<crate::names::EventType>) {
        let Hello { service: name, start, folds, .. } = hello;
        let since = match start {
            Start::Beginning => Position::ZERO,
            Start::Now => self.knowledge.position,
        };
        let types: Vec<Taken> = types.into_iter().map(|event_type| Taken { event_type, since }).collect();
        let record = ServiceRecord { name: name.clone(), types, frontier: since.min(self.knowledge.durable) };
        let mut service = Service::new(record.clone(), KeyHead::default());
        service.folded = Some(FoldRecord { folds: folds.clone(), ..FoldRecord::default() });
        let mut data = serde_json::json!({ "service": name, "start": start });
        if !folds.is_empty() {
            data["folds"] = serde_json::json!(folds);
        }
        service.registration = Registration::HoldsNothing;
        if !hello.is_start_stated && !self.config.is_simulated() {
            service.registration =
                Registration::Holds { position: self.knowledge.position.next(), time: self.now.wall };
            data["holds_old_calls"] = true.into();
        }
        self.services.insert(name.clone(), service);
        self.group_commit.commit.services.push(record);
        self.mark(marks::SERVICE_REGISTERED);
        self.append_system_event(name, "$ServiceRegistered", None, &data);
        self.pause_if_restore_suspected(name);
        self.schedule_untried_record(name);
        self.dirty_services.insert(name.clone());
    }

    pub(super) fn handle_ready(&mut self, conn: ConnId) {
        let Some((name, instance_name)) = self.instance_on(conn) else {
            self.send_error(conn, ErrorCode::OutOfTurn, "`ready` was sent before `hello`", "send `hello` first", None);
            return;
        };
        let moved_max = self.config.limits.idle_lanes_moved_max;
        let now = self.now.monotonic;
        let Some(service) = self.services.existing_mut(&name) else { return };
        let Some(instance) = service.instances.existing_mut(&instance_name) else { return };
        if !instance.ready {
            instance.ready = true;
            instance.ready_since = now;
            let ready = service.instances.values().filter(|instance| instance.is_available()).count();
            let epoch = &mut service.epoch;
            let next_epoch = || {
                *epoch += 1;
                *epoch
            };
            if service.idle.share_with(&instance_name, ready, moved_max, next_epoch) > 0 {
                self.mark(marks::IDLE_LANES_MOVED);
            }
            self.probe_soon(&name);
            self.offer_returned_lanes(&name);
        }
        self.dirty_services.insert(name);
    }

    /// The service and instance on a connection.
    pub(super) fn instance_on(&self, conn: ConnId) -> Option<(ServiceName, InstanceName)> {
        self.conns.get(&conn)?.instance.clone()
    }

    /// The lanes with work that an instance owns.
    pub(super) fn lanes_of(&self, service: &ServiceName, instance: &InstanceName) -> Vec<Key> {
        let Some(service) = self.services.existing(service) else { return Vec::new() };
        let owned = service.lanes.sorted_where(|_, lane| lane.owner.as_ref() == Some(instance));
        owned.into_iter().map(|(key, _)| key.clone()).collect()
    }

    /// Removes an instance for good. Its lanes continue with other instances, in order, under a higher epoch.
    pub(super) fn remove_instance(&mut self, name: &ServiceName, instance_name: &InstanceName, reason: &str) {
        let lanes = self.lanes_of(name, instance_name);
        for key in &lanes {
            if self.config.planted.is(Bug::StickyLost) {
                break;
            }
            self.withdraw(name, key, WithdrawalReason::Disconnected);
        }
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(removed) = service.instances.remove_existing(instance_name) else { return };
        service.idle.forget_owner(instance_name);
        for key in removed.queue.keys() {
            if let Some(lane) = service.lanes.get_mut(key) {
                lane.queued = false;
            }
        }
        for key in &lanes {
            // It is gone if its last event was just skipped.
            if let Some(lane) = service.lanes.get_mut(key) {
                lane.owner = None;
            }
        }
        // Lanes that were still in its queue, although it had lost them, are queued again as well.
        for key in lanes.iter().chain(removed.queue.keys()) {
            self.enqueue(name, key);
        }
        if let Some(service) = self.services.existing_mut(name).filter(|service| service.instances.is_empty()) {
            service.fall_behind(&self.config.limits);
        }
        if let Some(until) = removed.grace {
            self.timers.cancel(until, &Timer::Grace(name.clone(), instance_name.clone()));
        }
        self.mark(marks::OWNER_LEFT);
        let data = serde_json::json!({
            "instance": instance_name, "incarnation": removed.incarnation, "lanes": lanes.len(), "reason": reason,
        });
        self.append_system_event(name, "$OwnerLeft", None, &data);
        self.offer_returned_lanes(name);
        self.dirty_services.insert(name.clone());
    }

    pub(super) fn handle_bye(&mut self, conn: ConnId) {
        if let Some((service, instance)) = self.instance_on(conn) {
            self.return_calls(&service, &instance);
            self.remove_instance(&service, &instance, "it sent `bye`");
            self.update_notes_record(&service);
            if let Some(state) = self.conns.existing_mut(&conn) {
                state.instance = None;
            }
        }
        self.close(conn, "bye");
    }

    pub(super) fn handle_credit(&mut self, conn: ConnId, credit: &Credit) {
        let credit_max = self.config.limits.credit_max;
        if let Some(request) = credit.request {
            self.add_stream_credit(conn, request, credit.credit);
            return;
        }
        let Some((name, instance)) = self.instance_on(conn) else {
            self.send_error(
                conn,
                ErrorCode::OutOfTurn,
                "`credit` for deliveries was sent before `hello`",
                "send `hello` first",
                None,
            );
            return;
        };
        if let Some(instance) =
            self.services.existing_mut(&name).and_then(|service| service.instances.existing_mut(&instance))
        {
            instance.credit = credit.credit.min(credit_max);
        }
        if credit.credit == 0 {
            self.ask_to_give_back(conn);
        }
        self.dirty_services.insert(name);
    }

    pub(super) fn handle_ping(&mut self, conn: ConnId, ping: &Ping) {
        let frame = Pong { nonce: ping.nonce }.into();
        self.outbox.push_now(Output::Send { conn, frame });
    }

    pub(super) fn resume_throttled(&mut self) {
        for conn in std::mem::take(&mut self.throttled) {
            self.mark(marks::RESUMED);
            self.send(conn, Resume {});
        }
    }
}
