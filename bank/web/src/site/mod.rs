//! The HTTP server of the bank's page: routes, and headers of all responses.
//!
//! Pages and forms work without the script: a form is answered with the next page. The script sends the same forms, and
//! asks for JSON instead. Requests that change something are POSTs with a CSRF token; requests that only read are GETs.

mod customers;
mod forms;
mod live;
mod login;
mod pages;
mod responses;
mod visitor;

pub(crate) use visitor::User;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, atomic::AtomicU64},
    time::Duration,
};

use axum::{
    Router,
    extract::{DefaultBodyLimit, Request, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse as _, Response},
    routing::{get, post},
};
use dacapo_core::{Timestamp, hooks::Clock};
use dacapo_reporting::server::{guarded, is_ours, is_own_page};
use tokio::sync::{Semaphore, watch};

use crate::{
    Outcome, SharedLedger,
    actions::{ActionHandler, Fields},
    chaos::ChaosStatus,
    limiter::{Limiter, Pace},
    secrets::SecretHash,
    service_client::ServiceAddresses,
    vault::{Vault, VaultError},
};

/// A form has a dozen short fields.
const BODY_BYTES_MAX: usize = 16 << 10;
/// The most live connections at once.
const SOCKETS_MAX: usize = 1_024;
/// The most outcomes that wait to be shown on the next page, for pages that run without the script.
const PENDING_OUTCOMES_MAX: usize = 10_000;

/// How the site is set up.
#[derive(Debug, Clone)]
pub struct SiteConfig {
    /// Where the operator's viewer is, such as `http://127.0.0.1:7878`. The footer links to it.
    pub viewer: Option<String>,
    /// The reports of injected faults, if fault injection is on.
    pub weather: Option<ChaosStatus>,
    /// Whether visitors come over TLS. Cookies are then marked `Secure`.
    pub is_secure: bool,
    /// Host names under which the page may be reached, besides `localhost` and IP addresses.
    pub hosts: Vec<String>,
    /// The rate limit of log-ins for one name.
    pub log_ins_of_name: Pace,
    /// The rate limit of log-ins from one address.
    pub log_ins_of_address: Pace,
    /// The rate limit of sign-ups from one address.
    pub sign_ups_of_address: Pace,
}

impl Default for SiteConfig {
    fn default() -> Self {
        Self {
            viewer: None,
            weather: None,
            is_secure: false,
            hosts: Vec::new(),
            // Enough for a person who mistypes, while a program that guesses gets five tries a minute.
            log_ins_of_name: Pace { tries: 8, every: Duration::from_secs(12) },
            log_ins_of_address: Pace { tries: 30, every: Duration::from_secs(2) },
            sign_ups_of_address: Pace { tries: 20, every: Duration::from_secs(15) },
        }
    }
}

/// What the routes share.
pub struct Site {
    ledger: Arc<SharedLedger>,
    actions: ActionHandler,
    vault: Vault,
    /// The next customer number to try. All lower ones are taken.
    next_number: AtomicU64,
    services: ServiceAddresses,
    config: SiteConfig,
    clock: Arc<dyn Clock>,
    log_ins_of_name: Limiter,
    log_ins_of_address: Limiter,
    sign_ups_of_address: Limiter,
    sockets: Arc<Semaphore>,
    /// Is incremented when sessions end, so that each live connection checks whether its own session has.
    sessions_ended: watch::Sender<u64>,
    /// Is incremented to break all live connections.
    cuts: watch::Sender<u64>,
    /// For each session: the outcome and fields of its last form, until its next page shows them.
    pending_outcomes: Mutex<BTreeMap<SecretHash, (Outcome, Fields)>>,
}

impl fmt::Debug for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Site").field("config", &self.config).finish_non_exhaustive()
    }
}

