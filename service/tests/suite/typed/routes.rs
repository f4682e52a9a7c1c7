//! The errors, paths and time of routes.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use dacapo_service::typed::prelude::*;
use dacapo_testkit::Scratch;

use super::{logged::Log, on_a_bus::App};
use crate::common::Bus;

#[derive(Debug, thiserror::Error)]
enum FileError {
    #[error("the file is locked")]
    Locked,
    #[error("the index is damaged")]
    Damaged(#[source] std::num::ParseIntError),
}

#[derive(Serialize, Deserialize)]
enum FileEvent {
    Fetched { from: IpAddr },
}

impl Events for FileEvent {
    const PREFIX: &str = "file-";
}

fn open(_: &mut Step<()>, Path(name): Path<String>) -> Result<Response, Stop> {
    if name == "locked" {
        Err(FileError::Locked)?;
    }
    Ok(Response::json(200, &name.parse::<u8>().map_err(FileError::Damaged)?))
}

fn files() -> Typed<()> {
    Typed::new("files")
        .get("/files/{*rest}", |_: &mut Step<()>, Path(rest): Path<String>| Ok(Response::json(200, &rest)))
        .get("/open/{name}", open)
        .get("/tenant", |_: &mut Step<()>, request: Request, Query(query): Query<BTreeMap<String, String>>| {
            Ok(Response::json(200, &(request.parameter("tenant"), query)))
        })
        .get("/time", |step: &mut Step<()>| Ok(Response::json(200, &step.time())))
        .error_status(|error: &FileError| if let FileError::Locked = error { 423 } else { 500 })
}

#[test]
fn an_error_of_the_domain_chooses_its_status() {
    Fixture::of(files())
        .when_request("GET", "/open/locked", &())
        .then_status(423)
        .then_body(&BTreeMap::from([("error", "the file is locked")]));
}

#[test]
fn a_route_has_the_time_of_its_request() {
    let mut files = Fixture::of(files());
    let now = files.when_time_passes(Duration::from_secs(90)).now();
    files.when_request("GET", "/time", &()).then_body(&now);
}

#[test]
fn a_personal_field_that_could_not_be_forgotten_is_not_written() {
    let fetch = |step: &mut Step<()>, file: Id<FileEvent>, Json(from): Json<IpAddr>| {
        step.emit(&file, FileEvent::Fetched { from });
        Ok(Response::json(200, &()))
    };
    let files = Typed::new("files").personal(variant!(FileEvent::Fetched).personal(["from"])).post("/{id}", fetch);
    let mut files = Fixture::of(files);
    let body: serde_json::Value = files.when_request("POST", "/1", "192.0.2.1").then_status(500).body();
    assert!(body.to_string().contains("its personal field `from` cannot be read once it is forgotten"), "{body}");
}

#[tokio::test]
async fn mounted_paths_work_as_in_axum_and_a_500_is_logged_with_its_sources() {
    let (bus, data, log) = (Bus::start(), Scratch::new("routes"), Log::begin());
    let app = App::start(files(), &bus, &data, "one");
    assert_eq!(app.ask("GET", "/tenants/a/files/b/c%20d?rest=e", "").await, r#"200 "b/c d""#);
    assert_eq!(app.ask("GET", "/tenants/a/tenant?page=2", "").await, r#"200 ["a",{"page":"2"}]"#);
    assert_eq!(app.ask("GET", "/tenants/a/tenant?tenant=b&%7Btenant%7D=c", "").await, r#"200 ["a",{"tenant":"a"}]"#);
    assert!(app.ask("GET", "/open/x", "").await.starts_with("500"));
    assert!(log.has(r#"GET /open/{name} fails with 500: {"error":"the index is damaged: invalid digit"#));
}
