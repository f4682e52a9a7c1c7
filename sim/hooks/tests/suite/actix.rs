//! The middleware on applications of actix-web.

use std::{
    future::{poll_fn, ready},
    io,
    pin::pin,
};

use actix_web::{
    App, HttpResponse,
    body::MessageBody as _,
    dev::{Service as _, ServiceResponse},
    error::ErrorUnauthorized,
    middleware::Logger,
    test::{TestRequest, call_service, init_service},
    web,
};
use dacapo_hooks::Record;
use futures_util::{StreamExt as _, stream};

use crate::{assert_records, finish};

#[test]
fn a_request_is_reported_once_and_its_response_keeps_its_type() {
    let case = async {
        let shout = web::post().to(|body: String| async move { body.to_uppercase() });
        let api = web::scope("/api").route("/jars/{name}", shout).wrap(Record);
        let app = init_service(App::new().service(api).wrap(Record)).await;
        let request = TestRequest::post().uri("/api/jars/tea?by=me").insert_header(("content-length", 3));
        let response: ServiceResponse = call_service(&app, request.set_payload("add").to_request()).await;
        assert_eq!(response.into_body().try_into_bytes().expect("is whole"), "ADD");
    };
    let request = r#"POST /api/jars/tea?by=me [["content-length","3"]]"#;
    assert_records(|| finish(case), &[request, "/api/jars/{name} (add) 200 (ADD)", "passed"]);
}

#[test]
fn an_endless_stream_passes_also_through_other_middleware() {
    let case = async {
        let events = web::get().to(|| async {
            HttpResponse::Ok().streaming(stream::iter([io::Result::Ok("a".into())]).chain(stream::pending()))
        });
        let app = init_service(App::new().route("/", events).wrap(Logger::default()).wrap(Record)).await;
        let mut body = pin!(call_service(&app, TestRequest::get().to_request()).await.into_body());
        let first = poll_fn(|context| body.as_mut().poll_next(context)).await;
        assert_eq!(first.expect("has a piece").expect("is data"), "a");
    };
    assert_records(|| finish(case), &["GET / []", "/ () 200 ()", "passed"]);
}

#[test]
fn the_error_of_a_middleware_is_reported_with_its_status() {
    let case = async {
        let app = App::new().wrap_fn(|_, _| ready(Err::<ServiceResponse, _>(ErrorUnauthorized("no token"))));
        let app = init_service(app.wrap(Record)).await;
        assert!(app.call(TestRequest::get().to_request()).await.is_err());
    };
    assert_records(|| finish(case), &["GET / []", "- () 401 ()", "passed"]);
}

#[test]
fn a_request_does_not_get_the_pattern_of_another_method() {
    let case = async {
        let app = App::new()
            .route("/{shelf}/jars/{name}", web::get().to(HttpResponse::Ok))
            .route("/{shelf}/jars/refill", web::put().to(HttpResponse::Ok));
        let app = init_service(app.wrap(Record)).await;
        call_service(&app, TestRequest::put().uri("/top/jars/refill").to_request()).await;
    };
    assert_records(|| finish(case), &["PUT /top/jars/refill []", "/{shelf}/jars/refill () 200 ()", "passed"]);
}
