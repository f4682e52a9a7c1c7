//! `dacapo view --auth`: only the holder of a token that may read all events sees a page.
//!
//! * A browser signs in with the token, and gets a cookie with a random session id. Browsers send a cookie to every port of
//!   its host, so it never holds the token. A script sends `Authorization: Bearer`.
//! * The store's tokens are read for each request, and for each piece of a download, so a revocation or expiry applies at once.
//! * If the tokens cannot be read, nobody is admitted.
//! * Sessions are kept in memory, and end with the viewer, or when their holder signs out.

use std::{
    collections::VecDeque,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
};

use axum::{
    Router,
    body::{self, Body, HttpBody as _},
    extract::{Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header},
    middleware::{self, Next},
    response::{Html, IntoResponse as _, Response},
};
use dacapo_backends::clock::SystemClock;
use dacapo_core::{
    Position,
    access::{AccessToken, Secret, SecretHash, TokenBook},
    hooks::Clock as _,
    store::{Query, StoreError},
};
use dacapo_reporting::{
    ask::Ask,
    log::Log,
    server::{BrowserSession, SIGN_OUT, guarded},
};
use futures_util::TryStreamExt as _;
use maud::{DOCTYPE, html};

/// Where the form is sent. A cookie applies to this address's folder, which behind a proxy is the viewer's path.
const SIGN_IN: &str = "/sign-in";
/// This file is served without a token, because the form needs it, and it holds nothing from the log.
const STYLESHEET: &str = "/viewer.css";
/// With this many sessions, the oldest ends when another begins.
const SESSIONS_MAX: usize = 4_096;
/// The largest body of the sign-in form, which holds only a token and an address.
const FORM_BYTES_MAX: usize = 64 << 10;

/// Decides who sees the pages of one store.
pub(super) struct Guard {
    log: Mutex<Log>,
    /// The sessions, oldest first, as `(hash of the session id, hash of the token)`.
    sessions: Mutex<VecDeque<(SecretHash, SecretHash)>>,
    /// The name includes the port, so that two viewers on one host keep their sessions apart.
    cookie_name: String,
}

/// Why a request gets the sign-in form instead of its page.
#[derive(Debug)]
enum Refusal {
    NoToken,
    InvalidToken,
    TooFewRights,
    Unavailable(String),
}

impl Guard {
    pub(super) fn open(store: &Path, port: u16) -> Result<Self, StoreError> {
        let (log, cookie_name) = (Mutex::new(Log::open(store)?), format!("dacapo_viewer_{port}"));
        Ok(Self { log, sessions: Mutex::default(), cookie_name })
    }

    /// Whether any token of the store lets its holder in.
    pub(super) fn admits_anybody(&self) -> Result<bool, StoreError> {
        let book = self.read_tokens()?;
        Ok(book.tokens().any(|token| authorise(&book, token).is_ok()))
    }

    pub(super) fn protect(self, routes: Router) -> Router {
        routes.layer(middleware::from_fn_with_state(Arc::new(self), require_token))
    }

    fn read_tokens(&self) -> Result<TokenBook, StoreError> {
        let mut log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        let mut query = Query { types: TokenBook::types(), cursor: Some(Position::ZERO), ..Query::default() };
        let mut book = TokenBook::default();
        while query.cursor.is_some() {
            let page = log.ask(&query)?;
            for change in &page.events {
                book.apply(change);
            }
            query.cursor = page.next;
        }
        Ok(book)
    }

    #[expect(clippy::disallowed_methods, reason = "a store blocks, and the viewer is never simulated")]
    async fn check(self: Arc<Self>, token: SecretHash) -> Result<(), Refusal> {
        let book = match tokio::task::spawn_blocking(move || self.read_tokens()).await {
            Ok(Ok(book)) => book,
            Ok(Err(error)) => return Err(Refusal::Unavailable(error.to_string())),
            Err(error) => return Err(Refusal::Unavailable(error.to_string())),
        };
        authorise(&book, book.find(&token).ok_or(Refusal::InvalidToken)?)
    }

    /// Returns the hash of the request's bearer token, or else of its session's token.
    fn token_of(&self, headers: &HeaderMap) -> Option<SecretHash> {
        let bearer = header_text(headers, &header::AUTHORIZATION).and_then(|text| text.strip_prefix("Bearer "));
        if let Some(token) = bearer.and_then(hash_secret) {
            return Some(token);
        }
        let ids = self.session_ids(headers);
        let sessions = self.sessions.lock().unwrap_or_else(PoisonError::into_inner);
        sessions.iter().rev().find(|(id, _)| ids.contains(id)).map(|(_, token)| token.clone())
    }

    fn session_ids(&self, headers: &HeaderMap) -> Vec<SecretHash> {
        let cookies = headers.get_all(header::COOKIE).into_iter().filter_map(|line| line.to_str().ok());
        let pairs = cookies.flat_map(|line| line.split(';')).filter_map(|pair| pair.trim().split_once('='));
        pairs.filter(|(name, _)| *name == self.cookie_name).filter_map(|(_, id)| hash_secret(id)).collect()
    }

