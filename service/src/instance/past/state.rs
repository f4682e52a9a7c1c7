//! What a key held at a moment.

use dacapo_core::{Event, Key, Position, ServiceName, Version, WallTime, moment::Moment, store::Reader, trace::How};
use serde::Serialize;

use super::{PastError, Show, replay::Replay};
use crate::{instance::erased::ErasedService, service::Service};

/// What a key held, where in the log, and by which code.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct StateAt<State> {
    /// The service.
    pub service: ServiceName,
    /// Its [`code`](Service::code): today's, not that of the moment.
    pub code: u32,
    /// The key.
    pub key: Key,
    /// The key's version at the moment.
    pub version: Version,
    /// The moment as a position.
    pub position: Position,
    /// The time of the event there; none before the first.
    pub time: Option<WallTime>,
    /// What it held.
    pub state: State,
}

/// Is told of an event that the service takes, and what the key held before and after it.
pub type EachStep<'a, State> = dyn FnMut(&Event, &State, &State) + 'a;

/// The state that a service folds from a key's events up to a moment.
pub fn state_at<S: Service>(
    service: S,
    log: &mut dyn Reader,
    key: &Key,
    moment: &Moment,
) -> Result<StateAt<S::State>, PastError> {
    let question = Question { key, moment, gathers: false };
    fold(service, |_, key, context| context.state(key).cloned(), log, question, None)
}

#[derive(Clone, Copy)]
pub(super) struct Question<'a> {
    pub(super) key: &'a Key,
    pub(super) moment: &'a Moment,
    /// Whether the view is made, too.
    pub(super) gathers: bool,
}

pub(super) fn fold<S: Service, T>(
    service: S,
    show: Show<S, T>,
    log: &mut dyn Reader,
    Question { key, moment, gathers }: Question<'_>,
    mut each: Option<&mut EachStep<'_, T>>,
) -> Result<StateAt<T>, PastError> {
    let position = moment.position(log, Some(key))?;
    let mut replay = Replay::new(Box::new(ErasedService(service)), log)?;
    replay.instance.states.ensure(key);
    let held = |replay: &Replay<'_>| {
        let (held, _) = replay.instance.run(|service, context| show(service.typed(), key, &mut context.typed()));
        held.map_err(|error| PastError::Stopped(error.to_string()))
    };
    let mut before = held(&replay)?;
    let mut step = |replay: &mut Replay<'_>, event: &Event| -> Result<(), PastError> {
        if event.key == *key && replay.takes(event) {
            replay.instance.apply(event, How::Rebuilt);
        }
        if let Some(each) = &mut each {
            let after = held(replay)?;
            each(event, &before, &after);
            before = after;
        }
        Ok(())
    };
    let version = replay.version_at(key, position)?;
    if gathers {
        while let Some(event) = replay.follow(position)? {
            step(&mut replay, &event)?;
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
    let time = if position == Position::ZERO { None } else { Some(replay.event(position)?.time) };
    let (service, code) = (replay.instance.name.clone(), replay.instance.service.code());
    Ok(StateAt { service, code, key: key.clone(), version, position, time, state: held(&replay)? })
}
