//! Async handlers, which survive crashes because they are replayed.
//!
//! No future is stored. When a handler awaits a call, a record of what it has seen so far goes with the call, and comes back
//! in the answer event. The handler then runs from its beginning, gets the recorded results, and continues after the call.

use std::{
    cell::Cell,
    future::pending,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{self, Poll, Wake, Waker},
};

use dacapo_core::{Data, Event, EventType, Key};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Call, Outcome};
use crate::{
    schedule::Due,
    service::{Context, Interrupt},
};

/// How often a handler may yield and wake itself.
const POLLS_MAX: usize = 10_000;

/// What a handler has seen: the event that started it, and the result of each of its steps.
#[derive(Debug, Serialize, Deserialize)]
struct Past {
    event: Event,
    steps: Vec<Step>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Step {
    /// A description of the step, such as `reads KEY`. A replay must produce the same text.
    did: String,
    got: Data,
}

/// What an async handler may do; see [`Context::flow`].
#[derive(Debug)]
pub struct Flow<'f, 'a, State> {
    context: &'f mut Context<'a, State>,
    answers: EventType,
    past: Past,
    /// How many of the steps in `past` this run has replayed or recorded.
    next_step: usize,
    /// Set when the handler has asked for a new call. This run must then stay pending at that call.
    is_calling: &'f Cell<bool>,
}

impl<State: Clone + Default + Serialize + DeserializeOwned> Context<'_, State> {
    /// Runs an async handler. Call this for the event that starts the handler, and for events of the type `answers`, which resume
    /// it. What the handler does between two calls is one decision, so it survives crashes and moves between instances.
    ///
    /// It may await [`Flow::call`], and futures that are ready. If it waits for anything else, such as a socket or a
    /// sleep, it fails with a sentence that says so.
    ///
    /// ```
    /// use dacapo_service::{outside::{Call, Effect}, prelude::*};
    ///
    /// // For `Ordered` and `CheckoutAnswered`.
    /// fn handle(event: &Event, context: &mut Context<'_, ()>) -> Result<(), Interrupt> {
    ///     context.flow(event, EventType::of("CheckoutAnswered"), async |ordered, flow| {
    ///         let outcome = flow.call(Call::post("payments", "/charges").json(&ordered.data)).await?;
    ///         // Done only means a 2xx, which some providers also give for a declined card.
    ///         let charge: serde_json::Value = outcome.json().unwrap_or_default();
    ///         match outcome.effect() {
    ///             Effect::Done if charge["status"] == "succeeded" => {
    ///                 flow.emit(EventType::of("Paid"), ordered.key.clone(), &());
    ///                 flow.call(Call::post("mail", "/receipts").json(&ordered.data)).await?;
    ///             }
    ///             Effect::Refused => flow.emit(EventType::of("Declined"), ordered.key.clone(), &()),
    ///             _ => flow.emit(EventType::of("PaymentInDoubt"), ordered.key.clone(), &()),
    ///         }
    ///         Ok(())
    ///     })
    /// }
    /// ```
    pub fn flow(
        &mut self,
        event: &Event,
        answers: EventType,
        handler: impl AsyncFnOnce(&Event, &mut Flow<'_, '_, State>) -> Result<(), Interrupt>,
    ) -> Result<(), Interrupt> {
        if !self.takes(&answers) {
            return Err(Interrupt::Failed(format!("an async handler would never go on; add {answers} to `types`")));
        }
        let past = if event.event_type == answers {
            let mut outcome: Outcome = event.data.to()?;
            // `about` holds the `Past`. Forgetting personal data leaves an empty object there.
            if outcome.about.as_str() == "{}" {
                tracing::warn!(
                    key = event.key.as_str(),
                    "an async handler ends here, since what it had seen was forgotten"
                );
                return Ok(());
            }
            let mut past: Past = std::mem::take(&mut outcome.about).to()?;
            if let Some(call) = past.steps.last_mut() {
                call.got = Data::of(&outcome);
            }
            past
        } else {
            Past { event: event.clone(), steps: Vec::new() }
        };
        let (start_event, is_calling) = (past.event.clone(), &Cell::new(false));
        let mut flow = Flow { context: self, answers, past, next_step: 0, is_calling };
        drive(handler(&start_event, &mut flow), is_calling)?;
        flow.replay_step("ends").map(drop)
    }
}

