//! A *move*: a service switches from one event type to another, and neither loses nor repeats any work.
//!
//! A `hello` requests it, and waits while `check` compares the two types in the log. The move itself is one commit: the
//! old type is given up, which fences its open deliveries, and the new one is taken from the beginning. From then on no event
//! of the old type can be *ended* (completed or skipped). So `matching` can decide for each event of the new type, however
//! late it comes, whether its old-type version was ended. Both find the versions of an event through `causes`.

mod causes;
mod check;
mod matching;

use std::{collections::BTreeMap, sync::Arc};

use self::{check::Check, matching::Matching};
use super::{AdminAnswer, Bus, ConnId, Output, existing::Existing, reads::Purpose, service::Service, types::TRY_AGAIN};
use crate::{
    EventType, ServiceName, TokenName, Version,
    limits::TYPES_PER_SERVICE_MAX,
    store::{Found, LookUp, Page, Read, service_key},
    streams::{Instead, MOVED, MOVED_BY, Move, Moved},
    wire::{ErrorCode, Hello, RECOVERING, Start},
};

pub(super) use matching::{MoveVerdict, UNMATCHED};

/// Look-ups for moves are numbered from here, apart from those for messages.
pub(super) const LOOK_UPS_FROM: u64 = 1 << 52;

/// Code, message and help.
type Refusal = (ErrorCode, String, String);

#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Moves {
    /// The matching state of each service that has moved.
    matching: BTreeMap<ServiceName, Matching>,
    checks: BTreeMap<ServiceName, Check>,
    /// The last refused move, kept for one more `hello`, since an instance may stop waiting before a check ends.
    refused: BTreeMap<ServiceName, (Vec<Instead>, Refusal)>,
    look_up_count: u64,
}

impl Bus {
    /// Asks the store for the moves of each service that has moved.
    pub(super) fn read_moves(&mut self) {
        let last_move = |service: &Service| {
            let (_, version) = service.head.by_type.iter().find(|(it, _)| it.as_str() == MOVED)?;
            Some((service.name.clone(), Version(version.0 - 1)))
        };
        for (name, after) in self.services.values().filter_map(last_move).collect::<Vec<_>>() {
            self.moves.matching.insert(name.clone(), Matching::of(None));
            let read = Read::Key { key: service_key(&name), after, types: Vec::new(), limit: 1 };
            self.begin_read(read, Purpose::Moves(name));
        }
    }

    pub(super) fn on_moves_read(&mut self, name: &ServiceName, page: Page) {
        let Page::Key { events, .. } = page else { panic!("a key read was answered with {page:?}") };
        let Some(Ok(Moved { moves, .. })) = events.first().map(|event| event.data.to()) else {
            return self.stop(&format!("the last {MOVED} of {name} cannot be read, so its work could be repeated"));
        };
        if let Some(matching) = self.moves.matching.existing_mut(name) {
            matching.moves = Some(moves);
        }
    }

    /// Whether a `hello` has to wait for a move. If so, it is handled again once the move's check has ended.
    pub(super) fn awaits_move(&mut self, conn: ConnId, hello: &Hello, requested: &[Instead]) -> Result<bool, Refusal> {
        let to_do = self.pending_moves(hello, requested)?;
        if to_do.is_empty() {
            return Ok(false);
        }
        if let Some((_, refusal)) = self.moves.refused.remove(&hello.service).filter(|(refused, _)| *refused == to_do) {
            return Err(refusal);
        }
        self.check_move(conn, hello.clone(), to_do);
        Ok(true)
    }

    /// Those of the requested moves that the service has yet to make.
    fn pending_moves(&self, hello: &Hello, asked: &[Instead]) -> Result<Vec<Instead>, Refusal> {
        let name = &hello.service;
        let Some(service) = self.services.existing(name).filter(|_| !asked.is_empty()) else { return Ok(Vec::new()) };
        // Either is `None` while it is still read from the store. A service that has never moved has no `Matching`.
        let made = self.moves.matching.get(name).map_or(Some(&[][..]), |matching| matching.moves.as_deref());
        let (Some(made), Some(last)) = (made, &service.last_change) else {
            return Err((ErrorCode::Unavailable, RECOVERING.to_owned(), TRY_AGAIN.to_owned()));
        };
        // A `hello` with a type that was given up is refused later. Its move must not end the release that works.
        if hello.types.iter().any(|it| last.given_up.contains(it)) {
            return Ok(Vec::new());
        }
        let takes = |event_type: &EventType| service.type_names().contains(&event_type);
        let is_made = |it: &Instead| made.iter().any(|made| made.new == it.new && made.old == it.old);
        let to_do: Vec<Instead> = asked.iter().filter(|it| takes(&it.old) && !is_made(it)).cloned().collect();
        // A move from a type that was given up is harmless only if its new type is taken already, or comes by another move.
        let is_reached = |new: &EventType| takes(new) || to_do.iter().any(|it| it.new == *new);
        if let Some(Instead { new, old }) =
            asked.iter().find(|it| last.given_up.contains(&it.old) && !is_reached(&it.new))
        {
            let message = format!("{name} cannot move from {old} to {new}: it has given {old} up");
            return Err((
                ErrorCode::TypesDiffer,
                message,
                "move from a type that it takes, or declare no move".to_owned(),
            ));
        }
        Ok(to_do)
    }

