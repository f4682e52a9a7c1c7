//! The library in a router of the test's own, on a real bus.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use axum::{Extension, Router, body::Body};
use dacapo_backends::MemoryStore;
use dacapo_core::store::Query;
use dacapo_service::{EventType, RunError, Service, ServiceRunner, outside::Address, typed::prelude::*};
use dacapo_testkit::Scratch;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use tokio::{
    sync::oneshot,
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::library::*;
use crate::common::{Bus, PATIENCE};

pub(super) struct App {
    router: Router,
    running: JoinHandle<Result<(), RunError>>,
    end: Option<oneshot::Sender<()>>,
}

impl App {
    pub(super) fn start(service: impl Service, bus: &Bus, data: &Scratch, instance: &str) -> Self {
        let (end, asked) = oneshot::channel();
        let outsides = service.outsides();
        let mut runner = ServiceRunner::new(service, &bus.url())
            .instance(instance)
            .data_directory(data.path())
            .shutdown(async { drop(asked.await) });
        for outside in outsides {
            runner = runner.outside(outside.as_str(), Address::new(&bus.url()));
        }
        let router = Router::new()
            .merge(runner.router())
            .nest("/ann", runner.router().route_layer(Extension(Caller("ann".into()))))
            .nest("/tenants/{tenant}", runner.router())
            .merge(runner.health_router())
            .route("/ready", runner.health_route());
        Self { router, running: tokio::spawn(runner.run()), end: Some(end) }
    }

    /// Returns status and body. The body is also the idempotency key.
    pub(super) async fn ask(&self, method: &str, path: &str, body: &str) -> String {
        let request = axum::http::Request::builder().method(method).uri(path);
        let request = request.header("Caller", "eve").header("Idempotency-Key", format!("k{body}"));
        let request = request.body(Body::from(format!("{body:?}"))).expect("is a request");
        let Ok(response) = TowerToHyperService::new(self.router.clone()).call(request).await;
        let status = response.status().as_u16();
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.expect("is read");
        format!("{status} {}", String::from_utf8_lossy(&body))
    }

    async fn is_ready(&self) {
        let ready = async {
            while !self.ask("GET", "/ready", "").await.starts_with("200") {
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(PATIENCE, ready).await.expect("is ready in time");
    }

    pub(super) async fn stop(&mut self) {
        self.end = None;
        (&mut self.running).await.expect("does not panic").expect("ends well");
    }
}

#[tokio::test]
async fn only_middleware_names_the_caller_of_a_mounted_route() {
    let (bus, data) = (Bus::start(), Scratch::new("mounted"));
    let mut app = App::start(library(), &bus, &data, "one");
    assert_eq!(app.ask("GET", "/ann/members/me", "").await, r#"200 "ann""#);
    assert_eq!(app.ask("HEAD", "/ann/members/me", "").await, "200 ");
    assert!(app.ask("GET", "/members/me", "").await.starts_with("401"));
    assert!(app.ask("GET", "/ann/members/%6De", "").await.starts_with("400"), "axum has matched the route with an id");
    assert!(app.ask("DELETE", "/members/1", "").await.starts_with("405"));
    app.stop().await;
    for path in ["/members/1", "/ready", "/readyz", "/health_check", "/healthz"] {
        assert!(app.ask("GET", path, "").await.starts_with("503"));
    }
}

#[tokio::test]
async fn a_read_model_shows_each_write_at_once_and_outlasts_a_restart_and_a_restore() {
    let (store, data) = (MemoryStore::new(), Scratch::new("read-model"));
    let bus = Bus::on(store.clone(), None);
    let [writer, mut reader] = ["writer", "reader"].map(|name| App::start(library(), &bus, &data, name));
    writer.ask("PATCH", "/members/1", "a").await;
    assert_eq!(reader.ask("GET", "/names", "").await, r#"200 {"member-1":["a"]}"#);
    let (backup, address) = (store.fork(), bus.address);

    reader.stop().await;
    // The changed row shows whether the storage is continued or filled anew.
    let file = data.join("library/reader/names/names.json");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace(r#"["a"]"#, r#"["kept"]"#)).unwrap();
    writer.ask("PATCH", "/members/1", "b").await;
    let reader = App::start(library(), &bus, &data, "reader");
    assert_eq!(reader.ask("GET", "/names", "").await, r#"200 {"member-1":["kept","b"]}"#);

    bus.stop().await;
    let _restored = Bus::on(backup, Some(address));
    writer.ask("PATCH", "/members/1", "c").await;
    assert_eq!(reader.ask("GET", "/names", "").await, r#"200 {"member-1":["a","c"]}"#);
}

#[tokio::test]
async fn a_failing_read_model_is_told_without_its_error_and_then_takes_each_event_once() {
    let (bus, data) = (Bus::start(), Scratch::new("failing-read-model"));
    let app = App::start(library(), &bus, &data, "one");
    app.is_ready().await;
    let broken = data.join("library/one/names/broken");
    fs::write(&broken, "").unwrap();
    app.ask("PATCH", "/members/1", "a").await;
    for path in ["/names", "/ready", "/readyz", "/health_check", "/healthz"] {
        let told = app.ask("GET", path, "").await;
        assert!(
            told.starts_with(r#"503 {"error":"the read model names fails at"#) && !told.contains("secret"),
            "{told}"
        );
    }
    assert_eq!(app.ask("PATCH", "/members/1", "b").await, r#"200 "1""#);
    let reports = Query { types: vec![EventType::of(dacapo_core::read_model::REPORTED)], ..Query::default() };
    assert!(bus.client().await.query(&reports).await.unwrap().events[0].data.as_str().contains("failing"));

    fs::remove_file(broken).unwrap();
    app.is_ready().await;
    assert_eq!(app.ask("GET", "/names", "").await, r#"200 {"member-1":["a","b"]}"#);
}

#[tokio::test]
async fn a_loop_over_100_states_in_memory_runs_twice() {
    let (bus, data, runs) = (Bus::start(), Scratch::new("loop"), Arc::new(AtomicU32::new(0)));
    let list = |step: &mut Step<Loan, Arc<AtomicU32>>| {
        step.settings().fetch_add(1, Ordering::Relaxed);
        for number in 0..100 {
            step.state(&Id::new(number.to_string())?)?;
        }
        Ok(Response::json(200, &()))
    };
    let app = App::start(Typed::with_settings("list", Arc::clone(&runs)).get("/all", list), &bus, &data, "one");
    app.ask("GET", "/all", "").await;
    runs.store(0, Ordering::Relaxed);
    assert_eq!(app.ask("GET", "/all", "").await, "200 null");
    assert_eq!(runs.load(Ordering::Relaxed), 2);
}
