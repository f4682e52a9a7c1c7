//! Carries out the requests of one old client, in the order in which they came.
//!
//! The old protocol accepts or rejects each event by itself, but the bus a batch as a whole. So all waiting events go as one
//! batch, which is halved for as long as it fails. Only one batch is in flight at a time, so a retry changes no order.

use std::{sync::atomic::Ordering, time::Duration};

use dacapo_core::{
    NewEvent, Receipt, Source,
    access::Denied,
    limits::BATCH_EVENTS_MAX,
    wire::{ErrorCode, Publish},
};
use tokio::time::sleep;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::{
    messages::{self, Register, Request, Serial},
    socket::{Ending, Items, Session},
    writer::Answer,
};
use crate::server::{
    read_filter::ReadFilter,
    shared::{Phase, PublishAnswer},
};

/// The source of events of a client that has not registered.
const UNREGISTERED: &str = "old-client";

/// The delay before retrying a batch that was throttled or not answered. The ids of its events make a retry harmless.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Handles requests until none is left and no more can come.
pub(super) async fn serve(session: &Session, requests: Items<Request>) {
    if let Err(ending) = handle_requests(session, requests).await {
        session.queue_answer(Answer::End(ending)).await;
    }
}

async fn handle_requests(session: &Session, mut requests: Items<Request>) -> Result<(), Ending> {
    let mut source = Source::of(UNREGISTERED);
    loop {
        let mut waiting = Vec::new();
        tokio::select! {
            biased;
            () = session.shared.closing_to_writers() => return Err(shutdown_ending()),
            count = requests.recv_many(&mut waiting, BATCH_EVENTS_MAX) => if count == 0 { return Ok(()) },
        }
        let (waiting, _room): (Vec<_>, Vec<_>) = waiting.into_iter().unzip();
        let mut batches = Vec::new();
        for request in waiting {
            // Consecutive `new` messages are published together, before the next request of another kind.
            if !matches!(request, Request::New(_)) {
                publish(session, &source, &std::mem::take(&mut batches)).await?;
            }
            let (speaker, now) = (&session.permit.speaker, session.now().wall);
            match request {
                Request::New(events) => match speaker.may_publish(now, &events) {
                    Ok(()) => batches.push(events),
                    Err(denied) => session.send_error(&record_denial(session, &denied)).await,
                },
                Request::Query(query) => {
                    if let Err(denied) = speaker.may_read(now).and_then(|()| check_full_read(session)) {
                        session.send_error(&record_denial(session, &denied)).await;
                        continue;
                    }
                    match ReadFilter::of(&session.shared, speaker).admit(&query.types.0) {
                        Ok(()) => session.queue_answer(Answer::Rebuild(query, session.shared.position.get())).await,
                        Err(reason) => session.send_error(&reason.into_frame(None).message).await,
                    }
                }
                Request::Register(registration) => {
                    register(session, &registration).await?;
                    source = registration.client_type.into();
                }
            }
        }
        publish(session, &source, &batches).await?;
    }
}

/// A refusal ends the connection, as that of a `hello` does: the client would wait for events for ever.
async fn register(session: &Session, register: &Register) -> Result<(), Ending> {
    let speaker = &session.permit.speaker;
    let mut answer = speaker
        .may_be(session.now().wall, &register.client_type)
        .and_then(|()| check_full_read(session))
        .map_err(|it| record_denial(session, &it));
    if answer.is_ok() && !session.is_gone.load(Ordering::Relaxed) {
        answer = tokio::select! {
            biased;
            () = session.shared.closing_to_writers() => return Err(shutdown_ending()),
            answer = session.membership.register(&session.shared, register, speaker.name().cloned()) => answer,
        };
    }
    let text = answer.as_ref().map_or_else(|sentence| messages::error(sentence), |()| messages::registration(register));
    session.queue_answer(Answer::Text(text)).await;
    answer.map_err(|sentence| Ending(CloseCode::Policy, sentence))
}

