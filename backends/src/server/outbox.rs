//! The send queue of one connection. It is bounded in bytes, so that a client that does not read harms only itself.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use dacapo_core::{bus::AdminAnswer, wire::FromBus};
use tokio::sync::Notify;

use super::admission::{self, FRAME, Full, weight_of};

/// Something to send on the connection.
#[derive(Debug)]
pub(super) enum Item {
    Frame(FromBus),
    /// The answer to an administrator's request, which only arrives by HTTP.
    Answer(AdminAnswer),
}

/// The code and reason of a WebSocket close frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CloseReason {
    pub(super) code: u16,
    pub(super) reason: &'static str,
}

/// Written by the driver, emptied by the connection.
#[derive(Debug)]
pub(super) struct Outbox {
    state: Mutex<State>,
    bytes_max: usize,
    changed: Notify,
    ended: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// Each item with the bytes that it counts towards the limit, which may differ from its size in a batch.
    items: VecDeque<(Item, usize)>,
    bytes: usize,
    end: Option<CloseReason>,
}

impl Outbox {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { state: Mutex::default(), bytes_max, changed: Notify::new(), ended: Notify::new() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Nothing panics while it holds this lock, and the queue would stay consistent even then.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends an item, even the one that exceeds the limit. Once the outbox is closed, items are dropped.
    pub(super) fn push(&self, item: Item) -> Result<(), Full> {
        let weight = waiting_weight(&item);
        let mut state = self.state();
        if state.end.is_some() {
            return Ok(());
        }
        let queued = (!state.items.is_empty()).then_some(state.bytes);
        let (bytes, fits) = admission::charge(queued, weight, self.bytes_max);
        state.bytes += bytes;
        state.items.push_back((item, bytes));
        drop(state);
        // The connection only waits when it has found the queue empty.
        if queued.is_none() {
            self.changed.notify_one();
        }
        fits
    }

    /// The number of queued bytes.
    pub(super) fn bytes(&self) -> usize {
        self.state().bytes
    }

    /// Ends the connection once the queued items are sent.
    pub(super) fn close(&self, end: CloseReason) {
        self.state().end.get_or_insert(end);
        self.changed.notify_one();
        self.ended.notify_one();
    }

    /// Ends a full connection after the queued items and this one. Its peer may be reading, and merely have requested many
    /// pages at once. If it got none of them, it would request the same on every new connection.
    pub(super) fn cut(&self, item: Item, end: CloseReason) {
        let (Ok(()) | Err(Full)) = self.push(item);
        self.close(end);
    }

    /// Waits for the next batch: at least one item, and about `bytes_max` bytes. `None` when the connection is to end.
    pub(super) async fn next(&self, bytes_max: usize) -> Option<Vec<Item>> {
        loop {
            {
                let mut state = self.state();
                let mut batch = Vec::with_capacity(state.items.len().min(bytes_max / FRAME));
                let mut bytes = 0;
                while let Some((item, counted)) = state.items.front() {
                    let (next, counted) = (weight(item), *counted);
                    if !batch.is_empty() && bytes + next > bytes_max {
                        break;
                    }
                    bytes += next;
                    state.bytes = state.bytes.saturating_sub(counted);
                    batch.extend(state.items.pop_front().map(|(item, _)| item));
                }
                if !batch.is_empty() {
                    return Some(batch);
                }
                if state.end.is_some() {
                    return None;
                }
            }
            self.changed.notified().await;
        }
    }

    /// How the connection is to end, if it is.
    pub(super) fn end(&self) -> Option<CloseReason> {
        self.state().end.clone()
    }

