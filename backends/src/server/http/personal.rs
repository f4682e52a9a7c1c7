//! `/v1/personal` and `/v1/forgotten`: declaring personal fields, and forgetting persons.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension,
    extract::{Request, State},
    http::StatusCode,
    response::Response,
};
use dacapo_core::{
    Key, Position, TokenName,
    bus::{Admin, AdminAnswer},
    personal::{Book, Change, Findings, Rule, Search},
    store::{Cleaning, Query, StoreError},
};
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use super::{HttpError, Permit, body, json, name, parse, path, place::event_at, services::Parts};
use crate::{
    personal::{NEVER_REACHED, Outcome, list::Entry},
    server::shared::{CachedBook, Shared},
};

/// The pause between two attempts at cleaning, each of which holds commits up for a moment.
const CLEANING_PAUSE: Duration = Duration::from_millis(250);

pub(super) async fn list(State(shared): State<Arc<Shared>>) -> Result<Response, HttpError> {
    let (book, forgotten) = with_book(&shared, |book| (book.declarations(), book.count_forgotten())).await?;
    let rules: Vec<_> = book.rules().collect();
    // The prefixes are listed beside the rules, since clients of /v1 refuse a rule with an extra field.
    let prefixes: Vec<&str> = book.rules().map(Rule::prefix).collect();
    Ok(json(StatusCode::OK, &serde_json::json!({ "personal": rules, "prefixes": prefixes, "forgotten": forgotten })))
}

pub(super) async fn declare(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    request: Request,
) -> Result<Response, HttpError> {
    let help = r#"send {"type": "UserCreated", "fields": ["name", "email"], "about": "user"}"#;
    let change = Change::Declared(parse(&body(&shared, request).await?, help)?);
    checked(&shared, &change).await?;
    let outcome = commit(&shared, permit, &change).await?;
    // This cleans the store, which writes the list outside the store for the first time.
    checked(&shared, &change).await?;
    Ok(json(StatusCode::OK, &outcome))
}

/// Forgets persons, and responds once the store's files are clean.
pub(super) async fn forget(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    request: Request,
) -> Result<Response, HttpError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, expecting = "an object with persons")]
    struct Asked {
        persons: Vec<Key>,
        search: Option<bool>,
        #[serde(default)]
        dry_run: bool,
    }
    let input: Asked = parse(&body(&shared, request).await?, r#"send {"persons": ["user-7"]}"#)?;
    let change = Change::Forgotten(input.persons.clone());
    let mut search = Search::new(checked(&shared, &change).await?, &input.persons);
    let mut outcome = Outcome::default();
    if input.search != Some(false) {
        while let Some(query) = search.query() {
            search.take(&shared.port.query(query).await?);
        }
        outcome.found = Some(search.findings());
    }
    if !input.dry_run {
        if let Some(why) = outcome.found.as_ref().and_then(Findings::ambiguity) {
            return Err(refusal(StatusCode::BAD_REQUEST, &why));
        }
        for change in outcome.found.as_ref().map_or_else(|| vec![change], |found| found.forgettings(&input.persons)) {
            outcome = Outcome { found: outcome.found, ..commit(&shared, permit.clone(), &change).await? };
        }
        outcome.not_reached = timeout(shared.config.request_deadline, clean_store(&shared)).await.map_err(|_| {
            let detail = "the values are deleted, but the files are not clean yet: a backup or another process still \
                          reads an older state of the store";
            HttpError::new(StatusCode::SERVICE_UNAVAILABLE, detail, "forget again when it has ended")
        })??;
        outcome.not_reached.push(NEVER_REACHED.to_owned());
    }
    Ok(json(StatusCode::OK, &outcome))
}

pub(super) async fn lift(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    person: Parts<String>,
) -> Result<Response, HttpError> {
    let person = name(path(person)?)?;
    let change = with_book(&shared, |book| book.lifting(&person)).await?;
    checked(&shared, &change).await?;
    Ok(json(StatusCode::OK, &commit(&shared, permit, &change).await?))
}

/// The error for a sentence whose advice follows its last semicolon.
fn refusal(status: StatusCode, message: &str) -> HttpError {
    let (detail, help) = message.rsplit_once("; ").unwrap_or((message, "see /openapi.json"));
    HttpError::new(status, detail, help)
}

/// Brings the server's book up to date, and reads it. It begins anew if its last event is no longer in the log.
async fn with_book<T>(shared: &Shared, read: impl FnOnce(&Book) -> T) -> Result<T, HttpError> {
    let mut cached = shared.book.lock().await;
    if let Some(last) = &cached.last
        && event_at(shared, last.position).await?.0.as_ref() != Some(last)
    {
        *cached = CachedBook::default();
    }
    let mut query = Query { cursor: cached.last.as_ref().map(|event| event.position), ..Book::query() };
    loop {
        let page = shared.port.query(query.clone()).await?;
        cached.book.extend(&page.events);
        cached.last = page.events.last().cloned().or(cached.last.take());
        query.cursor = page.next;
        if query.cursor.is_none() {
            return Ok(read(&cached.book));
        }
    }
}

/// Checks that the store can forget, and that the change is valid, and returns the declarations.
/// The bus checks the change again.
async fn checked(shared: &Shared, change: &Change) -> Result<Book, HttpError> {
    // An attempt at cleaning shows whether the store can forget. Other errors may pass, and are left to the later cleaning.
    match shared.port.clean().await {
        Err(error) if error == Cleaning::unsupported() => {
            return Err(refusal(StatusCode::NOT_IMPLEMENTED, &error.to_string()));
        }
        Err(StoreError::NotAStore(message)) => return Err(refusal(StatusCode::INTERNAL_SERVER_ERROR, &message)),
        _ => {}
    }
    let declarations = with_book(shared, |book| book.check(change).map(|()| book.declarations())).await?;
    declarations.map_err(|message| refusal(StatusCode::BAD_REQUEST, &message))
}

async fn commit(shared: &Arc<Shared>, permit: Permit, change: &Change) -> Result<Outcome, HttpError> {
    let admin = if let Change::Forgotten(persons) = change {
        Admin::Forget { persons: persons.clone(), affected: shared.port.keys_about(persons.clone()).await? }
    } else {
        Admin::Audit(change.event(permit.speaker.name().map(TokenName::as_str)))
    };
    let position = match shared.admin(permit, admin).await? {
        AdminAnswer::Done(position) => position,
        AdminAnswer::Error(error) => return Err(error.into()),
        _ => return Err(HttpError::unavailable("the bus answered with something else than was asked")),
    };
    let (event, _) = event_at(shared, position).await?;
    let (first_of_log, _) = event_at(shared, Position(1)).await?;
    let entry = event.zip(first_of_log).and_then(|(event, first)| Entry::of(&event, &first));
    Ok(Outcome { position: Some(position), entry, ..Outcome::default() })
}

async fn clean_store(shared: &Shared) -> Result<Vec<String>, HttpError> {
    let to_error = |error| match error {
        StoreError::NotAStore(why) => {
            let detail = format!("the values are deleted, but the files are not clean: {why}");
            HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, detail, "then forget again")
        }
        error => error.into(),
    };
    loop {
        match shared.port.clean().await.map_err(to_error)? {
            Cleaning::Done(not_reached) => return Ok(not_reached),
            Cleaning::Waits => sleep(CLEANING_PAUSE).await,
        }
    }
}
