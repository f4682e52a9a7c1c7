//! The routes of forms that change something.
//!
//! The script gets the outcome as JSON, always with status 200: a refused payment is an outcome too. Without the
//! script, the outcome is stored for the page that the form leads to.

use std::sync::{Arc, PoisonError};

use axum::{
    Form, Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use serde_json::json;

use super::{PENDING_OUTCOMES_MAX, Site, login, responses, visitor::Visitor};
use crate::{
    Outcome,
    actions::{Action, Fields},
    chaos::ChaosStatus,
};

/// At most this many characters of a rejected field are kept for the next page. It is more than any field accepts.
const TYPED_CHARS_MAX: usize = 256;

pub(super) async fn open(site: State<Arc<Site>>, visitor: Visitor, fields: Form<Fields>) -> Response {
    handle_action(&site, &visitor, Action::Open, &fields).await
}

pub(super) async fn deposit(site: State<Arc<Site>>, visitor: Visitor, fields: Form<Fields>) -> Response {
    handle_action(&site, &visitor, Action::Deposit, &fields).await
}

pub(super) async fn withdraw(site: State<Arc<Site>>, visitor: Visitor, fields: Form<Fields>) -> Response {
    handle_action(&site, &visitor, Action::Withdraw, &fields).await
}

pub(super) async fn pay(site: State<Arc<Site>>, visitor: Visitor, fields: Form<Fields>) -> Response {
    handle_action(&site, &visitor, Action::Pay, &fields).await
}

async fn handle_action(site: &Site, visitor: &Visitor, action: Action, fields: &Fields) -> Response {
    let user = match visitor.check_csrf(fields).and_then(|()| visitor.user()) {
        Ok(user) => user,
        Err(refused) => return refused.into_response(),
    };
    // A user with an account is in the log. Before opening one, the user may have to be created again, as after a restore.
    let user_exists = if action == Action::Open { login::ensure_in_log(site, &user.id).await } else { Ok(()) };
    let outcome = match user_exists {
        Ok(()) => site.actions.act(action, &user.id, fields).await,
        Err(sentence) => Outcome::rejected("user", sentence),
    };
    if visitor.wants_json {
        return Json(outcome).into_response();
    }
    let typed = if matches!(outcome, Outcome::Rejected { .. }) { typed_values(action, fields) } else { Fields::new() };
    site.store_outcome(visitor, outcome, typed);
    // The account is put into a path only if it can be one of ours.
    let account = fields.get("account").filter(|id| dacapo_bank::ids::AccountId::new(id.as_str()).is_ok());
    responses::redirect(&account.map_or_else(|| "/".to_owned(), |id| format!("/accounts/{id}")))
}

/// What was typed into a form, by the ids of its inputs.
fn typed_values(action: Action, fields: &Fields) -> Fields {
    let form = match action {
        Action::Open => "open",
        Action::Deposit => "deposit",
        Action::Withdraw => "withdraw",
        Action::Pay => "pay",
    };
    let keep = |name: &str| Some((format!("{form}-{name}"), fields.get(name)?.chars().take(TYPED_CHARS_MAX).collect()));
    ["to", "amount", "reference", "name"].into_iter().filter_map(keep).collect()
}

/// Deletes the state of every service, if fault injection is on.
pub(super) async fn destroy(State(site): State<Arc<Site>>, visitor: Visitor, Form(fields): Form<Fields>) -> Response {
    chaos_command(&site, &visitor, &fields, "destroyed", ChaosStatus::destroy).await
}

/// Pauses or resumes payments, if fault injection is on.
pub(super) async fn hold(State(site): State<Arc<Site>>, visitor: Visitor, Form(fields): Form<Fields>) -> Response {
    chaos_command(&site, &visitor, &fields, "held", ChaosStatus::toggle_pause).await
}

async fn chaos_command(
    site: &Site,
    visitor: &Visitor,
    fields: &Fields,
    json_key: &str,
    command: impl AsyncFnOnce(&ChaosStatus) -> Option<String>,
) -> Response {
    if let Err(refused) = visitor.check_csrf(fields) {
        return refused.into_response();
    }
    let Some(chaos) = &site.config.weather else {
        return responses::plain(
            StatusCode::NOT_FOUND,
            "Not found",
            "Faults are injected only with `dacapo demo --chaos`.",
        );
    };
    let Some(sentence) = command(chaos).await else {
        return responses::error(StatusCode::SERVICE_UNAVAILABLE, "The demo is ending.");
    };
    if visitor.wants_json {
        return Json(json!({ json_key: sentence })).into_response();
    }
    responses::redirect("/")
}

impl Site {
    /// Stores an outcome for the visitor's next page. If there are too many, one is dropped.
    fn store_outcome(&self, visitor: &Visitor, outcome: Outcome, typed: Fields) {
        let mut pending = self.pending_outcomes.lock().unwrap_or_else(PoisonError::into_inner);
        if pending.len() >= PENDING_OUTCOMES_MAX {
            pending.pop_first();
        }
        pending.insert(visitor.secret.session_hash(), (outcome, typed));
    }

    pub(super) fn take_outcome(&self, visitor: &Visitor) -> Option<(Outcome, Fields)> {
        self.pending_outcomes.lock().unwrap_or_else(PoisonError::into_inner).remove(&visitor.secret.session_hash())
    }
}
