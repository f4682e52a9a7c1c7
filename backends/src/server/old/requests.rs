//! The requests of one old client, carried out in their order.
//!
//! The old protocol judges each event by itself, the bus a batch as a whole. So all events that wait go as one batch,
//! which is halved while it fails. One batch is under way at a time: sending it again changes no order.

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

/// How long a batch waits that was throttled or not answered. Its ids make sending it again harmless.
const AGAIN_AFTER: Duration = Duration::from_millis(50);

/// Returns when no request is left and none can come.
pub(super) async fn answer(session: &Session, requests: Items<Request>) {
    if let Err(ending) = answer_all(session, requests).await {
        session.answer(Answer::End(ending)).await;
    }
}

async fn answer_all(session: &Session, mut requests: Items<Request>) -> Result<(), Ending> {
    let mut source = Source::of(UNREGISTERED);
    loop {
        let mut waiting = Vec::new();
        tokio::select! {
            biased;
            () = session.shared.closing_to_writers() => return Err(shutdown()),
            count = requests.recv_many(&mut waiting, BATCH_EVENTS_MAX) => if count == 0 { return Ok(()) },
        }
        let (waiting, _room): (Vec<_>, Vec<_>) = waiting.into_iter().unzip();
        let mut batches = Vec::new();
        for request in waiting {
            if !matches!(request, Request::New(_)) {
                publish(session, &source, &std::mem::take(&mut batches)).await?;
            }
            let (speaker, now) = (&session.permit.speaker, session.now().wall);
            match request {
                Request::New(events) => match speaker.may_publish(now, &events) {
                    Ok(()) => batches.push(events),
                    Err(denied) => session.complain(&counted(session, &denied)).await,
                },
                Request::Query(query) => match speaker.may_read(now).and_then(|()| is_unlimited(session)) {
                    Ok(()) => match ReadFilter::of(&session.shared, speaker).admit(&query.types.0) {
                        Ok(()) => session.answer(Answer::Rebuild(query, session.shared.position.get())).await,
                        Err(why) => session.complain(&why.into_frame(None).message).await,
                    },
                    Err(denied) => session.complain(&counted(session, &denied)).await,
                },
                Request::Register(wanted) => {
                    register(session, &wanted).await?;
                    source = wanted.client_type.into();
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
        .and_then(|()| is_unlimited(session))
        .map_err(|it| counted(session, &it));
    if answer.is_ok() && !session.is_gone.load(Ordering::Relaxed) {
        answer = tokio::select! {
            biased;
            () = session.shared.closing_to_writers() => return Err(shutdown()),
            answer = session.membership.register(&session.shared, register, speaker.name().cloned()) => answer,
        };
    }
    let text = answer.as_ref().map_or_else(|sentence| messages::error(sentence), |()| messages::registration(register));
    session.answer(Answer::Text(text)).await;
    answer.map_err(|sentence| Ending(CloseCode::Policy, sentence))
}

/// Publishes the events of several `new`, and answers each as soon as all its events are judged.
async fn publish(session: &Session, source: &Source, batches: &[Vec<NewEvent>]) -> Result<(), Ending> {
    let events: Vec<NewEvent> = batches.iter().flatten().map(|it| it.clone().with_source(source.clone())).collect();
    session.published.fetch_max(last_number(&events), Ordering::Relaxed);
    let (mut receipts, mut answered, mut size) = (Vec::new(), 0, BATCH_EVENTS_MAX);
    for batch in batches {
        while receipts.len() < answered + batch.len() {
            let part = &events[receipts.len()..events.len().min(receipts.len() + size)];
            let judged = judge(session, part).await?;
            if judged.iter().all(is_accepted) {
                size = (size * 2).min(BATCH_EVENTS_MAX);
            } else if part.len() > 1 {
                size = part.len() / 2;
                continue;
            }
            receipts.extend(judged);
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
            session.complain(message).await;
        }
    }
    // Told `inconsistent`, a client would send a refused event again for ever.
    if refused == 0 || refused < batch.len() {
        let text = messages::receipt(source, session.now().wall, batch.iter().zip(receipts.iter().map(is_accepted)));
        session.answer(Answer::Receipt(text, last_number(batch))).await;
    }
}

/// One final receipt for each event. The old protocol cannot say "later", so this waits for the bus.
async fn judge(session: &Session, events: &[NewEvent]) -> Result<Vec<Receipt>, Ending> {
    while session.shared.phase() != Phase::Closing {
        session.check_token().map_err(|denied| Ending(CloseCode::Policy, denied.to_string()))?;
        let publish = Publish { request: 1, events: events.to_vec(), guards: Vec::new() };
        match session.shared.publish(session.permit.clone(), publish).await {
            Ok(PublishAnswer::Receipts(it)) if !it.receipts.contains(&Receipt::Throttled) => return Ok(it.receipts),
            Ok(PublishAnswer::Error(error))
                if !matches!(error.code, ErrorCode::Unavailable | ErrorCode::LimitReached) =>
            {
                return Err(Ending(CloseCode::Policy, error.message));
            }
            _ => sleep(AGAIN_AFTER).await,
        }
    }
    Err(shutdown())
}

/// The clients of one type share their events, whatever token each has.
fn is_unlimited(session: &Session) -> Result<(), Denied> {
    ReadFilter::of(&session.shared, &session.permit.speaker).is_unlimited("reading by the old protocol")
}

fn is_accepted(receipt: &Receipt) -> bool {
    matches!(receipt, Receipt::Accepted { .. } | Receipt::Duplicate { .. })
}

fn last_number(events: &[NewEvent]) -> u64 {
    events.last().and_then(|last| Serial::of(&last.id)).map_or(0, |serial| serial.number)
}

/// Counts a denial; its sentence.
fn counted(session: &Session, denied: &Denied) -> String {
    session.shared.metrics.denied.add(1);
    denied.to_string()
}

fn shutdown() -> Ending {
    Ending(CloseCode::Away, "the bus is shutting down".to_owned())
}
