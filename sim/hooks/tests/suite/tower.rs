//! The layer on routers of axum.

use std::{io, panic, task::Poll, thread};

use axum::{
    Router,
    body::{Body, to_bytes},
    response::Response,
    routing::post,
};
use dacapo_hooks::Record;
use futures_util::{StreamExt as _, stream};
use http::Request;
use tower_service::Service as _;

use crate::{assert_records, finish};

fn jars() -> Router {
    Router::new()
        .route("/jars/{name}", post(|body: String| async move { body.to_uppercase() }))
        .route("/echo", post(|body: Body| async { body }))
        .layer(Record)
}

fn send(mut app: Router, target: &str, body: impl Into<Body>) -> Response {
    finish(app.call(Request::post(target).body(body.into()).expect("is valid"))).expect("cannot fail")
}

#[test]
fn a_request_is_reported_once_with_its_whole_path_wherever_the_layer_is() {
    let case = || {
        let nested = Router::new().nest("/api", jars());
        for app in [nested.clone(), nested.layer(Record)] {
            let response = send(app, "http://localhost/api/jars/tea?by=a%20b", "add");
            assert_eq!(response.headers()["content-length"], "3");
            assert_eq!(finish(to_bytes(response.into_body(), 3)).expect("is whole"), "ADD");
        }
    };
    let (request, response) = ("POST /api/jars/tea?by=a%20b []", "/api/jars/{name} (add) 200 (ADD)");
    assert_records(case, &[request, response, request, response, "passed"]);
}

#[test]
fn a_secure_request_is_marked_as_a_proxy_does() {
    let request = r#"POST /echo [["x-forwarded-proto","https"]]"#;
    assert_records(|| drop(send(jars(), "https://localhost/echo", "")), &[request, "/echo () 200 ()", "passed"]);
}

#[test]
fn a_body_that_nobody_reads_is_reported() {
    assert_records(|| drop(send(jars(), "/none", "add")), &["POST /none []", "- (add) 404 ()", "passed"]);
}

#[test]
fn a_body_in_pieces_is_whole_wherever_it_pauses() {
    let case = || {
        for pause in 0..=2 {
            let mut polls = [Some("a"), Some("b"), None].map(Poll::Ready).to_vec();
            polls.insert(pause, Poll::Pending);
            let pieces = stream::poll_fn(move |_| polls.remove(0));
            send(jars(), "/jars/tea", Body::from_stream(pieces.map(io::Result::Ok)));
        }
    };
    let exchanges = ["POST /jars/tea []", "/jars/{name} (ab) 200 (AB)"].repeat(3);
    assert_records(case, &[&exchanges[..], &["passed"]].concat());
}

#[test]
fn endless_streams_pass_in_both_directions() {
    let case = || {
        for rest in [stream::pending().left_stream(), stream::repeat("").right_stream()] {
            let body = Body::from_stream(stream::iter(["a"]).chain(rest).map(io::Result::Ok));
            let mut echo = send(jars(), "/echo", body).into_body().into_data_stream();
            assert_eq!(finish(echo.next()).expect("has a piece").expect("is data"), "a");
        }
    };
    assert_records(case, &["POST /echo []", "/echo (a) 200 ()", "POST /echo []", "/echo (a) 200 ()", "passed"]);
}

#[test]
fn the_error_of_a_body_reaches_the_application() {
    let body = Body::from_stream(stream::iter([Ok("a"), Err(io::Error::other("torn"))]));
    let response = "/jars/{name} (a) 400 (Failed to buffer the request body: torn)";
    assert_records(|| drop(send(jars(), "/jars/tea", body)), &["POST /jars/tea []", response, "passed"]);
}

#[test]
fn a_request_that_is_too_large_is_served_and_left_out_with_a_note() {
    let case = || {
        let echo = send(jars(), "/echo", vec![0; 9 << 20]).into_body();
        assert_eq!(finish(to_bytes(echo, usize::MAX)).expect("is whole").len(), 9 << 20);
    };
    assert_records(case, &["POST /echo []", "a request was not recorded: a body has more than 8 MiB", "passed"]);
}

#[test]
fn a_case_has_the_requests_of_other_threads_and_fails_by_a_panic() {
    let case = || {
        let (app, worker) = (jars(), thread::Builder::new().name("runtime-worker".to_owned()));
        worker.spawn(|| drop(send(app, "/echo", "a"))).expect("starts").join().expect("ends");
        assert!(panic::catch_unwind(|| panic!("an assertion fails")).is_err());
    };
    assert_records(case, &["POST /echo []", "/echo (a) 200 (a)", "failed"]);
}

#[cfg(feature = "axum-07")]
#[test]
fn the_older_axum_takes_the_same_line() {
    use axum_07::{Router, routing::post};

    let case = || {
        let jars = Router::new().route("/jars/:name", post(|body: String| async { body }));
        let mut app: Router = Router::new().nest("/api", jars).layer(Record);
        let request = Request::post("/api/jars/tea").header("cookie", "a=b").body("add".to_owned());
        finish(app.call(request.expect("is valid"))).expect("cannot fail");
    };
    assert_records(case, &[r#"POST /api/jars/tea [["cookie","a=b"]]"#, "/api/jars/:name (add) 200 (add)", "passed"]);
}