    /// Returns when the connection is to end.
    pub(super) async fn ended(&self) {
        while self.end().is_none() {
            self.ended.notified().await;
        }
    }
}

/// The item's approximate size as JSON.
pub(super) fn weight(item: &Item) -> usize {
    match item {
        Item::Frame(frame) => weight_of(frame),
        Item::Answer(_) => FRAME,
    }
}

fn waiting_weight(item: &Item) -> usize {
    match item {
        Item::Frame(frame) => admission::waiting_weight(frame),
        Item::Answer(_) => FRAME,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use dacapo_core::{
        CorrelationId, EventId, EventType, Key, NewEvent, Position, Source, Term, Version, WallTime,
        wire::{Deliver, Events, Head, Pong, Resume, Token},
    };

    use super::*;

    fn pong(nonce: u64) -> Item {
        Item::Frame(Pong { nonce }.into())
    }

    fn nonces(items: Option<Vec<Item>>) -> Option<Vec<u64>> {
        items.map(|items| {
            items
                .into_iter()
                .map(|item| match item {
                    Item::Frame(FromBus::Pong(pong)) => pong.nonce,
                    other => panic!("only pongs were sent: {other:?}"),
                })
                .collect()
        })
    }

    #[tokio::test(flavor = "current_thread")]
    async fn what_is_ready_at_once_goes_together_and_in_order() {
        let outbox = Outbox::new(10_000);
        for nonce in 1..=5 {
            outbox.push(pong(nonce)).expect("there is room");
        }
        assert_eq!(nonces(outbox.next(700).await), Some(vec![1, 2]), "256 bytes each");
        assert_eq!(nonces(outbox.next(usize::MAX).await), Some(vec![3, 4, 5]));
        outbox.push(pong(6)).expect("there is room");
        outbox.close(CloseReason { code: 1000, reason: "" });
        assert_eq!(nonces(outbox.next(1).await), Some(vec![6]), "what was pushed before the end is still sent");
        assert_eq!(nonces(outbox.next(1).await), None);
    }

    #[test]
    fn behind_a_page_of_any_size_there_is_room() {
        let outbox = Outbox::new(2_000);
        let heads = vec![Head { key: Key::of("k"), version: Version::ZERO }; 100];
        let page =
            || Events { request: 1, events: Vec::new(), heads: heads.clone(), position: Position::ZERO, more: false };
        outbox.push(Item::Frame(page().into())).expect("there is room");
        outbox.push(pong(1)).expect("there is room behind it");
        assert_eq!(outbox.push(Item::Frame(page().into())), Err(Full), "and not for as much again");
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_peer_that_is_cut_off_can_still_read_all_up_to_the_frame_that_was_too_much() {
        let outbox = Outbox::new(1_000);
        let mut pushed = 0;
        while outbox.push(pong(pushed)).is_ok() {
            pushed += 1;
        }
        assert_eq!(pushed, 3, "1000 bytes hold three frames of 256");
        outbox.cut(pong(99), CloseReason { code: 1008, reason: "does not read" });
        assert_eq!(outbox.push(Item::Frame(Resume {}.into())), Ok(()), "ignored: the connection ends");
        assert_eq!(nonces(outbox.next(usize::MAX).await), Some(vec![0, 1, 2, 3, 99]));
        assert_eq!(nonces(outbox.next(usize::MAX).await), None);
        outbox.ended().await;
    }

    #[tokio::test(flavor = "current_thread")]
    async fn an_instance_that_has_credit_for_large_events_is_not_cut_off_for_their_size() {
        let outbox = Outbox::new(64 << 10);
        let data = "x".repeat(60 << 10);
        let event = NewEvent::new(EventId::of("e-1"), EventType::of("Paid"), Key::of("acc-1"), data.as_str())
            .with_correlation(CorrelationId::of("c-1"))
            .with_source(Source::of("till"))
            .accepted(Position(1), Version(1), WallTime(1));
        let event = Arc::new(event);
        for attempt in 1..=64 {
            let token = Token { term: Term(1), session: 1, epoch: 1, attempt };
            let deliver = Deliver { token, previous: Version::ZERO, event: Arc::clone(&event) };
            outbox.push(Item::Frame(deliver.into())).expect("there is room");
        }
        let first = outbox.next(64 << 10).await.expect("they wait");
        assert_eq!(first.len(), 1, "a message has no more bytes than before");
    }

    #[test]
    fn the_largest_pages_of_two_streams_fit_into_half_a_queue() {
        let outbox = Outbox::new(dacapo_core::Limits::default().send_queue_bytes_max / 2);
        let event = NewEvent::new(EventId::of("e-1"), EventType::of("Paid"), Key::of("k"), &"x".repeat(1_000_000));
        let event = Arc::new(event.accepted(Position(1), Version(1), WallTime(1)));
        let events = vec![event; 3];
        let page = Events { request: 1, events, heads: Vec::new(), position: Position(3), more: true };
        for _ in 0..8 {
            outbox.push(Item::Frame(page.clone().into())).expect("there is room");
        }
        assert_eq!(outbox.push(Item::Frame(page.into())), Err(Full));
    }

    #[test]
    fn a_single_frame_above_the_limit_finds_room_in_an_empty_queue() {
        let outbox = Outbox::new(1);
        assert_eq!(outbox.push(pong(1)), Ok(()));
        assert_eq!(outbox.push(pong(2)), Err(Full));
    }
}
