//! What is learned from a recording, without any run.

#[cfg(all(target_os = "linux", not(elsewhere)))]
mod access_sets;

use dacapo_core::ServiceName;
use dacapo_harness::{basics::draw::Stream, plans::plan::Piece};
use serde_json::json;

use super::{
    learn::{TestModel, flows, routes},
    record::{Context, Exchange, REQUESTS_MAX, Remarks, har},
};
use crate::{
    observe::protocols::{http::Message, secrets::masked},
    program::{Program, ProgramSpec},
    script::{Answer, places::Places, request},
    system::{CodeSpec, HostSpec},
};

/// Of `METHOD PATH BODY`, and the body of its answer.
pub(super) fn exchange(request: &str, answer: &str) -> Exchange {
    let mut words = request.splitn(3, ' ').map(str::to_owned);
    let message = |body: String| Message { body_bytes: body.len() as u64, body: body.into(), ..Message::default() };
    let [method, target, body] = [(); 3].map(|()| words.next().unwrap_or_default());
    let request = Message { method, target, headers: vec![("host".into(), "localhost:8080".into())], ..message(body) };
    let answer = Message { status: 200, ..message(answer.to_owned()) };
    Exchange {
        service: ServiceName::of("app"),
        port: 80,
        request,
        answer,
        sent_us: 0,
        answered_us: 0,
        context: Context::default(),
    }
}

fn model(pairs: &[(&str, &str)]) -> TestModel {
    let exchanges: Vec<Exchange> = pairs.iter().map(|(request, answer)| exchange(request, answer)).collect();
    let mut model = TestModel::as_recorded(&exchanges, &[]).expect("no read is named");
    model.choose_targets(&[]);
    model
}

pub(super) fn hosts() -> Vec<HostSpec> {
    let spec = ProgramSpec::new(ServiceName::of("app"), 1, CodeSpec::Command(Vec::new()));
    Program { spec: ProgramSpec { published: vec![(8080, 80)], ..spec } }.hosts().collect()
}

