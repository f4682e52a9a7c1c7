//! Makes a step wait until a read model holds everything that was in the log when the step's request or event arrived.
//!
//! So callers read their own writes at any instance, without passing a position. One query for the end of the log serves
//! all waiters.

use std::any::{Any, TypeId, type_name};

use dacapo_core::{
    Position, Version,
    store::service_key,
    wire::{Read, ReadWhat},
};

use crate::{
    instance::{AnyInstance, Context, Purpose, Waiter, context::HandlerRun},
    read_model::Storage,
    service::Interrupt,
};

/// A read after this version returns no events, only the position at which the log ends.
const BEYOND_THE_HEAD: Version = Version(1 << 52);

impl<State: Default> Context<'_, State> {
    /// Queries the [read model](crate::read_model) in the storage `T`, once that has all that the log had when the request or
    /// event came. While the read model fails, a request gets 503, and a handler waits. It is not guarded.
    pub fn read_model<T: Storage, R>(&mut self, query: impl FnOnce(&T) -> R) -> Result<R, Interrupt> {
        let all = &self.read_models.all;
        let Some(index) = all.iter().position(|follower| follower.model.storage == TypeId::of::<T>()) else {
            return Err(Interrupt::Failed(format!("the service has no read model in {}; add one", type_name::<T>())));
        };
        if all[index].attempt.current_at >= Some(self.step.arrival.input)
            && let Some(storage) = all[index].storage().as_deref()
        {
            return Ok(query((storage as &dyn Any).downcast_ref().expect("it was found by its type")));
        }
        self.ran.stale_read_model = Some(index);
        Err(Interrupt::Behind)
    }
}

impl AnyInstance {
    /// Whether a run is discarded because a read model was not current. Its waiter is then woken later, or refused.
    pub(in crate::instance) fn waits_for_read_model(&mut self, waiter: Waiter, ran: &HandlerRun) -> bool {
        let Some(index) = ran.stale_read_model else { return false };
        let follower = &self.read_models.all[index];
        if let Waiter::Request(id) = waiter
            && let Some(problem) = follower.lasting_problem()
        {
            self.respond_error(id, 503, &format!("{problem}; repeat the request later"));
        } else if self.connection.is_up() {
            let is_asked = self.questions.purposes().any(|purpose| matches!(purpose, Purpose::EndOfLog(_)));
            if follower.attempt.goal.is_none() && !is_asked {
                let request = self.questions.ask(Purpose::EndOfLog(self.input), self.now.monotonic);
                let what = ReadWhat::Key { key: service_key(&self.name), after: BEYOND_THE_HEAD, types: Vec::new() };
                self.send(Read { request, what });
            }
            self.read_models.waiters.insert(waiter);
        }
        true
    }

    /// Gives a goal to each read model that has none. `asked_at` is the number of the input at which the bus was asked.
    pub(in crate::instance) fn on_end_of_log(&mut self, asked_at: u64, end: Position) {
        for follower in &mut self.read_models.all {
            follower.attempt.goal.get_or_insert((end, asked_at));
        }
        for waiter in self.read_models.waiters.clone() {
            if let Waiter::Request(id) = waiter {
                // A request that had arrived by then, and demands a later position, has that from another log.
                self.refuse_position(id, end, asked_at + 1);
            }
        }
        self.wake_queries();
    }

    /// Wakes all waiters if a read model has reached its goal. Those that arrived later then ask for a new goal.
    pub(super) fn wake_queries(&mut self) {
        for follower in &mut self.read_models.all {
            let attempt = &mut follower.attempt;
            if let Some((_, asked_at)) = attempt.goal.take_if(|(end, _)| *end <= attempt.position) {
                attempt.current_at = Some(asked_at);
                self.runnable.extend(std::mem::take(&mut self.read_models.waiters));
            }
        }
    }
}
