//! Lines as any hook may write them, and the hooks themselves on the small suites in `tests/hooks`.

use std::{env, fs, os::unix::fs::symlink, process::Command};

use dacapo_core::ServiceName;
use dacapo_testkit::{Scratch, skip};
use serde_json::{Value, json};

use super::*;
use crate::{run_request::HOOK_LINE, trials::record::Exchange};

fn read(lines: &[Value]) -> (Vec<Exchange>, Vec<String>) {
    let mut cases = Cases::default();
    for line in lines {
        cases.take(0, &line.to_string());
    }
    cases.finish()
}

fn exchange(worker: &str, target: &str, time_ms: u64) -> Vec<Value> {
    vec![
        json!({"dacapo_test": "request", "worker": worker, "id": 1, "method": "POST", "target": target, "time_ms": time_ms,
               "databases": ["test"]}),
        json!({"dacapo_test": "response", "worker": worker, "id": 1, "status": 200}),
    ]
}

fn jar(rows: &Value) -> Vec<Value> {
    vec![json!({"dacapo_test": "rows", "worker": "a", "kind": "mysql", "database": "test", "table": "jar",
                "columns": ["coins"], "rows": rows})]
}

fn fixture(exchange: &Exchange) -> Value {
    let Some(tables) = &exchange.context.fixture else { return Value::Null };
    tables.iter().map(|table| json!(table.rows)).collect()
}

#[test]
fn workers_may_interleave_and_each_case_stays_together() {
    let case = |worker: &str| vec![json!({"dacapo_test": "case", "worker": worker, "name": worker})];
    let failure = vec![json!({"dacapo_test": "outcome", "worker": "b", "passed": false})];
    let [first, second, third, fourth] =
        [("a", "/1"), ("b", "/2"), ("a", "/3"), ("b", "/4")].map(|it| exchange(it.0, it.1, 0));
    let (all, _) = read(&[case("a"), case("b"), first, second, third, failure, fourth].concat());
    let told: Vec<_> =
        all.iter().map(|it| (&*it.request.target, &*it.context.case, it.context.case_has_failed)).collect();
    assert_eq!(told, [("/1", "a", false), ("/3", "a", false), ("/2", "b", true), ("/4", "", false)]);
}

#[test]
fn a_later_request_has_a_fixture_only_if_the_test_has_changed_rows_or_its_clock() {
    let at = |time_ms| exchange("a", "/", time_ms);
    let lines = [jar(&json!([[1]])), at(0), at(5), jar(&json!([])), at(5), at(60_000), jar(&Value::Null), at(60_000)];
    let fixtures: Value = read(&lines.concat()).0.iter().map(fixture).collect();
    assert_eq!(fixtures, json!([[[[1]]], null, [[]], [[]], []]));
}

#[test]
fn a_wrong_line_costs_only_itself_and_its_note_has_no_value() {
    let others = vec![json!({"dacapo_test": "outcome", "passed": "secret"}), json!({"dacapo_test": "newer"})];
    let (all, notes) = read(&[others, jar(&json!([[1, 2]])), exchange("a", "/", 0)].concat());
    let reasons = ["a field is not a boolean", "a row of jar does not have one value for each column"];
    assert_eq!(notes, reasons.map(|why| format!("a line of a hook is left out: {why}")));
    assert_eq!(all.len(), 1);

    let many: Vec<Value> = (0..50).map(|n| json!({"dacapo_test": "note", "text": n.to_string()})).collect();
    assert_eq!(read(&many).1.len(), cases::NOTES_MAX + 1);
}

/// Runs a script natively with what its simulated host would have. Returns its output and its exchanges.
fn run(script: &str) -> (String, Vec<Exchange>) {
    let scratch = Scratch::new("hooks");
    let (hooks, events) = (scratch.join("hooks").display().to_string(), scratch.join("events"));
    let native = |text: &str| text.replace(FOLDER, &hooks);
    let code = CodeSpec::Command(vec!["-c".to_owned(), script.to_owned()]);
    let mut program = ProgramSpec::new(ServiceName::of("test"), 1, code);
    install(&mut program);
    for (path, bytes) in &program.files {
        let path = native(&path.to_string_lossy());
        fs::create_dir_all(Path::new(&path).parent().expect("is in a folder")).expect("can be made");
        fs::write(path, bytes).expect("can be written");
    }
    let suites = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/hooks")).expect("is there");
    for file in suites.flatten().filter(|it| it.path().is_file()) {
        fs::copy(file.path(), scratch.join(file.file_name())).expect("can be copied");
    }
    symlink(node_modules(), scratch.join("node_modules")).expect("can be made");
    fs::write(&events, "").expect("can be written");

    let CodeSpec::Command(words) = &program.code else { unreachable!("it was made as one") };
    let mut shell = Command::new("sh");
    shell.args(words.iter().map(|word| native(word))).current_dir(scratch.path());
    shell.envs(program.variables.iter().map(|(name, value)| (name, native(value))));
    let output = shell.env(EVENTS_VARIABLE, &events).env("TMPDIR", scratch.path()).output().expect("there is a shell");
    let mut cases = Cases::default();
    for line in fs::read_to_string(events).expect("is text").lines() {
        assert!(line.starts_with(HOOK_LINE), "{line}");
        let time_ms = serde_json::from_str::<Value>(line).expect("is JSON")["time_ms"].as_u64();
        cases.take(time_ms.unwrap_or(0) * 1_000, line);
    }
    let (exchanges, notes) = cases.finish();
    assert!(notes.is_empty(), "{notes:?}");
    (String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(), exchanges)
}