    fn end_session(&self, headers: &HeaderMap) {
        let ids = self.session_ids(headers);
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner).retain(|(id, _)| !ids.contains(id));
    }

    /// Checks the token that was typed into the form, and returns the id of a new session.
    async fn begin_session(self: &Arc<Self>, typed: &str) -> Result<Secret, Refusal> {
        let token = hash_secret(typed).ok_or(Refusal::InvalidToken)?;
        Arc::clone(self).check(token.clone()).await?;
        let mut random = [0; 32];
        getrandom::fill(&mut random).map_err(|error| Refusal::Unavailable(error.to_string()))?;
        let id = Secret::of(random);
        let mut sessions = self.sessions.lock().unwrap_or_else(PoisonError::into_inner);
        if sessions.len() == SESSIONS_MAX {
            sessions.pop_front();
        }
        sessions.push_back((id.hash(), token));
        Ok(id)
    }
}

fn authorise(book: &TokenBook, token: &AccessToken) -> Result<(), Refusal> {
    let now = SystemClock::new().now().wall;
    if token.revoked || token.expires.is_some_and(|end| end <= now) {
        return Err(Refusal::InvalidToken);
    }
    let reads_all = token.rights.may_read() && book.limited(&token.name).is_none();
    if reads_all { Ok(()) } else { Err(Refusal::TooFewRights) }
}

async fn require_token(State(guard): State<Arc<Guard>>, mut request: Request, next: Next) -> Response {
    let path = request.uri().path();
    if path == STYLESHEET {
        return next.run(request).await;
    }
    if path == SIGN_IN {
        return if request.method() == Method::POST {
            sign_in(&guard, request).await
        } else {
            form(&Refusal::NoToken, SIGN_IN, "/")
        };
    }
    if path == SIGN_OUT && request.method() == Method::POST {
        guard.end_session(request.headers());
        return guarded((StatusCode::SEE_OTHER, [(header::LOCATION, "./")]).into_response());
    }
    let target = request.uri().path_and_query().map_or("/", |target| target.as_str());
    let Some(token) = guard.token_of(request.headers()) else { return form(&Refusal::NoToken, path, target) };
    if let Err(refusal) = Arc::clone(&guard).check(token.clone()).await {
        return form(&refusal, path, target);
    }
    if !guard.session_ids(request.headers()).is_empty() {
        request.extensions_mut().insert(BrowserSession);
    }
    let mut response = next.run(request).await;
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if response.body().size_hint().exact().is_some() {
        return response;
    }
    let if_still_admitted = move |piece| {
        let check = Arc::clone(&guard).check(token.clone());
        async move { check.await.map(|()| piece).map_err(|_| axum::Error::new("the token is no longer valid")) }
    };
    response.map(|body| Body::from_stream(body.into_data_stream().and_then(if_still_admitted)))
}

async fn sign_in(guard: &Arc<Guard>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let body = body::to_bytes(body, FORM_BYTES_MAX).await.unwrap_or_default();
    let fields = Ask::parse(&format!("?{}", String::from_utf8_lossy(&body))).unwrap_or_default();
    let target = fields.get("target").filter(|target| target.starts_with('/')).unwrap_or("/");
    let id = match guard.begin_session(fields.get("token").unwrap_or_default()).await {
        Ok(id) => id,
        Err(refusal) => return form(&refusal, SIGN_IN, target),
    };
    let is_behind_tls = header_text(&head.headers, &HeaderName::from_static("x-forwarded-proto")) == Some("https");
    let secure = if is_behind_tls { "; Secure" } else { "" };
    let cookie = format!("{}={}; HttpOnly; SameSite=Lax{secure}", guard.cookie_name, id.reveal());
    // The leading dot makes the address relative, so that no target can name another host.
    let headers = [(header::SET_COOKIE, cookie.into_bytes()), (header::LOCATION, format!(".{target}").into_bytes())];
    guarded((StatusCode::SEE_OTHER, headers).into_response())
}

/// Renders the sign-in form as the response to a request for `path`. After signing in, the browser goes to `target`.
fn form(refusal: &Refusal, path: &str, target: &str) -> Response {
    let (status, error) = match refusal {
        Refusal::NoToken => (StatusCode::UNAUTHORIZED, None),
        Refusal::InvalidToken => (StatusCode::UNAUTHORIZED, Some("The token is unknown, revoked or expired.")),
        Refusal::TooFewRights => (StatusCode::FORBIDDEN, Some("The token may not read all events.")),
        Refusal::Unavailable(why) => {
            tracing::warn!("the viewer cannot check a token: {why}");
            (StatusCode::SERVICE_UNAVAILABLE, Some("The token cannot be checked now; see the viewer's output."))
        }
    };
    // The relative way from `path` to the viewer's root, so that the links also work behind a proxy.
    let root = format!(".{}", "/..".repeat(path.matches('/').count().saturating_sub(1)));
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "Sign in · Dacapo" }
                link rel="icon" href="data:,";
                link rel="stylesheet" href={ (root) (STYLESHEET) };
            }
            body { main {
                h1 { "Sign in" }
                @if let Some(error) = error { p.alert role="alert" { (error) } }
                p { "This viewer needs a token of its bus that may read all events. " code { "dacapo token new NAME --read" } " makes one." }
                form.within method="post" action={ (root) (SIGN_IN) } {
                    input type="hidden" name="target" value=(target);
                    label for="token" { "Token" }
                    input #token type="password" name="token" required autofocus autocomplete="current-password";
                    button { "Sign in" }
                }
            } }
        }
    };
    guarded((status, [(header::WWW_AUTHENTICATE, "Bearer")], Html(page.into_string())).into_response())
}

fn header_text<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Option<&'h str> {
    headers.get(name)?.to_str().ok()
}

fn hash_secret(secret: &str) -> Option<SecretHash> {
    secret.trim().parse::<Secret>().ok().map(|secret| secret.hash())
}