/// Publishes the events of several `new` messages, and answers each message once all its events have a receipt.
async fn publish(session: &Session, source: &Source, batches: &[Vec<NewEvent>]) -> Result<(), Ending> {
    let events: Vec<NewEvent> = batches.iter().flatten().map(|it| it.clone().with_source(source.clone())).collect();
    session.last_published.fetch_max(last_event_number(&events), Ordering::Relaxed);
    let mut receipts = Vec::new();
    // How many events belong to messages that are answered.
    let mut answered = 0;
    // A *part* is what goes to the bus at once. It may span several messages.
    let mut part_size = BATCH_EVENTS_MAX;
    for batch in batches {
        while receipts.len() < answered + batch.len() {
            let start = receipts.len();
            let part = &events[start..events.len().min(start + part_size)];
            let part_receipts = publish_with_retries(session, part).await?;
            if part_receipts.iter().all(is_accepted) {
                part_size = (part_size * 2).min(BATCH_EVENTS_MAX);
            } else if part.len() > 1 {
                // Only the rejection of a single event is final.
                part_size = part.len() / 2;
                continue;
            }
            receipts.extend(part_receipts);
        }
        send_receipt(session, source, batch, &receipts[answered..answered + batch.len()]).await;
        answered += batch.len();
    }
    Ok(())
}

async fn send_receipt(session: &Session, source: &Source, batch: &[NewEvent], receipts: &[Receipt]) {
    let mut refused = 0;
    for receipt in receipts {
        if let Receipt::Refused { message, .. } = receipt {
            refused += 1;
            session.send_error(message).await;
        }
    }
    // If all events were refused, send no receipt: a client that gets `inconsistent` would retry them for ever.
    if refused == 0 || refused < batch.len() {
        let text = messages::receipt(source, session.now().wall, batch.iter().zip(receipts.iter().map(is_accepted)));
        session.queue_answer(Answer::Receipt(text, last_event_number(batch))).await;
    }
}

/// Returns one final receipt for each event. The old protocol cannot say "try later", so this retries until the bus decides.
async fn publish_with_retries(session: &Session, events: &[NewEvent]) -> Result<Vec<Receipt>, Ending> {
    while session.shared.phase() != Phase::Closing {
        session.check_token().map_err(|denied| Ending(CloseCode::Policy, denied.to_string()))?;
        let publish = Publish::new(1, events.to_vec());
        match session.shared.publish(session.permit.clone(), publish).await {
            Ok(PublishAnswer::Receipts(it)) if !it.receipts.contains(&Receipt::Throttled) => return Ok(it.receipts),
            Ok(PublishAnswer::Error(error))
                if !matches!(error.code, ErrorCode::Unavailable | ErrorCode::LimitReached) =>
            {
                return Err(Ending(CloseCode::Policy, error.message));
            }
            _ => sleep(RETRY_DELAY).await,
        }
    }
    Err(shutdown_ending())
}

/// Denies a token that may read only part of the log: the clients of one type share their events, whatever their tokens.
fn check_full_read(session: &Session) -> Result<(), Denied> {
    ReadFilter::of(&session.shared, &session.permit.speaker).check_unlimited("reading by the old protocol")
}

fn is_accepted(receipt: &Receipt) -> bool {
    matches!(receipt, Receipt::Accepted { .. } | Receipt::Duplicate { .. })
}

fn last_event_number(events: &[NewEvent]) -> u64 {
    events.last().and_then(|last| Serial::parse(&last.id)).map_or(0, |serial| serial.number)
}

/// Counts a denial in the metrics, and returns its message.
fn record_denial(session: &Session, denied: &Denied) -> String {
    session.shared.metrics.denied.add(1);
    denied.to_string()
}

fn shutdown_ending() -> Ending {
    Ending(CloseCode::Away, "the bus is shutting down".to_owned())
}
