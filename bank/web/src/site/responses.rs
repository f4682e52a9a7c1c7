//! Responses that several routes use.

use axum::{
    Json,
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Redirect, Response},
};
use maud::Html;
use serde_json::json;

use super::visitor::Visitor;
use crate::{page, site::visitor, vault::VaultError};

/// A page for this visitor alone, which must not be cached. A new visitor also gets a cookie.
pub(super) fn page(status: StatusCode, visitor: &Visitor, is_secure: bool, markup: Html) -> Response {
    let mut response = (status, axum::response::Html(markup.into_string())).into_response();
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if visitor.is_new {
        visitor::set_cookie(&mut response, &visitor.secret, is_secure);
    }
    response
}

/// Redirects to another page, after a form.
pub(super) fn redirect(path: &str) -> Response {
    Redirect::to(path).into_response()
}

/// Why a visitor's request goes no further.
#[derive(Debug, Clone, Copy)]
pub(super) enum Refusal {
    /// The route needs a logged-in user.
    LogInFirst {
        /// Whether the request comes from the script.
        wants_json: bool,
    },
    /// The form's CSRF token does not belong to this visitor.
    StaleForm {
        /// Whether the request comes from the script.
        wants_json: bool,
    },
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        match self {
            Self::LogInFirst { wants_json: false } => redirect("/"),
            Self::LogInFirst { wants_json: true } => {
                error(StatusCode::UNAUTHORIZED, "Your session has ended. Log in again.")
            }
            Self::StaleForm { wants_json } => {
                let sentence = "This form belongs to an earlier session. Reload the page.";
                if wants_json {
                    return error(StatusCode::FORBIDDEN, sentence);
                }
                plain(StatusCode::FORBIDDEN, "Reload the page", sentence)
            }
        }
    }
}

/// An error for the script.
pub(super) fn error(status: StatusCode, sentence: &str) -> Response {
    (status, Json(json!({ "error": sentence }))).into_response()
}

/// A page with one sentence.
pub(super) fn plain(status: StatusCode, title: &str, sentence: &str) -> Response {
    (status, axum::response::Html(page::message_page(title, sentence).into_string())).into_response()
}

/// The vault does not work. The reason is logged, and not shown to visitors.
pub(super) fn vault_failed(error: &VaultError) -> Response {
    tracing::error!(%error, "cannot read the file of names and passwords");
    plain(
        StatusCode::SERVICE_UNAVAILABLE,
        "Try again",
        "The bank cannot look up its customers at the moment. Try again.",
    )
}

/// The ledger is being rebuilt.
pub(super) fn loading(wants_json: bool) -> Response {
    let sentence = "The bank is loading its accounts from the event log. Try again in a moment.";
    let mut response = if wants_json {
        error(StatusCode::SERVICE_UNAVAILABLE, sentence)
    } else {
        plain(StatusCode::SERVICE_UNAVAILABLE, "One moment", sentence)
    };
    response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    response
}