fn node_modules() -> String {
    format!("{}/hooks/node_modules", env::var("DACAPO_CLIENTS").unwrap_or_default())
}

fn python_with(package: &str) -> Option<String> {
    let python = env::var("DACAPO_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let script = format!("import importlib.util as it; assert it.find_spec('{package}') and it.find_spec('pytest')");
    let has_it = Command::new(&python).args(["-c", &script]).output().is_ok_and(|it| it.status.success());
    if !has_it {
        skip(&format!("{python} lacks {package} or pytest; install them, and name it in DACAPO_PYTHON"));
    }
    has_it.then_some(python)
}

/// All suites have the same two cases. `evidence` is that of the failing one: mocks, settings and forced authentication.
fn assert_records(script: &str, route: &str, evidence: &Value) -> Vec<Exchange> {
    assert_records_clients(1, script, route, evidence)
}

/// The script runs the two cases once for each of its clients.
fn assert_records_clients(clients: usize, script: &str, route: &str, evidence: &Value) -> Vec<Exchange> {
    let (output, all) = run(script);
    let parsed = |body: &[u8]| serde_json::from_slice::<Value>(body).unwrap_or_default();
    let mut told = Vec::new();
    for it in &all {
        let client = it.context.client.as_ref().expect("a hook has told it");
        assert_eq!((client.route.as_str(), it.answer.status), (route, 200), "{output}");
        assert!(it.answer.header("content-type").is_some_and(|kind| kind.contains("json")));
        told.push(json!([
            [it.context.case.rsplit([' ', '_']).next(), it.context.case_has_failed],
            [it.request.method, it.request.target, parsed(&it.request.body), parsed(&it.answer.body)],
            [fixture(it), client.written],
            [client.mocks, client.settings, client.forced_authentication],
        ]));
    }
    let (rows, none) = (json!([[[1, 5, {"hex": "00ff"}]]]), json!([[], [], false]));
    let expected = json!([
        [["deposits", false], ["POST", "/jars/1?by=a%20b", {"add": 1}, {"coins": 5}], [rows, ["jar"]], none],
        [["deposits", false], ["GET", "/jars/1", null, {"coins": 6}], [null, []], none],
        [["fails", true], ["GET", "/jars/1", null, {"coins": 5}], [rows, []], evidence],
    ]);
    assert_eq!(told.chunks(3).map(Value::from).collect::<Vec<_>>(), vec![expected; clients], "{script}: {output}");
    all
}

#[test]
fn djangos_client_is_recorded_with_uncommitted_rows_and_gets_a_csrf_token() {
    let Some(python) = python_with("rest_framework") else { return };
    let evidence = json!([["django_suite.audit"], ["LIMIT"], true]);
    let all = assert_records(&format!("{python} -m unittest django_suite"), "/jars/<id>", &evidence);
    let token = all[0].request.header("x-csrftoken").expect("it is added");
    assert_eq!(all[0].request.header("cookie"), Some(&*format!("csrftoken={token}")));
}

#[test]
fn flasks_client_is_recorded_with_the_file_of_each_case() {
    let Some(python) = python_with("flask") else { return };
    assert_records(
        &format!("{python} -m pytest flask_suite.py"),
        "/jars/<id>",
        &json!([["flask_suite.audit"], [], false]),
    );
}

#[test]
fn a_file_that_a_request_is_the_first_to_open_is_in_its_fixture() {
    let Some(python) = python_with("flask") else { return };
    let script = format!(
        "export JARS=jars.db
         {python} -c 'from flask_suite import *; sql(\"insert into jar values (1, 5, null)\")'
         {python} -c 'from flask_suite import *; test_deposits(app.test_client())'"
    );
    let (output, all) = run(&script);
    assert_eq!(all.iter().map(fixture).collect::<Value>(), json!([[[[1, 5, null]]], null]), "{output}");
    assert!(all[0].context.client.as_ref().is_some_and(|client| client.written.contains("jar")));
}

#[test]
fn a_request_to_an_https_url_is_marked_as_a_proxy_would_mark_it() {
    let Some(python) = python_with("starlette") else { return };
    let script = "
from starlette import responses, testclient
from werkzeug import Client, Response
for url in ['https://shop/', 'http://shop/']:
    Client(Response()).get(base_url=url)
    testclient.TestClient(responses.Response()).get(url)";
    let (output, all) = run(&format!("{python} -c \"{script}\""));
    let marks: Vec<_> = all.iter().map(|it| it.request.header("x-forwarded-proto")).collect();
    assert_eq!(marks, [Some("https"), Some("https"), None, None], "{output}");
}

#[test]
fn what_a_plugin_of_pytest_patches_is_no_mock() {
    let Some(python) = python_with("flask") else { return };
    let script = format!(
        "mkdir site-packages; mv plugin.py site-packages
         PYTHONPATH=site-packages {python} -m pytest -p plugin flask_suite.py"
    );
    assert_records(&script, "/jars/<id>", &json!([["flask_suite.audit"], [], false]));
}

#[test]
fn clients_over_asgi_are_recorded_with_their_overrides() {
    let Some(python) = python_with("fastapi") else { return };
    let evidence = json!([["dependency_overrides[user]"], [], true]);
    assert_records(&format!("{python} -m pytest asgi_suite.py"), "/jars/{id}", &evidence);
}

#[test]
fn supertest_fastify_and_hono_are_recorded_under_each_runner_also_if_a_script_sets_node_options() {
    if !Path::new(&node_modules()).exists() {
        return skip("install sim/programs/tests/hooks/package.json in the folder `hooks` of DACAPO_CLIENTS");
    }
    let mocked = json!([["a mock function"], [], false]);
    assert_records_clients(3, "npm run --no-update-notifier jest", "/jars/:id", &mocked);
    assert_records_clients(3, "node_modules/.bin/vitest run --no-cache vitest.test.mjs", "/jars/:id", &mocked);
    assert_records_clients(
        3,
        "NODE_OPTIONS=\"--no-deprecation\" node --test node.test.js",
        "/jars/:id",
        &json!([[], [], false]),
    );
}

#[test]
fn streams_pass_fastify_and_hono_and_a_request_by_socket_is_recorded_once() {
    if !Path::new(&node_modules()).exists() {
        return skip("install sim/programs/tests/hooks/package.json in the folder `hooks` of DACAPO_CLIENTS");
    }
    let (output, all) = run("node --no-warnings streams.mjs");
    assert_eq!(output, "ab\nc\nd\n");
    let recorded: Value = all.iter().map(|it| json!([it.request.target, it.request.body, it.answer.body])).collect();
    assert_eq!(recorded, json!([["/pieces", b"ab", b"ab"], ["/socket", b"c", b"c"], ["/endless", [], []]]));
}

#[test]
fn older_libraries_are_patched_without_a_note() {
    let Some(python) = python_with("sys") else { return };
    let script = format!(
        "mkdir starlette sqlalchemy; touch starlette/__init__.py sqlalchemy/__init__.py
         echo 'class _ASGIAdapter: app = None' >starlette/testclient.py; echo 'class Connection: pass' >sqlalchemy/engine.py
         {python} -c 'import sqlalchemy.engine, starlette.testclient as it; print(type(it._ASGIAdapter().app).__name__)'"
    );
    assert_eq!(run(&script).0, "Recorded\n");
}

#[test]
fn a_projects_own_sitecustomize_still_runs() {
    let Some(python) = python_with("sys") else { return };
    let check = "import sys, sitecustomize; print(sitecustomize.OWN, 'dacapo_hooks' in sys.modules)";
    let script = format!("mkdir own; echo OWN = 7 >own/sitecustomize.py; PYTHONPATH='own' {python} -c \"{check}\"");
    assert_eq!(run(&script).0, "7 True\n");
    assert_eq!(run(&format!("{python} -c pass")).0, "");
}

#[test]
fn the_example_of_the_manual_is_a_request_with_its_fixture() {
    let page =
        fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/hooks.md")).expect("is there");
    let lines: Result<Vec<Value>, _> = page.lines().filter(|it| it.starts_with(HOOK_LINE)).map(str::parse).collect();
    let (all, notes) = read(&lines.expect("is JSON"));
    assert_eq!((fixture(&all[0]), &*all[0].answer.body, notes.len()), (json!([[["1", "5"]]]), &b"{}"[..], 0));
}