impl<State: Clone + Default + Serialize + DeserializeOwned> Flow<'_, '_, State> {
    /// As [`Context::state`]. It is guarded up to the next call: read it again after that.
    pub fn state(&mut self, key: &Key) -> Result<State, Interrupt> {
        let description = format!("reads {key}");
        if let Some(got) = self.replay_step(&description)? {
            return Ok(got.to()?);
        }
        let state = self.context.state(key)?;
        self.record_step(description, Data::of(&serde_json::value::to_raw_value(state)?));
        Ok(state.clone())
    }

    /// As [`Context::emit`]. It is committed with the next call, or when the handler ends.
    pub fn emit<T: Serialize + ?Sized>(&mut self, event_type: EventType, key: Key, data: &T) {
        if self.is_replay_over() {
            self.context.emit(event_type, key, data);
        }
    }

    /// As [`Context::schedule`]. It is committed with the next call, or when the handler ends.
    pub fn schedule<T: Serialize + ?Sized>(
        &mut self,
        event_type: EventType,
        key: Key,
        data: &T,
        due: Due,
    ) -> Result<(), Interrupt> {
        if self.is_replay_over() { self.context.schedule(event_type, key, data, due) } else { Ok(()) }
    }

    /// As [`Context::cancel`]. It is committed with the next call, or when the handler ends.
    pub fn cancel(&mut self, key: Key, name: &str) -> Result<(), Interrupt> {
        if self.is_replay_over() { self.context.cancel(key, name) } else { Ok(()) }
    }

    /// Makes a call on the key of the event, and waits for its outcome. Other events of the key are handled meanwhile.
    pub async fn call(&mut self, call: Call) -> Result<Outcome, Interrupt> {
        if self.is_calling.get() {
            return Err(dropped_call_error());
        }
        let description = format!("calls {} {} of {}", call.request.method, call.request.path, call.to);
        if let Some(got) = self.replay_step(&description)? {
            return Ok(Outcome { about: call.about, ..got.to()? });
        }
        self.record_step(description, Data::null());
        self.context.call(self.past.event.key.clone(), call.about(&self.past), self.answers.clone())?;
        self.is_calling.set(true);
        pending().await
    }

    /// Whether the replay has passed the last recorded call. What the handler did before that call is committed already.
    fn is_replay_over(&self) -> bool {
        self.next_step == self.past.steps.len()
    }

    /// Returns the recorded result of the next step, or `None` if the replay is over. Fails if the recorded step is another one.
    fn replay_step(&mut self, does: &str) -> Result<Option<&Data>, Interrupt> {
        let Some(Step { did, got }) = self.past.steps.get(self.next_step) else { return Ok(None) };
        if did != does {
            return Err(Interrupt::Failed(format!(
                "an async handler that goes on {does}, where its former run {did}; let it depend on its event, states \
                 and outcomes alone, and give a changed handler another type of answers"
            )));
        }
        self.next_step += 1;
        Ok(Some(got))
    }

    fn record_step(&mut self, did: String, got: Data) {
        self.past.steps.push(Step { did, got });
        self.next_step += 1;
    }
}

fn dropped_call_error() -> Interrupt {
    Interrupt::Failed("an async handler has dropped a call; await it, and limit it by `Call::deadline`".to_owned())
}

/// Runs a handler up to its end or its next call.
fn drive(handler: impl Future<Output = Result<(), Interrupt>>, is_calling: &Cell<bool>) -> Result<(), Interrupt> {
    let woken = Arc::new(Woken::default());
    let (mut handler, waker) = (pin!(handler), Waker::from(Arc::clone(&woken)));
    for _ in 0..POLLS_MAX {
        match handler.as_mut().poll(&mut task::Context::from_waker(&waker)) {
            Poll::Ready(_) if is_calling.get() => return Err(dropped_call_error()),
            Poll::Ready(result) => return result,
            Poll::Pending if is_calling.get() => return Ok(()),
            // The handler has only yielded, so it is polled again.
            Poll::Pending if woken.0.swap(false, Ordering::Relaxed) => {}
            Poll::Pending => break,
        }
    }
    Err(Interrupt::Failed(
        "an async handler waits for something that is not in the log, such as a socket, a channel or a sleep; await \
         `Flow::call` alone, and leave waiting to a timer"
            .to_owned(),
    ))
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}