#[test]
fn ids_and_tokens_flow_and_what_the_test_has_chosen_does_not() {
    let model = model(&[
        (r#"POST /users {"name":"annabelle"}"#, r#"{"id":1,"name":"annabelle","key":"a+b/c123456="}"#),
        ("POST /orders", r#"{"order":{"id":1},"link":"http://app/pay/9f8e7d6c5b"}"#),
        (r#"POST /users/1/orders/1/9f8e7d6c5b?key=a%2Bb%2Fc123456%3D {"user_id":1,"count":1,"by":"annabelle"}"#, ""),
    ]);
    let shown = |piece: &Piece| match piece {
        Piece::Flow { from, place, .. } => format!("<{}:{place}>", from[0]),
        other => request::plain(std::slice::from_ref(other)),
    };
    let last = model.request(3);
    assert_eq!(
        last.path.iter().chain(&last.body).map(shown).collect::<String>(),
        r#"/users/<1:body.id>/orders/<2:body.order.id>/<2:text.pay.0>?key=<1:body.key>{"user_id":<1:body.id>,"count":1,"by":"annabelle"}"#
    );
    assert!(request::plain(&last.path).ends_with("?key=a%2Bb%2Fc123456%3D"));
}

#[test]
fn routes_name_procedures_and_reads_by_post_are_recognised() {
    let expected = [
        ("GET /admin/v2/users/17", "GET /admin/v2/users/{id}", true),
        (r#"POST /users {"name":"admin"}"#, "POST /users", false),
        ("DELETE /admin/users/admin", "DELETE /admin/users/{id}", false),
        (r#"POST /graphql {"query":"{ orders { id } }"}"#, "POST /graphql (orders)", true),
        (r#"POST /graphql {"query":"mutation { pay(id: 1) }"}"#, "POST /graphql (pay)", false),
        (r#"POST /rpc {"jsonrpc":"2.0","method":"getTask"}"#, "POST /rpc (getTask)", true),
        (r#"POST /rpc {"jsonrpc":"2.0","method":"listen"}"#, "POST /rpc (listen)", false),
        ("POST /books/_search", "POST /books/_search", true),
        ("GET /logout", "GET /logout", false),
    ];
    let model = model(&expected.map(|(request, ..)| (request, "")));
    for (id, (_, route, is_read)) in (1..).zip(expected) {
        assert_eq!((model.step(id).route.as_str(), model.request(id).is_read), (route, is_read));
    }
}

#[test]
fn of_a_long_test_each_kind_is_tried_once_with_the_requests_that_it_needs() {
    let of_user = |n| {
        let user = (format!(r#"POST /users {{"name":"user-{n}"}}"#), format!(r#"{{"id":{n}}}"#));
        [user, (format!("PATCH /users/{n}"), String::new()), (format!("GET /users/{n}"), String::new())]
    };
    let last = (r#"POST /users/7/friends {"friend":"user-50"}"#.to_owned(), String::new());
    let all: Vec<_> = (1..=100).flat_map(of_user).chain([last]).collect();
    let model = model(&all.iter().map(|(request, answer)| (&**request, &**answer)).collect::<Vec<_>>());
    assert_eq!(model.targets, [1, 2, 301]);
    let slices = model.slices(301);
    assert_eq!((&slices[0].before, &slices[0].look), (&vec![19, 20, 148], &vec![150, 21]));
    assert_eq!(slices.iter().map(|trial| trial.before.len()).collect::<Vec<_>>(), [3, 200, 300]);
}

#[test]
fn a_browsers_file_loses_static_files_and_other_sites_and_a_damaged_one_names_its_entry() {
    let entry = |url: &str| {
        let headers = json!([{ "name": ":path", "value": "/" }, { "name": "Set-Cookie", "value": "a=1\nb=2" }]);
        json!({ "request": { "method": "GET", "url": url }, "response": { "status": 200, "headers": headers } })
    };
    let parse = |entries: Vec<_>| har::parse(&json!({ "log": { "entries": entries } }).to_string(), &hosts());
    let urls = ["http://localhost:8080/a?b#c", "http://localhost:8080/a.css?v=1", "https://cdn.example/x", "data:,x"];
    let (exchanges, Remarks { notes, .. }) = parse(urls.map(entry).into()).expect("it is a HAR");
    let [Exchange { port: 80, request, answer, .. }] = &exchanges[..] else { panic!("{exchanges:?}") };
    assert_eq!((request.target.as_str(), answer.headers.len(), notes.len()), ("/a?b", 2, 2));
    let (_, Remarks { omitted, .. }) = parse(vec![entry(urls[0]), json!({})]).expect("one entry is whole");
    assert!(omitted.first_gap().is_some_and(|gap| gap.starts_with("entry 2 of a HAR file")));
    for (entries, why) in [
        (vec![json!({})], "entry 1 of a HAR file is left out"),
        (vec![entry("http://localhost:3000/")], "only to localhost:3000"),
        (vec![entry(urls[0]); REQUESTS_MAX + 1], "more than 5000 requests"),
    ] {
        assert!(parse(entries).expect_err(why).contains(why));
    }
}

#[test]
fn the_files_of_a_folder_follow_each_other_as_they_began() {
    let folder = dacapo_testkit::Scratch::new("archives");
    let write = |name: &str, text: &str| {
        let file = folder.join(name);
        std::fs::create_dir_all(file.parent().expect("has one"))
            .and_then(|()| std::fs::write(file, text))
            .expect("is written");
    };
    let at = |path: &str, sent_us| Exchange { sent_us, answered_us: sent_us, ..exchange(&format!("POST {path}"), "") };
    assert!(har::read(&folder, &hosts()).expect_err("it is empty").contains("without a file"));
    write("a/test.har", &har::write(&[at("/third", 2_000)]));
    write("b.har", &format!("\u{feff}{}", har::write(&[at("/first", 1_000), at("/second", 3_000)])));
    write("idle.har", &har::write(&[]));
    write(".dacapo/test.har", "{");
    let (exchanges, _) = har::read(&folder, &hosts()).expect("all are whole");
    assert_eq!(exchanges.iter().map(|it| &it.request.target).collect::<Vec<_>>(), ["/first", "/second", "/third"]);
    write("cut.har", "{");
    assert!(har::read(&folder, &hosts()).expect_err("one is cut").contains("cut.har: it is no JSON"));
}

#[test]
fn any_bytes_survive_the_file_and_the_flows() {
    #[rustfmt::skip]
    const PARTS: [&[u8]; 20] = [
        b"\xff", "ä".as_bytes(), b"\"", b"'", b"\\", b"<input name=", b" value=", b">", b"<", b"password", b"=", b":", b"/", b"&",
        b"id", b"1", b"a1b2c3d4e5", b"\r\n", b" ", b"{",
    ];
    for seed in 0..300 {
        let mut stream = Stream::new(seed, "bodies");
        let mut exchanges = vec![exchange("POST /", ""); 3];
        for message in exchanges.iter_mut().flat_map(|it| [&mut it.request, &mut it.answer]) {
            message.body = (0..stream.between(0, 25)).flat_map(|_| stream.pick(&PARTS).to_vec()).collect();
            message.body_bytes = message.body.len() as u64;
            assert!(
                !masked(
                    &format!("{} a1b2c3d4e5", String::from_utf8_lossy(&message.body)),
                    &["a1b2c3d4e5".to_owned()].into()
                )
                .ends_with("e5")
            );
        }
        assert_eq!(har::parse(&har::write(&exchanges), &hosts()).expect("it is ours").0, exchanges, "seed {seed}");
        for (request, exchange) in flows::requests(&exchanges, &[false; 3]).iter().zip(&exchanges) {
            let bodies = [request::filled(&request.body, &mut |_, _| None), exchange.request.body.clone()];
            let [sent, recorded] = bodies.map(|body| percent_encoding::percent_decode(&body).collect::<Vec<u8>>());
            assert_eq!(sent, recorded, "seed {seed}");
        }
    }
}

#[test]
fn the_ids_that_a_request_has_written_out_are_known() {
    let model = model(&[
        (r#"POST /orders/1?page=2&user_id=3 {"qty":4,"tag_ids":[5]}"#, ""),
        (r#"POST / {"jsonrpc":"2.0","id":6,"method":"pay","params":[7]}"#, ""),
    ]);
    assert_eq!([1, 2].map(|id| Vec::from_iter(request::fixed_ids(model.request(id)))), [vec![1, 3, 5], vec![7]]);
}

#[test]
fn an_item_of_a_list_is_found_by_its_name_and_a_short_code_by_its_field() {
    let model = model(&[
        ("GET /items", r#"[{"id":"a1a1a1a1","name":"milk"},{"id":"b2b2b2b2","name":"tea"}]"#),
        ("POST /links", r#"{"id":4,"code":"c3c3c3"}"#),
        (r#"POST /items/b2b2b2b2?code=c3c3c3 {"link":4,"count":4}"#, ""),
    ]);
    let answers = [r#"[{"id":"new","name":"tea"},{"id":"other","name":"milk"}]"#, r#"{"id":9,"code":"d4"}"#];
    let value = &mut |from: &[u32], place: &str| {
        Places::of(&Answer { body: answers[from[0] as usize - 1].into(), ..Answer::default() }).at(place)
    };
    let sent = [&model.request(3).path, &model.request(3).body].map(|pieces| request::filled(pieces, value)).concat();
    assert_eq!(String::from_utf8_lossy(&sent), r#"/items/new?code=d4{"link":9,"count":4}"#);
}

#[test]
fn each_action_of_a_route_is_tried_and_no_detour_is() {
    let mut all = ["open", "buy", "buy", "moved"].map(|it| exchange(&format!(r#"POST /api {{"action":"{it}"}}"#), ""));
    all[3].answer.status = 307;
    let mut model = TestModel::as_recorded(&all, &[]).expect("no read is named");
    model.choose_targets(&[]);
    assert_eq!(model.targets, [1, 2]);
}

#[test]
fn uploads_to_one_path_are_told_apart_by_their_action() {
    let exchanges = ["add", "remove"].map(|action| {
        let form = format!("--x\r\nContent-Disposition: form-data; name=\":action\"\r\n\r\n{action}\r\n--x--\r\n");
        let mut upload = exchange(&format!("POST / {form}"), "");
        upload.request.headers.push(("content-type".into(), "multipart/form-data; boundary=x".into()));
        upload
    });
    assert_eq!(routes::of(&exchanges), ["POST / (add)", "POST / (remove)"]);
}

#[test]
fn entries_follow_their_true_times_whatever_their_zones() {
    let entry = |(path, time): (&str, &str)| {
        let request = json!({ "method": "POST", "url": format!("http://app{path}") });
        json!({ "startedDateTime": format!("2026-03-01T{time}"), "request": request, "response": { "status": 200 } })
    };
    let entries = [("/4", "05:00:03-0500"), ("/3", "10:00:02"), ("/2", "10:00:01Z"), ("/1", "15:30:00.5+05:30")];
    let text = json!({ "log": { "entries": entries.map(entry) } }).to_string();
    let (exchanges, _) = har::parse(&text, &hosts()).expect("it is a HAR");
    assert_eq!(exchanges.iter().map(|it| it.request.target.as_str()).collect::<String>(), "/1/2/3/4");
    assert_eq!(exchanges[1].sent_us, 500_000);
}

#[test]
fn cookies_repeated_headers_and_compressed_bodies_are_sent_as_recorded() {
    let mut sent = exchange("POST /b?at=a1:b2:c3:d4", "");
    let headers = [("cookie", "a=1;b;  c=="), ("x-tag", "1"), ("x-tag", "2"), ("content-encoding", "gzip")];
    sent.request.headers = headers.map(|(name, value)| (name.into(), value.into())).into();
    let mut packer = flate2::read::GzEncoder::new(&b"{}"[..], flate2::Compression::fast());
    std::io::copy(&mut packer, &mut sent.request.body).expect("it is in memory");
    let again = &flows::requests(&[exchange("POST /a", r#"{"at":"a1:b2:c3:d4"}"#), sent.clone()], &[false; 2])[1];
    let headers: Vec<_> = again.headers.iter().map(|(name, value)| (name.clone(), request::plain(value))).collect();
    assert_eq!((request::plain(&again.path), headers), (sent.request.target, sent.request.headers));
    assert_eq!(request::filled(&again.body, &mut |_, _| None), sent.request.body);
}