impl Site {
    /// A site with this ledger, these users and these services.
    pub fn new(
        ledger: Arc<SharedLedger>,
        vault: Vault,
        services: ServiceAddresses,
        clock: Arc<dyn Clock>,
        config: SiteConfig,
    ) -> Arc<Self> {
        Arc::new(Self {
            actions: ActionHandler::new(Arc::clone(&ledger), services.clone()),
            ledger,
            vault,
            next_number: AtomicU64::new(customers::FIRST_NUMBER),
            services,
            clock,
            log_ins_of_name: Limiter::new(config.log_ins_of_name),
            log_ins_of_address: Limiter::new(config.log_ins_of_address),
            sign_ups_of_address: Limiter::new(config.sign_ups_of_address),
            sockets: Arc::new(Semaphore::new(SOCKETS_MAX)),
            sessions_ended: watch::Sender::new(0),
            cuts: watch::Sender::new(0),
            pending_outcomes: Mutex::default(),
            config,
        })
    }

    /// The routes. Serve them with the addresses of callers (`into_make_service_with_connect_info`).
    pub fn router(self: &Arc<Self>) -> Router {
        Router::new()
            .route("/", get(pages::home))
            .route("/accounts/{id}", get(pages::account))
            .route("/accounts/{id}/earlier", get(pages::earlier))
            .route("/init", get(pages::init))
            .route("/live", get(live::live))
            .route("/sign-up", post(login::sign_up))
            .route("/log-in", post(login::log_in))
            .route("/log-out", post(login::log_out))
            .route("/open", post(forms::open))
            .route("/deposit", post(forms::deposit))
            .route("/withdraw", post(forms::withdraw))
            .route("/pay", post(forms::pay))
            .route("/chaos/destroy", post(forms::destroy))
            .route("/chaos/hold", post(forms::hold))
            .route("/audit", get(pages::audit))
            .route("/bank.css", get(pages::style))
            .route("/bank.js", get(pages::script))
            .route("/healthz", get(pages::health))
            .fallback(pages::not_found)
            // The address of a form stays in the browser after an error, and may be opened again.
            .method_not_allowed_fallback(async || responses::redirect("/"))
            .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
            .layer(from_fn_with_state(Arc::clone(self), guard_request))
            .with_state(Arc::clone(self))
    }

    /// Breaks every live connection, as a network fault would.
    pub fn cut(&self) {
        self.cuts.send_modify(|cuts| *cuts += 1);
    }

    /// Closes the vault cleanly. Names, passwords and sessions are then in one file, which can be copied.
    pub async fn close(&self) -> Result<(), VaultError> {
        self.vault.close().await
    }

    fn now(&self) -> Timestamp {
        self.clock.now().monotonic
    }
}

/// Middleware that refuses foreign requests, and adds security headers to every response.
async fn guard_request(State(site): State<Arc<Site>>, request: Request, next: Next) -> Response {
    let response = match refuse_foreign(&site, request.headers()) {
        Some((status, sentence)) => (status, sentence).into_response(),
        None => next.run(request).await,
    };
    // Keep a `Cache-Control` header that the route has set itself.
    let caching = response.headers().get(header::CACHE_CONTROL).cloned();
    let mut response = guarded(response);
    if let Some(caching) = caching {
        response.headers_mut().insert(header::CACHE_CONTROL, caching);
    }
    // Without this policy, the browser would not send the origin of a form.
    response.headers_mut().insert(header::REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    response
}

/// Refuses a foreign host name (DNS rebinding) and requests from pages of other sites.
fn refuse_foreign(site: &Site, headers: &HeaderMap) -> Option<(StatusCode, &'static str)> {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let host = header(header::HOST).unwrap_or_default();
    if !is_ours(host, &site.config.hosts) {
        let sentence = "this host name is not allowed; use localhost or the IP address\n";
        return Some((StatusCode::MISDIRECTED_REQUEST, sentence));
    }
    // A browser sends `Origin` with a form or a WebSocket. Other clients do not, but they have no cookie either.
    let origin = header(header::ORIGIN)?;
    (!is_own_page(origin, host))
        .then_some((StatusCode::FORBIDDEN, "requests from pages of other sites are not allowed\n"))
}
