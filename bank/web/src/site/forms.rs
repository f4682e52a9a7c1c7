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

/// Of a rejected field, so much is kept in memory for the next page: more than any field takes.
const TYPED_CHARS_MAX: usize = 256;

pub(super) async fn open(site: State<Arc<Site>>, visitor: Visitor, fields: Form<Fields>) -> Response {
    act(&site, &visitor, Action::Open, &fields).await
}

pub(super) async fn deposit(site: State<Arc<Site>>, visitor: Visitor, fields: Form<Fields>) -> Response {
    act(&site, &visitor, Action::Deposit, &fields).await
}

pub(super) async fn withdraw(site: State<Arc<Site>>, visitor: Visitor, fields: Form<Fields>) -> Response {
    act(&site, &visitor, Action::Withdraw, &fields).await
}

pub(super) async fn pay(site: State<Arc<Site>>, visitor: Visitor, fields: Form<Fields>) -> Response {
    act(&site, &visitor, Action::Pay, &fields).await
}

async fn act(site: &Site, visitor: &Visitor, action: Action, fields: &Fields) -> Response {
    let user = match visitor.vouch(fields).and_then(|()| visitor.user()) {
        Ok(user) => user,
        Err(refused) => return refused.into_response(),
    };
    // Whoever has an account is in the log; for the first one, somebody may have to be made again.
    let known = if action == Action::Open { login::remake(site, &user.id).await } else { Ok(()) };
    let meant = match site.with_ids(fields).await {
        Ok(meant) => meant,
        Err(error) => return responses::vault(&error),
    };
    let outcome = match known {
        Ok(()) => site.actions.act(action, &user.id, &meant).await,
        Err(sentence) => Outcome::rejected("user", sentence),
    };
    if visitor.wants_json {
        return Json(outcome).into_response();
    }
    let typed = if matches!(outcome, Outcome::Rejected { .. }) { typed(action, fields) } else { Fields::new() };
    site.tell(visitor, outcome, typed);
    // The account is put into a path only if it can be one of ours.
    let account = meant.get("account").filter(|id| dacapo_bank::ids::AccountId::new(id.as_str()).is_ok());
    responses::to(&account.map_or_else(|| "/".to_owned(), |id| format!("/accounts/{id}")))
}

/// What was typed into a form, by the ids of its inputs.
fn typed(action: Action, fields: &Fields) -> Fields {
    let form = match action {
        Action::Open => "open",
        Action::Deposit => "deposit",
        Action::Withdraw => "withdraw",
        Action::Pay => "pay",
    };
    let kept = |name: &str| Some((format!("{form}-{name}"), fields.get(name)?.chars().take(TYPED_CHARS_MAX).collect()));
    ["to", "amount", "reference", "name"].into_iter().filter_map(kept).collect()
}

/// Destroys the state of every service, where faults may happen.
pub(super) async fn destroy(State(site): State<Arc<Site>>, visitor: Visitor, Form(fields): Form<Fields>) -> Response {
    chaos(&site, &visitor, &fields, "destroyed", ChaosStatus::destroy).await
}

/// Holds up those who decide on payments, where faults may happen, or lets them go on.
pub(super) async fn hold(State(site): State<Arc<Site>>, visitor: Visitor, Form(fields): Form<Fields>) -> Response {
    chaos(&site, &visitor, &fields, "held", ChaosStatus::hold).await
}

async fn chaos(
    site: &Site,
    visitor: &Visitor,
    fields: &Fields,
    done: &str,
    wish: impl AsyncFnOnce(&ChaosStatus) -> Option<String>,
) -> Response {
    if let Err(refused) = visitor.vouch(fields) {
        return refused.into_response();
    }
    let Some(weather) = &site.config.weather else {
        return responses::plain(
            StatusCode::NOT_FOUND,
            "Not found",
            "Faults are injected only with `dacapo demo --chaos`.",
        );
    };
    let Some(sentence) = wish(weather).await else {
        return responses::error(StatusCode::SERVICE_UNAVAILABLE, "The demo is ending.");
    };
    if visitor.wants_json {
        return Json(json!({ done: sentence })).into_response();
    }
    responses::to("/")
}

impl Site {
    /// Stores an outcome for the visitor's next page. If there are too many, one is dropped.
    fn tell(&self, visitor: &Visitor, outcome: Outcome, typed: Fields) {
        let mut pending = self.pending_outcomes.lock().unwrap_or_else(PoisonError::into_inner);
        if pending.len() >= PENDING_OUTCOMES_MAX {
            pending.pop_first();
        }
        pending.insert(visitor.secret.kept(), (outcome, typed));
    }

    pub(super) fn take_outcome(&self, visitor: &Visitor) -> Option<(Outcome, Fields)> {
        self.pending_outcomes.lock().unwrap_or_else(PoisonError::into_inner).remove(&visitor.secret.kept())
    }
}
