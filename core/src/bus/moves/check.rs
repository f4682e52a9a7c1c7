//! Before a move: each cause in the log must have led to as many events of the new type as of the old one.
//!
//! A version that is missing is no difference while the service that emits it has yet to handle the cause. The old
//! release works on during the check; what comes behind it is left to `matching`.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Refusal,
    causes::{Cause, Causes, EVENTS_MAX},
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
    /// Of each of the types, as far as they were read.
    emitters: BTreeMap<EventType, BTreeSet<Source>>,
    /// Types whose first event is still to be read, for its emitter. Then the walk begins.
    unseen: Vec<EventType>,
    walked: Position,
    /// Where the log ended when the check began.
    end: Position,
    under_way: Option<(u64, Causes)>,
}

impl Check {
    pub(super) fn awaits(&self, look_up: u64) -> bool {
        self.under_way.as_ref().is_some_and(|(id, _)| *id == look_up)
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
        self.check_on(&name);
    }

    fn check_on(&mut self, name: &ServiceName) {
        let Some(check) = self.moves.checks.existing(name) else { return };
        let read = match check.unseen.last() {
            Some(unseen) => Read::Log { after: Position::ZERO, types: vec![unseen.clone()], limit: 1 },
            None if check.walked >= check.end => return self.checked(name, Ok(())),
            None => {
                Read::Log { after: check.walked, types: check.emitters.keys().cloned().collect(), limit: EVENTS_MAX }
            }
        };
        self.begin_read(read, Purpose::MoveCheck(name.clone()));
    }

    pub(in crate::bus) fn check_read(&mut self, name: &ServiceName, page: Page) {
        let Page::Log { events, through, .. } = page else { panic!("a log read was answered with {page:?}") };
        let Some(check) = self.moves.checks.existing_mut(name) else { return };
        for event in &events {
            check.emitters.entry(event.event_type.clone()).or_default().insert(event.source.clone());
        }
        if check.unseen.pop().is_some() {
            return self.check_on(name);
        }
        check.walked = through;
        let (causes, look_up) = Causes::of(events);
        let id = self.look_up_causes(look_up);
        if let Some(check) = self.moves.checks.existing_mut(name) {
            check.under_way = Some((id, causes));
        }
    }

    pub(super) fn check_found(&mut self, name: &ServiceName, found: &Found) {
        let Some((_, mut causes)) = self.moves.checks.existing_mut(name).and_then(|it| it.under_way.take()) else {
            return;
        };
        if let Some(next) = causes.found(found, self.services.keys(), name, Position(u64::MAX)) {
            let id = self.look_up_causes(next);
            if let Some(check) = self.moves.checks.existing_mut(name) {
                check.under_way = Some((id, causes));
            }
            return;
        }
        let Some(check) = self.moves.checks.existing(name) else { return };
        let flaw = causes.events.iter().find_map(|event| {
            let mut moves = check.moves.iter().filter(|it| [&it.old, &it.new].contains(&&event.event_type));
            moves.find_map(|it| Some((it, self.flaw(check, it, event, causes.cause_of(event))?)))
        });
        let Some((Instead { new, old }, flaw)) = flaw else { return self.check_on(name) };
        let help = format!(
            "nothing has changed; emit a version that has one event for each {old}, or take {new} as a further type and \
             then give {old} up"
        );
        self.checked(
            name,
            Err((ErrorCode::TypesDiffer, format!("{name} cannot move from {old} to {new}: {flaw}"), help)),
        );
    }

    fn flaw(
        &self,
        check: &Check,
        Instead { new, old }: &Instead,
        event: &Event,
        cause: Option<&Cause>,
    ) -> Option<String> {
        let Event { id, event_type, position, .. } = event;
        let Some(cause) = cause.filter(|cause| cause.led_to(event_type).contains(position)) else {
            return Some(format!("{id} ({event_type} at {position}) was not emitted by the handler of a cause"));
        };
        let (olds, news) = (cause.led_to(old).len(), cause.led_to(new).len());
        let emitters = check.emitters.existing(if olds < news { old } else { new })?;
        let will_handle = |source: &Source| {
            let service = self.services.get(source.as_str());
            service.is_some_and(|it| it.takes(&cause.event) && !cause.ended_by.contains(&it.name))
        };
        let may_come = emitters.is_empty() || emitters.iter().any(will_handle);
        (olds != news && !may_come).then(|| cause.difference(old, new))
    }

    /// Ends the check, and answers those that have waited for it.
    fn checked(&mut self, name: &ServiceName, verdict: Result<(), Refusal>) {
        let Some(Check { moves, waiting, .. }) = self.moves.checks.remove_existing(name) else { return };
        let refused =
            verdict.and_then(|()| self.make_moves(name, &moves)).err().map(|why| (name.clone(), (moves, why)));
        for (conn, hello) in waiting {
            if self.conns.contains_key(&conn) {
                self.moves.refused.extend(refused.clone());
                self.hello(conn, hello);
            }
        }
        self.moves.refused.extend(refused);
    }
}
