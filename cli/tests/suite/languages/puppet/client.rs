//! What the puppet does with a `Client`.

use std::collections::BTreeMap;

use dacapo_service::{
    Client, ClientError, Data, Event, EventType, Key, Version,
    client::{Batch, Followed, NewEvent, Place, Query, event_id},
};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::say;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Line {
    n: u64,
    r#do: String,
    events: Vec<Map<String, Value>>,
    guards: BTreeMap<Key, Version>,
    key: Option<Key>,
    types: Vec<EventType>,
    after: Value,
    order: String,
    live: bool,
}

/// The kind of an error and its reason, in the words of the scenarios.
struct Failure(&'static str, Value);

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        tracing::info!("{error}");
        match error {
            ClientError::Inconsistent { head, .. } => Self("Inconsistent", json!(head)),
            ClientError::Refused { reason, .. } => Self("Refused", json!(reason)),
            ClientError::Answered { status: 413, .. } => Self("Refused", json!("too_large")),
            ClientError::Unreachable { why, .. } if why.contains("certificate") => Self("Refused", json!("untrusted")),
            ClientError::Unreachable { .. } | ClientError::Unanswered { .. } => Self("Unanswered", Value::Null),
            other => Self("Failed", json!(other.to_string())),
        }
    }
}

pub(super) async fn answer(client: Client, line: String) {
    let line: Line = serde_json::from_str(&line).expect("is a command");
    let n = line.n;
    let result = match line.r#do.as_str() {
        "publish" => publish(&client, line).await,
        "read" => read(&client, line).await,
        "query" => query(&client, line).await.map(|events| events.iter().map(|event| json!(event.id)).collect()),
        "follow" => follow(&client, line).await,
        _ => changes(&client, line).await,
    };
    say(&match result {
        Ok(result) => json!({ "n": n, "result": result }),
        Err(Failure(error, reason)) => json!({ "n": n, "error": error, "reason": reason }),
    });
}

async fn publish(client: &Client, mut line: Line) -> Result<Value, Failure> {
    for event in &mut line.events {
        event.entry("id").or_insert_with(|| json!(event_id()));
        event.insert("source".to_owned(), json!("puppet"));
    }
    let events: Vec<NewEvent> = Data::of(&line.events).to().map_err(|_| Failure("Refused", json!("malformed")))?;
    let batch = line.guards.into_iter().fold(Batch::from(events), |batch, (key, at)| batch.guarded_by(key, at));
    Ok(client.publish_all(batch).await?.iter().map(|it| json!([it.position, it.version, it.is_duplicate])).collect())
}

async fn read(client: &Client, line: Line) -> Result<Value, Failure> {
    let (key, mut after) = (line.key.expect("is given"), Version(line.after.as_u64().unwrap_or(0)));
    let mut events = Vec::new();
    loop {
        let page = client.read(&key, after).await?;
        events
            .extend(page.events.into_iter().filter(|it| line.types.is_empty() || line.types.contains(&it.event_type)));
        let Some(next) = page.next else { return Ok(json!([events, page.version])) };
        after = next;
    }
}

async fn query(client: &Client, line: Line) -> Result<Vec<Event>, Failure> {
    let mut query = Query { key: line.key, types: line.types, newest_first: line.order == "desc", ..Query::default() };
    let mut events = Vec::new();
    loop {
        let page = client.query(&query).await?;
        events.extend(page.events);
        query.cursor = page.next;
        if page.next.is_none() {
            return Ok(events);
        }
    }
}

async fn follow(client: &Client, line: Line) -> Result<Value, Failure> {
    let query = Query { types: line.types, ..Query::default() };
    let last = client.query(&Query { newest_first: true, limit: 1, ..query.clone() }).await?.events.pop();
    let mut stream = client.follow_after(Place::beginning(), query).await?;
    while let Some(followed) = stream.next().await {
        let Followed::Event(event) = followed? else { return Err(Failure("LogReplaced", Value::Null)) };
        say(&json!({ "follows": event.id }));
        if !line.live && Some(event) == last {
            break;
        }
    }
    Ok(Value::Null)
}

async fn changes(client: &Client, mut line: Line) -> Result<Value, Failure> {
    let forgotten = EventType::of("$Forgotten");
    line.types.push(forgotten.clone());
    let place = serde_json::from_value(line.after).unwrap_or_else(|_| Place::beginning());
    let mut stream = client.follow_after(place, Query { types: line.types, ..Query::default() }).await?;
    while let Some(followed) = stream.next().await {
        let change = match followed? {
            Followed::Event(event) if event.event_type == forgotten => {
                let data: Value = event.data.to().expect("is JSON");
                format!("forgotten {}", data["forgotten"][0].as_str().expect("is a person"))
            }
            Followed::Event(event) => event.id.to_string(),
            Followed::LogReplaced => "replaced".to_owned(),
        };
        say(&json!({ "change": change, "place": stream.place() }));
    }
    Ok(Value::Null)
}