    /// Makes moves that have passed their check.
    fn apply_moves(&mut self, name: &ServiceName, to_do: &[Instead]) -> Result<(), Refusal> {
        let Some(service) = self.services.existing(name) else { return Ok(()) };
        let earlier = self.moves.matching.get(name).and_then(|it| it.moves.clone()).unwrap_or_default();
        let is_left = |event_type: &EventType| to_do.iter().any(|it| it.old == *event_type);
        let mut moves: Vec<Move> = earlier.iter().filter(|it| !is_left(&it.new)).cloned().collect();
        for Instead { new, old } in to_do {
            // An administrator has given the old type up during the check. The `hello` is then handled afresh.
            let Some(since) = service.since(old) else { return Ok(()) };
            // Earlier moves into the old type carry over, since it may still lack events whose earlier version was ended.
            moves.extend(earlier.iter().filter(|it| it.new == *old).map(|it| Move { new: new.clone(), ..it.clone() }));
            moves.push(Move { new: new.clone(), old: old.clone(), since, until: self.knowledge.position });
        }
        if moves.len() > TYPES_PER_SERVICE_MAX {
            let message = format!("{name} would have {} moves, the limit is {TYPES_PER_SERVICE_MAX}", moves.len());
            return Err((ErrorCode::TypesDiffer, message, "split the service".to_owned()));
        }
        let added: Vec<EventType> = to_do.iter().map(|it| it.new.clone()).collect();
        let types = service.type_names().into_iter().filter(|it| !is_left(it)).chain(&added).cloned().collect();
        if let AdminAnswer::Error(error) =
            self.set_types(name, types, &added, Start::Beginning, Some(&TokenName::of(MOVED_BY)))
        {
            return Err((error.code, error.message, error.help));
        }
        self.append_system_event(name, MOVED, None, &serde_json::json!({ "service": name, "moves": moves }));
        self.moves.matching.insert(name.clone(), Matching::of(Some(moves)));
        Ok(())
    }

    fn look_up_causes(&mut self, look_up: LookUp) -> u64 {
        self.moves.look_up_count += 1;
        let id = LOOK_UPS_FROM + self.moves.look_up_count;
        self.outbox.push_now(Output::LookUp { id, look_up: Arc::new(look_up) });
        id
    }

    /// Passes a look-up's result to the check or matching that awaits it. There is none if the service has moved again.
    pub(super) fn on_causes_found(&mut self, id: u64, found: &Found) {
        if let Some((name, _)) = self.moves.checks.iter().find(|(_, check)| check.awaits(id)) {
            self.on_check_found(&name.clone(), found);
        } else if let Some((name, _)) = self.moves.matching.iter().find(|(_, matching)| matching.awaits(id)) {
            self.on_matching_found(&name.clone(), found);
        }
    }
}

/// Checks the moves of a `hello`, and returns them sorted and without repeats.
pub(super) fn requested(hello: &Hello) -> Result<Vec<Instead>, Refusal> {
    let mut asked = hello.moves.clone();
    asked.sort();
    asked.dedup();
    if asked.len() > TYPES_PER_SERVICE_MAX {
        let message = format!("{} moves are more than {TYPES_PER_SERVICE_MAX}", asked.len());
        return Err((ErrorCode::Malformed, message, "leave out those that were made".to_owned()));
    }
    let is_wrong = |Instead { new, old }: &&Instead| {
        !hello.types.contains(new) || hello.types.contains(old) || new.is_reserved() || old.is_reserved()
    };
    if let Some(Instead { new, old }) = asked.iter().find(is_wrong) {
        let message = format!("the types of {} do not fit its move from {old} to {new}", hello.service);
        return Err((ErrorCode::Malformed, message, format!("take {new}, and do not take {old}")));
    }
    Ok(asked)
}
