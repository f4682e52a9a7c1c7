//! The routes that only read: pages, the state for the script, stylesheet and script.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, Query, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use dacapo_bank::ids::{AccountId, UserId};
use dacapo_core::Position;
use serde::{Deserialize, Serialize};

use super::{
    Site,
    responses::{self, Refusal},
    visitor::{User, Visitor},
};
use crate::{
    chaos::Report,
    ledger::{Ledger, View},
    page::{self, home::Home, welcome::Welcome},
    statement::{self, Earlier, NoStatement},
};

/// How long a page waits for a ledger that is being rebuilt.
const LEDGER_WAIT_MAX: std::time::Duration = std::time::Duration::from_secs(5);

/// The initial state of the page's script.
#[derive(Serialize)]
struct Init {
    user: UserSummary,
    weather: Option<Report>,
    #[serde(flatten)]
    view: View,
    /// A hash of all the user's changes so far. See [`Ledger::mark`](crate::ledger::Ledger::mark).
    mark: String,
}

#[derive(Serialize)]
struct UserSummary {
    id: UserId,
    name: String,
}

/// The query of a page of older entries: it shows those before this position.
#[derive(Deserialize)]
pub(super) struct Back {
    before: u64,
}

pub(super) async fn home(State(site): State<Arc<Site>>, visitor: Visitor) -> Response {
    if let Some(user) = visitor.user.clone() {
        return show(&site, &visitor, &user, None, None).await;
    }
    let token = visitor.secret.form_token();
    let welcome = Welcome { token: &token, name: "", wrong: None, is_new: false };
    let markup = page::welcome::page(&welcome, site.config.weather.as_ref());
    responses::page(StatusCode::OK, &visitor, site.config.is_secure, markup)
}

pub(super) async fn account(State(site): State<Arc<Site>>, Path(id): Path<String>, visitor: Visitor) -> Response {
    let user = match visitor.user() {
        Ok(user) => user.clone(),
        Err(refused) => return refused.into_response(),
    };
    match AccountId::new(id) {
        Ok(id) => show(&site, &visitor, &user, Some(&id), None).await,
        Err(_) => not_found().await,
    }
}

/// Entries that are too old for the ledger.
pub(super) async fn earlier(
    State(site): State<Arc<Site>>,
    Path(id): Path<String>,
    Query(back): Query<Back>,
    visitor: Visitor,
) -> Response {
    let user = match visitor.user() {
        Ok(user) => user.clone(),
        Err(refused) => return refused.into_response(),
    };
    let Ok(id) = AccountId::new(id) else { return not_found().await };
    let found =
        statement::earlier_entries(&site.services.bus, &site.ledger, &user.id, &id, Position(back.before)).await;
    match found {
        Ok(earlier) if visitor.wants_json => ([(header::CACHE_CONTROL, "no-store")], Json(earlier)).into_response(),
        Ok(earlier) => show(&site, &visitor, &user, Some(&id), Some(&earlier)).await,
        Err(NoStatement::NotTheirs) => {
            responses::plain(StatusCode::NOT_FOUND, "Not found", "You have no account of that name.")
        }
        Err(NoStatement::Unavailable) => responses::loading(visitor.wants_json),
        Err(NoStatement::TooOld) => {
            let sentence = "These entries are too old for this page. Ask the bank for them.";
            responses::plain(StatusCode::NOT_FOUND, "Too long ago", sentence)
        }
    }
}

async fn show(
    site: &Site,
    visitor: &Visitor,
    user: &User,
    account: Option<&AccountId>,
    earlier: Option<&Earlier>,
) -> Response {
    let view = site.ledger.until(LEDGER_WAIT_MAX, |ledger| Some(ledger.view(&user.id))).await;
    let Some(view) = view else { return responses::loading(visitor.wants_json) };
    if account.is_some_and(|id| view.accounts.iter().all(|account| account.id != *id)) {
        // The same answer, whether the account belongs to somebody else or does not exist.
        return responses::plain(StatusCode::NOT_FOUND, "Not found", "You have no account of that name.");
    }
    let (outcome, typed) = site.take_outcome(visitor).unzip();
    let home = Home {
        user,
        view: &view,
        account,
        earlier,
        token: &visitor.secret.form_token(),
        viewer: site.config.viewer.as_deref(),
        outcome: outcome.as_ref(),
        typed: &typed.unwrap_or_default(),
        chaos: site.config.weather.as_ref(),
    };
    responses::page(StatusCode::OK, visitor, site.config.is_secure, page::home::page(&home))
}

pub(super) async fn init(State(site): State<Arc<Site>>, visitor: Visitor) -> Response {
    let Ok(user) = visitor.user() else { return Refusal::LogInFirst { wants_json: true }.into_response() };
    let both = |ledger: &Ledger| Some((ledger.view(&user.id), ledger.mark(&user.id)));
    let Some((view, mark)) = site.ledger.until(LEDGER_WAIT_MAX, both).await else { return responses::loading(true) };
    let init = Init {
        user: UserSummary { id: user.id.clone(), name: user.name.clone() },
        weather: site.config.weather.as_ref().map(crate::chaos::ChaosStatus::now),
        view,
        mark,
    };
    ([(header::CACHE_CONTROL, "no-store")], Json(init)).into_response()
}

/// Whether everything adds up, read from the log: a page for browsers, JSON for programs.
pub(super) async fn audit(State(site): State<Arc<Site>>, headers: HeaderMap) -> Response {
    let Some(chaos) = &site.config.weather else { return not_found().await };
    let accepted = headers.get(header::ACCEPT).and_then(|accepted| accepted.to_str().ok()).unwrap_or_default();
    match chaos.audit().await {
        Some(report) if accepted.contains("text/html") => {
            let title = if report.sound { "Everything adds up" } else { "Something does not add up" };
            responses::plain(StatusCode::OK, title, &report.audit)
        }
        Some(report) => Json(report).into_response(),
        None => responses::error(StatusCode::SERVICE_UNAVAILABLE, "The demo is ending."),
    }
}

/// Whether pages can be shown.
pub(super) async fn health(State(site): State<Arc<Site>>) -> Response {
    if site.ledger.read(|_, _| ()).is_some() { "ready\n".into_response() } else { responses::loading(true) }
}

pub(super) async fn style() -> Response {
    ([(header::CONTENT_TYPE, "text/css; charset=utf-8")], page::STYLE.as_str()).into_response()
}

pub(super) async fn script() -> Response {
    ([(header::CONTENT_TYPE, "text/javascript; charset=utf-8")], page::SCRIPT).into_response()
}

pub(super) async fn not_found() -> Response {
    responses::plain(StatusCode::NOT_FOUND, "Not found", "There is no such page.")
}
