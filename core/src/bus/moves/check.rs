//! The check before a move: each cause in the log must have led to as many events of the new type as of the old one.
//!
//! A missing version is not a mismatch while the service that emits it has yet to handle the cause. The old release keeps
//! working during the check. Events that are written after the check has begun are left to `matching`.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Refusal,
    causes::{Cause, CauseSearch, EVENTS_MAX},
};
use crate::{
    Event, EventType, Position, ServiceName, Source,
    bus::{Bus, ConnId, existing::Existing, reads::Purpose},
    store::{Found, Page, Read},
    streams::Instead,
    wire::{ErrorCode, Hello},
};

#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Check {
    moves: Vec<Instead>,
    waiting: BTreeMap<ConnId, Hello>,
    /// The sources of each of the types, as far as the log was read.
    emitters: BTreeMap<EventType, BTreeSet<Source>>,
    /// Types whose first event is still to be read, to learn its emitter. After that, the scan of the log begins.
    unseen: Vec<EventType>,
    scanned: Position,
    /// Where the log ended when the check began.
    end: Position,
    in_flight: Option<(u64, CauseSearch)>,
}

impl Check {
    pub(super) fn awaits(&self, look_up: u64) -> bool {
        self.in_flight.as_ref().is_some_and(|(id, _)| *id == look_up)
    }
}

impl Bus {
    /// One check of a service runs at a time. A `hello` that asks for other moves waits for it too.
    pub(super) fn check_move(&mut self, conn: ConnId, hello: Hello, moves: Vec<Instead>) {
        let name = hello.service.clone();
        if let Some(check) = self.moves.checks.get_mut(&name) {
            check.waiting.retain(|conn, _| self.conns.contains_key(conn));
            check.waiting.insert(conn, hello);
            return;
        }
        let unseen: Vec<EventType> = moves.iter().flat_map(|it| [it.old.clone(), it.new.clone()]).collect();
        let emitters = unseen.iter().map(|it| (it.clone(), BTreeSet::new())).collect();
        let (waiting, end) = ([(conn, hello)].into(), self.knowledge.durable);
        self.moves.checks.insert(name.clone(), Check { moves, waiting, emitters, unseen, end, ..Check::default() });
        self.continue_check(&name);
    }

    fn continue_check(&mut self, name: &ServiceName) {
        let Some(check) = self.moves.checks.existing(name) else { return };
        let read = match check.unseen.last() {
            Some(unseen) => Read::Log { after: Position::ZERO, types: vec![unseen.clone()], limit: 1 },
            None if check.scanned >= check.end => return self.finish_check(name, Ok(())),
            None => {
                Read::Log { after: check.scanned, types: check.emitters.keys().cloned().collect(), limit: EVENTS_MAX }
            }
        };
        self.begin_read(read, Purpose::MoveCheck(name.clone()));
    }

    pub(in crate::bus) fn on_check_read(&mut self, name: &ServiceName, page: Page) {
        let Page::Log { events, through, .. } = page else { panic!("a log read was answered with {page:?}") };
        let Some(check) = self.moves.checks.existing_mut(name) else { return };
        for event in &events {
            check.emitters.entry(event.event_type.clone()).or_default().insert(event.source.clone());
        }
        // The page was read only to learn the emitter of an unseen type.
        if check.unseen.pop().is_some() {
            return self.continue_check(name);
        }
        check.scanned = through;
        let (causes, look_up) = CauseSearch::begin(events);
        let id = self.look_up_causes(look_up);
        if let Some(check) = self.moves.checks.existing_mut(name) {
            check.in_flight = Some((id, causes));
        }
    }

    pub(super) fn on_check_found(&mut self, name: &ServiceName, found: &Found) {
        let Some((_, mut causes)) = self.moves.checks.existing_mut(name).and_then(|it| it.in_flight.take()) else {
            return;
        };
        if let Some(next) = causes.advance(found, self.services.keys(), name, Position(u64::MAX)) {
            let id = self.look_up_causes(next);
            if let Some(check) = self.moves.checks.existing_mut(name) {
                check.in_flight = Some((id, causes));
            }
            return;
        }
        let Some(check) = self.moves.checks.existing(name) else { return };
        // The first event of either type of a move that prevents it, with that move and the reason.
        let flaw = causes.events.iter().find_map(|event| {
            let mut moves = check.moves.iter().filter(|it| [&it.old, &it.new].contains(&&event.event_type));
            moves.find_map(|it| Some((it, self.find_flaw(check, it, event, causes.cause_of(event))?)))
        });
        let Some((Instead { new, old }, flaw)) = flaw else { return self.continue_check(name) };
        let help = format!(
            "nothing has changed; emit a version that has one event for each {old}, or take {new} as a further type and \
             then give {old} up"
        );
        self.finish_check(
            name,
            Err((ErrorCode::TypesDiffer, format!("{name} cannot move from {old} to {new}: {flaw}"), help)),
        );
    }

    /// Why this event prevents the move, if it does.
    fn find_flaw(
        &self,
        check: &Check,
        Instead { new, old }: &Instead,
        event: &Event,
        cause: Option<&Cause>,
    ) -> Option<String> {
        let Event { id, event_type, position, .. } = event;
        let Some(cause) = cause.filter(|cause| cause.effects_of(event_type).contains(position)) else {
            return Some(format!("{id} ({event_type} at {position}) was not emitted by the handler of a cause"));
        };
        let (olds, news) = (cause.effects_of(old).len(), cause.effects_of(new).len());
        // The emitters of the type that has fewer events. The missing ones may still come if one has yet to handle the cause.
        let emitters = check.emitters.existing(if olds < news { old } else { new })?;
        let will_handle = |source: &Source| {
            let service = self.services.get(source.as_str());
            service.is_some_and(|it| it.takes(&cause.event) && !cause.ended_by.contains(&it.name))
        };
        let may_come = emitters.is_empty() || emitters.iter().any(will_handle);
        (olds != news && !may_come).then(|| cause.describe_mismatch(old, new))
    }

    /// Ends the check, applies the moves if it has passed, and handles the waiting `hello` frames again.
    fn finish_check(&mut self, name: &ServiceName, verdict: Result<(), Refusal>) {
        let Some(Check { moves, waiting, .. }) = self.moves.checks.remove_existing(name) else { return };
        let refused =
            verdict.and_then(|()| self.apply_moves(name, &moves)).err().map(|why| (name.clone(), (moves, why)));
        for (conn, hello) in waiting {
            if self.conns.contains_key(&conn) {
                // A `hello` takes the refusal out of `refused` when it is handled, so it is put back for each one, and once more below.
                self.moves.refused.extend(refused.clone());
                self.handle_hello(conn, hello);
            }
        }
        self.moves.refused.extend(refused);
    }
}
