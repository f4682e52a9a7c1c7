//! Computes what a key held at some moment of a recorded log.

use std::hash::Hash;

use dacapo_core::{
    Event, Key, Position, ServiceName, Version, WallTime, digest::digest_of, moment::Moment, store::Reader, trace::How,
};
use serde::Serialize;

use super::{PastError, Show, own_times, replay::Replay};
use crate::{instance::erased::ErasedService, service::Service};

/// What a key held, where in the log, and by which code.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct StateAt<State> {
    /// The service.
    pub service: ServiceName,
    /// The service's current [`code`](Service::code), not the one that ran at the moment.
    pub code: u32,
    /// The key.
    pub key: Key,
    /// The key's version at the moment.
    pub version: Version,
    /// The moment as a position.
    pub position: Position,
    /// The time of the event at that position. `None` before the first event.
    pub time: Option<WallTime>,
    /// When that event [happened](Event::happened).
    pub happened: Option<WallTime>,
    /// What it held.
    pub state: State,
}

/// A callback that receives an event which the service consumes, and what the key held before and after it.
pub type EachStep<'a, State> = dyn FnMut(&Event, &State, &State) + 'a;

/// The state that a service folds from a key's events up to a moment.
pub fn state_at<S: Service>(
    service: S,
    log: &mut dyn Reader,
    key: &Key,
    moment: &Moment,
) -> Result<StateAt<S::State>, PastError> {
    let question = Question { key, moment, with_view: false };
    fold(service, |_, key, context| context.state(key).cloned(), log, question, None)
}

#[derive(Clone, Copy)]
pub(super) struct Question<'a> {
    pub(super) key: &'a Key,
    pub(super) moment: &'a Moment,
    /// Whether the view is built too, because events of other keys may change what the key holds.
    pub(super) with_view: bool,
}

/// Answers a question by folding the log. `show` reads the key's value, and `each` is told of every step towards it.
pub(super) fn fold<S: Service, T: Hash>(
    service: S,
    show: Show<S, T>,
    log: &mut dyn Reader,
    Question { key, moment, with_view }: Question<'_>,
    mut each: Option<&mut EachStep<'_, T>>,
) -> Result<StateAt<T>, PastError> {
    let (mut position, end) = (moment.position(log, Some(key))?, Moment::Now.position(log, None)?);
    let mut replay = Replay::new(Box::new(ErasedService(service)), log)?;
    let until = if let Moment::Time(time) = moment { Some(*time) } else { None };
    if let Some(time) = until {
        let types = if with_view { &replay.instance.view_types } else { &replay.instance.types };
        position = own_times::position_of(replay.log, time, position, key, types, with_view)?;
    }
    replay.instance.states.get_or_create(key);
    let read_value = |replay: &Replay<'_>| {
        let (value, _) = replay.instance.run_code(|service, context| show(service.typed(), key, &mut context.typed()));
        value.map_err(|error| PastError::Stopped(error.to_string()))
    };
    let mut before = read_value(&replay)?;
    let mut step = |replay: &mut Replay<'_>, event: &Event| -> Result<(), PastError> {
        if event.key == *key && replay.takes(event) {
            replay.instance.apply(event, How::Rebuilt);
        }
        if let Some(each) = &mut each {
            let after = read_value(replay)?;
            each(event, &before, &after);
            before = after;
        }
        Ok(())
    };
    let version = replay.version_at(key, position)?;
    if with_view {
        while let Some(event) = replay.next_for_view(position)? {
            // In an import that is ordered by key, later events of other keys come before this key's.
            if !until.is_some_and(|time| own_times::is_late(&event, time)) {
                replay.follow(&event);
                step(&mut replay, &event)?;
            }
        }
    } else {
        let mut after = Version::ZERO;
        while after < version {
            for event in replay.page(key, after, version)? {
                after = event.version;
                if replay.takes(&event) {
                    step(&mut replay, &event)?;
                }
            }
        }
    }
    let state = read_value(&replay)?;
    // Only folding shows whether the state depends on an event of another key that is in time, but beyond the position.
    if let Some(time) = until.filter(|_| with_view) {
        while let Some(event) = replay.next_for_view(end)? {
            if event.happened() <= time {
                replay.follow(&event);
                if digest_of(0, &read_value(&replay)?) != digest_of(0, &state) {
                    return Err(own_times::out_of_order(key, time, position, event.position));
                }
            }
        }
    }
    let last = if position == Position::ZERO { None } else { Some(replay.event(position)?) };
    let (time, happened) = last.map(|event| (event.time, event.happened())).unzip();
    let (service, code) = (replay.instance.name.clone(), replay.instance.service.code());
    Ok(StateAt { service, code, key: key.clone(), version, position, time, happened, state })
}
