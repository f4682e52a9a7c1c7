//! The HTTP server of the viewer. It is read-only.
//!
//! Pages are made by separate threads, each with its own connections to the files. Requests whose `Host` is neither an
//! IP address, `localhost` nor a name that was allowed are refused, to protect against DNS rebinding.

use std::{
    future::pending,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex, PoisonError, mpsc},
    thread,
    time::Duration,
};

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    http::{HeaderName, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use dacapo_backends::server::names;
use dacapo_check::Monitor;
use dacapo_core::store::StoreError;
use dacapo_http::Deadlines;
use futures_util::{StreamExt as _, stream};
use hyper_util::service::TowerToHyperService;
pub use names::is_own_page;
use tokio::{net::TcpListener, sync::oneshot};

use crate::{
    ask::Ask,
    code::Services,
    forgery::Scan,
    site::{Kind, Reply, RunningBus, Shown, Site},
    workflows::Campaigns,
};

/// The number of threads that render pages, so that a slow page does not block others.
const THREADS: usize = 2;
/// The layout library recurses once for each drawn node, of which there are at most 2,000.
const STACK_BYTES: usize = 16 << 20;
/// Further connections are closed at once. A browser opens six.
const CONNECTIONS_MAX: usize = 512;
const DEADLINES: Deadlines = Deadlines { headers: Duration::from_secs(10), reading: Some(Duration::from_secs(30)) };
/// The content security policy: nothing from other origins, nothing inline, no frames.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self' data:; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// Why the viewer cannot run.
#[derive(Debug, thiserror::Error)]
pub enum ViewError {
    /// The store cannot be opened.
    #[error("{0}")]
    Store(#[from] StoreError),
    /// A thread or a socket cannot be created.
    #[error("the viewer failed: {0}; free some resources and restart it")]
    Io(#[from] io::Error),
}

/// The extension of a request that comes from a session. Its page gets a button that ends the session.
#[derive(Debug, Clone, Copy)]
pub struct BrowserSession;

/// Where that button posts to.
pub const SIGN_OUT: &str = "/sign-out";

struct Job(Ask, oneshot::Sender<Reply>);

/// The state that all request handlers share.
#[derive(Clone)]
struct ViewerState {
    jobs: mpsc::Sender<Job>,
    hosts: Arc<[String]>,
}

impl ViewerState {
    /// Lets a thread answer. Returns `None` if it has panicked.
    async fn answer(&self, ask: Ask) -> Option<Reply> {
        let (reply, receiver) = oneshot::channel();
        self.jobs.send(Job(ask, reply)).ok()?;
        receiver.await.ok()
    }
}

/// Builds the routes.
///
/// * Pages of keys show their states in `services`, and the overview queries `bus`.
/// * The store's variants are compared with those of `campaigns`. Its workflows are those that `monitor` judges.
/// * `hosts` are names under which the viewer may be reached, besides `localhost` and IP addresses.
pub fn router(
    shown: Shown,
    services: &Services,
    bus: Option<&Arc<dyn RunningBus>>,
    campaigns: Campaigns,
    monitor: Option<&Arc<Monitor>>,
    hosts: Vec<String>,
) -> Result<Router, ViewError> {
    let (shown, campaigns) = (Arc::new(shown), Arc::new(campaigns));
    let (jobs, queue) = mpsc::channel::<Job>();
    let queue = Arc::new(Mutex::new(queue));
    let scan = Scan::default();
    for number in 0..THREADS {
        let mut site = Site::open(Arc::clone(&shown))?
            .with_services(services.clone())
            .with_bus(bus.cloned())
            .with_campaigns(Arc::clone(&campaigns))
            .with_monitor(monitor.cloned())
            .with_scan(&scan);
        let queue = Arc::clone(&queue);
        thread::Builder::new()
            .name(format!("viewer-{number}"))
            .stack_size(STACK_BYTES)
            .spawn(move || run_jobs(&mut site, &queue))?;
    }
    let state = ViewerState { jobs, hosts: hosts.into() };
    Ok(Router::new().fallback(handle).with_state(state))
}

/// Serves until the future is dropped.
pub async fn serve(listener: TcpListener, routes: Router) -> Result<(), ViewError> {
    let serving = dacapo_http::accept(listener, pending(), |io, connections| {
        if connections.len() < CONNECTIONS_MAX {
            let service = TowerToHyperService::new(routes.clone());
            connections.spawn(dacapo_http::serve_connection(io, service, DEADLINES, true, pending()));
        }
    });
    serving.await;
    Ok(())
}

/// Runs jobs until all senders are gone. The client of a job may have disconnected meanwhile.
fn run_jobs(site: &mut Site, queue: &Mutex<mpsc::Receiver<Job>>) {
    loop {
        let Ok(Job(ask, reply)) = queue.lock().unwrap_or_else(PoisonError::into_inner).recv() else { return };
        // A bug in one page must not kill the thread for all others. The panic is printed, and the request gets a 500.
        drop(catch_unwind(AssertUnwindSafe(|| drop(reply.send(site.answer(&ask))))));
    }
}

async fn handle(State(state): State<ViewerState>, request: Request) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    if !is_ours(host, &state.hosts) {
        let refusal = "this host name is not allowed; use the IP address, or allow the name with --host\n";
        return guarded((StatusCode::MISDIRECTED_REQUEST, refusal).into_response());
    }
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return guarded((StatusCode::METHOD_NOT_ALLOWED, "the viewer is read-only: use GET\n").into_response());
    }
    let target = request.uri().path_and_query().map_or("/", axum::http::uri::PathAndQuery::as_str);
    let Some(ask) = Ask::parse(target) else {
        return guarded((StatusCode::BAD_REQUEST, "the URL is not valid UTF-8\n").into_response());
    };
    let (path, is_signed_in) =
        (request.uri().path().to_owned(), request.extensions().get::<BrowserSession>().is_some());
    let Some(mut reply) = state.answer(ask).await else {
        let failure = "this page has met a bug in the viewer; see its output\n";
        return guarded((StatusCode::INTERNAL_SERVER_ERROR, failure).into_response());
    };
    if is_signed_in && reply.kind == Kind::Html {
        let form = maud::html! { form #sign-out method="post" action=(SIGN_OUT) { button { "Sign out" } } };
        reply.body = reply.body.replacen("</header>", &(form.into_string() + "</header>"), 1);
    }
    guarded(to_response(state, make_relative(reply, &path)))
}

/// Whether a `Host` is allowed: an IP address, `localhost`, or one of `hosts`.
pub fn is_ours(host: &str, hosts: &[String]) -> bool {
    let hosts: Vec<String> = hosts.iter().filter_map(|host| names::host(host).ok()).collect();
    names::is_ours(host, &hosts)
}

/// Makes the addresses of a page relative to its path, so that it works below any path of a proxy. Templates escape the
/// quotation marks in users' text, so only attributes are changed.
fn make_relative(mut reply: Reply, path: &str) -> Reply {
    let root = match path.matches('/').count() {
        0 | 1 => "./".to_owned(),
        slashes => "../".repeat(slashes - 1),
    };
    reply.location = reply.location.map(|location| location.replacen('/', &root, 1));
    if reply.kind == Kind::Html {
        for attribute in ["href", "src", "action"] {
            reply.body = reply.body.replace(&format!(" {attribute}=\"/"), &format!(" {attribute}=\"{root}"));
        }
    }
    reply
}

fn to_response(state: ViewerState, reply: Reply) -> Response {
    let status = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let body = match reply.rest {
        Some(rest) => in_pieces(state, reply.body, rest),
        None => Body::from(reply.body),
    };
    let mut response = (status, [(header::CONTENT_TYPE, reply.kind.media_type())], body).into_response();
    if let Some(location) = reply.location.and_then(|location| HeaderValue::from_bytes(location.as_bytes()).ok()) {
        response.headers_mut().insert(header::LOCATION, location);
    }
    if reply.kind.is_download() {
        response.headers_mut().insert(header::CONTENT_DISPOSITION, HeaderValue::from_static("attachment"));
    }
    response
}

/// Adds the security headers.
pub fn guarded(mut response: Response) -> Response {
    let headers: [(HeaderName, &'static str); 5] = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-cache"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ];
    for (name, value) in headers {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Reads each further piece of a file when the client has taken the last. An error breaks the connection, so that a part of
/// the file never looks whole.
fn in_pieces(state: ViewerState, first: String, rest: Ask) -> Body {
    let others = stream::try_unfold((state, Some(rest)), |(state, rest)| async move {
        let Some(ask) = rest else { return Ok(None) };
        match state.answer(ask).await {
            Some(Reply { status: 200, body, rest, .. }) => Ok(Some((body, (state, rest)))),
            _ => Err(io::Error::other("the store cannot be read any more")),
        }
    });
    Body::from_stream(stream::iter([Ok(first)]).chain(others))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_digits_and_given_names_are_answered() {
        let hosts = ["view.example".to_owned()];
        for host in ["127.0.0.1:7878", "127.0.0.1", "[::1]:7878", "localhost:7878", "LOCALHOST", "view.example:80"] {
            assert!(is_ours(host, &hosts), "{host}");
        }
        for host in ["", "evil.example", "localhost.evil.example:7878", "127.0.0.1.evil.example", "view.example.evil"] {
            assert!(!is_ours(host, &hosts), "{host}");
        }
    }
}
