//! The visitor who sends a request: cookie, session, address, and the CSRF check of forms.

use std::{
    convert::Infallible,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
};

use axum::{
    extract::{ConnectInfo, FromRequestParts},
    http::{HeaderMap, HeaderValue, header, request::Parts},
    response::Response,
};
use dacapo_bank::ids::UserId;

use super::{Site, responses::Refusal};
use crate::{actions::Fields, secrets::Secret};

/// The cookie's name.
pub(super) const COOKIE: &str = "dacapo_bank";

/// Somebody with a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct User {
    pub(crate) id: UserId,
    pub(crate) name: String,
}

/// The sender of a request.
pub(super) struct Visitor {
    /// The cookie's secret. A new one is generated for a visitor without a cookie.
    pub(super) secret: Secret,
    /// Whether the response must set the cookie.
    pub(super) is_new: bool,
    pub(super) user: Option<User>,
    pub(super) address: IpAddr,
    /// Whether the request comes from the page's script.
    pub(super) wants_json: bool,
}

impl FromRequestParts<Arc<Site>> for Visitor {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, site: &Arc<Site>) -> Result<Self, Infallible> {
        let peer = parts.extensions.get::<ConnectInfo<SocketAddr>>();
        let address = peer.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |peer| peer.0.ip());
        let accepts = parts.headers.get(header::ACCEPT).and_then(|accepts| accepts.to_str().ok()).unwrap_or_default();
        let wants_json = accepts.starts_with("application/json");
        let sent = cookie(&parts.headers);
        let mut user = None;
        if let Some(secret) = &sent {
            match site.vault.session_user(secret.session_hash()).await {
                Ok(found) => user = found.map(|(id, name)| User { id, name }),
                Err(error) => tracing::error!(%error, "cannot look up the session"),
            }
        }
        let is_new = sent.is_none();
        Ok(Self { secret: sent.unwrap_or_else(Secret::generate), is_new, user, address, wants_json })
    }
}

impl Visitor {
    /// The logged-in user, for routes that need one.
    pub(super) fn user(&self) -> Result<&User, Refusal> {
        self.user.as_ref().ok_or(Refusal::LogInFirst { wants_json: self.wants_json })
    }

    /// Checks that the form's CSRF token belongs to this visitor.
    pub(super) fn check_csrf(&self, fields: &Fields) -> Result<(), Refusal> {
        let token = fields.get("token").map_or("", String::as_str);
        if self.secret.accepts_token(token) { Ok(()) } else { Err(Refusal::StaleForm { wants_json: self.wants_json }) }
    }
}

fn cookie(headers: &HeaderMap) -> Option<Secret> {
    let all = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = all.flat_map(|text| text.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(name, _)| *name == COOKIE).and_then(|(_, value)| Secret::parse(value))
}

/// Sets the cookie. It is for this site alone, hidden from scripts, and not sent with forms of other sites.
pub(super) fn set_cookie(response: &mut Response, secret: &Secret, is_secure: bool) {
    let age = crate::vault::SESSION.as_secs();
    let secure = if is_secure { "; Secure" } else { "" };
    let text = format!("{COOKIE}={}; Path=/; HttpOnly; SameSite=Lax; Max-Age={age}{secure}", secret.as_str());
    let value = HeaderValue::from_str(&text).expect("a cookie of ours is ASCII");
    response.headers_mut().append(header::SET_COOKIE, value);
}
