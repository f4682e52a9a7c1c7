//! What is judged and what is counted: idle clients and checkers, methods of HTTP, and mistakes in a workload.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

/// It wants its token for `/me`, refuses `/no`, and names the method in a header.
const SERVER: &str = r#"
import socket
listener = socket.create_server(("0.0.0.0", 80))
while True:
    with listener.accept()[0] as peer:
        method, path, rest = peer.recv(9999).decode().split(" ", 2)
        status = 401 if path == "/no" or (path == "/me" and "Bearer abc" not in rest) else 200
        body = "" if method == "HEAD" else '{"token":"abc"}'
        peer.sendall(f"HTTP/1.1 {status} X\r\nMethod: {method}\r\nContent-Length: 15\r\n\r\n{body}".encode())
"#;

const LOGIN: &str = "bus:workload(function() return { { service = 'app', path = '/login' } } end)\n";

/// `op F VALUE RESULT` prints an operation.
const OP: &str = r#"op() { printf '{"type":"%s","f":"%s","value":%s}\n' invoke $1 $2 ok $1 $3; }; "#;

/// Calm runs of the server.
struct Calm(Trial, String);

impl Calm {
    fn of(test: &str) -> Option<Self> {
        let trial = Trial::of(&format!("judging-{test}"));
        trial.write("app.py", SERVER);
        Some(Self(trial, format!("app={} -S app.py", python()?)))
    }

    fn run(&self, line: &str, more: &[&str]) -> (i32, String) {
        let own = ["--profile", "calm", "--lasting", "1s", "--program", &self.1];
        printed(&self.0, &[&line.split_whitespace().collect::<Vec<_>>(), &own[..], more].concat())
    }

    fn workload(&self, flags: &str, script: &str) -> (i32, String) {
        self.0.write("w.lua", script);
        self.run(&format!("sim -j 1 --no-shrink --stats --workload w.lua {flags}"), &[])
    }

    fn client(&self, line: &str, script: &str) -> (i32, String) {
        self.0.write("client.sh", &[OP, script].concat());
        self.run(line, &["--client", "c=/bin/bash client.sh"])
    }
}

#[test]
fn a_client_that_reaches_no_server_has_tested_nothing_unless_something_is_judged() {
    let Some(calm) = Calm::of("idle") else { return };
    let nothing = ["tested 0 operations", "no client has reached a server"];
    assert_prints(&calm.client("sim -n 1", ""), 3, &nothing);
    assert_prints(&calm.client("sim -n 1", "echo > /dev/tcp/app/81; echo > /dev/udp/app/81; true"), 3, &nothing);
    assert_prints(&calm.client("replay 1", ""), 0, &nothing[..1]);
    assert_prints(&calm.client("sim -n 1", "exec 3<> /dev/tcp/app/80; echo GET / x >&3; read <&3"), 0, &[]);
    for (field, code) in [("status", 3), ("text", 0)] {
        calm.0.write("w.lua", &format!("bus:invariant('fine', function(seen) return seen.{field} ~= 500 end)"));
        assert_prints(&calm.client("sim -n 1 --workload w.lua", "echo hello"), code, &[]);
    }
}

#[test]
fn a_checker_that_judges_nothing_is_no_pass_with_one_seed_and_an_unknown_function_is_named() {
    let Some(calm) = Calm::of("checker") else { return };
    let misspelt = "op put 1 1; op read null null";
    let words = ["the check `register` has judged nothing", "no checker knows the operation \"put\""];
    assert_prints(&calm.client("sim -n 1 --check register", misspelt), 3, &words);
    assert_prints(&calm.client("replay 1 --check register", misspelt), 0, &[]);
    assert_prints(
        &calm.client(
            "sim -n 1 --check register --strict",
            r#"echo '{"process":1,"type":"invoke","f":"ping"}'; op write 1 1; op read null 1.0"#,
        ),
        0,
        &["tested 3 operations", "\"ping\"", "no client has reached a server"],
    );
}

#[test]
fn any_method_is_sent_and_head_and_options_change_nothing() {
    let Some(calm) = Calm::of("methods") else { return };
    let asking = |method: &str, path: &str| {
        let script = format!(
            "bus:workload(function() return {{
               {{ service = 'app', method = 'HEAD', path = '/' }}, {{ service = 'app', method = 'OPTIONS', path = '/' }},
               {{ service = 'app', method = '{method}', path = '{path}' }}, {{ service = 'app', path = '/', after = {{ 3 }} }} }} end)
             bus:inspect(function(asked) return {{ asked[3] }} end)
             bus:invariant('arrives', function(seen) return not seen.headers or seen.headers.method == seen.method end)"
        );
        calm.workload("-n 1", &script)
    };
    assert_prints(&asking("PROPPATCH", "/"), 0, &["app PROPPATCH / 200: 2", "app HEAD / 200: 1"]);
    assert_prints(
        &asking("PATCH", "/no"),
        3,
        &["tested 3 operations", "changes something succeeded (PATCH /no got 401)"],
    );
    assert_prints(&asking("patch", "/"), 2, &["write one in capitals"]);
}

#[test]
fn requests_at_the_end_use_the_answers_of_the_workload() {
    let Some(calm) = Calm::of("login") else { return };
    for list in
        ["me(1), me(1)", "{ service = 'app', path = '/no' }, me(asked[1]), me(asked[1])", "asked[1], me(1), me(1)"]
    {
        let script = format!(
            "{LOGIN} local function me(login)
               return {{ service = 'app', path = '/me', after = {{ login }}, headers = {{ Authorization = 'Bearer ${{1.token}}' }} }}
             end
             bus:inspect(function(asked) return {{ {list} }} end)"
        );
        assert_prints(&calm.workload("-n 1", &script), 0, &["app GET /me 200: 2"]);
    }
    let never = "bus:inspect(function() return { { service = 'app', path = '/me', after = { 99 } } } end)";
    assert_prints(&calm.workload("-n 1", &[LOGIN, never].concat()), 3, &["no request at the end was sent"]);
}

#[test]
fn with_a_bus_an_invariant_gets_the_types_that_it_names() {
    let Some(calm) = Calm::of("named") else { return };
    for kind in ["answer", "end"] {
        let script = format!("{LOGIN}bus:invariant('f', function(seen) return seen.type ~= '{kind}' end)");
        assert_prints(&calm.workload("-n 1 --with-bus", &script), 1, &["VIOLATED f"]);
    }
}

#[test]
fn a_mistake_in_a_workload_is_a_usage_error_and_an_assertion_a_violation() {
    let Some(calm) = Calm::of("mistake") else { return };
    for (call, body, code, words) in [
        ("invariant", "return seen.bdoy.token", 2, "`f` fails: w.lua:2: attempt to index a nil value (field 'bdoy')"),
        ("at_the_end", "for _ in pairs(nil) do end", 2, "`f` fails: w.lua:2:"),
        ("sometimes", "return #seen.bdoy > 0", 2, "It was called with: {"),
        ("invariant", "assert(seen.status ~= 200)", 1, "VIOLATED f"),
        ("at_the_end", "return error('attempt to pay twice')", 1, "VIOLATED f"),
    ] {
        assert_prints(
            &calm.workload("-n 1", &format!("{LOGIN}bus:{call}('f', function(seen) {body} end)")),
            code,
            &[words],
        );
    }
    // The trial before a campaign asks for 20 operations.
    let late = "bus:workload(function(_, n) return { { service = 'app', path = '/' .. n } } end)
        bus:inspect(function(asked) return asked[1].path == '/20' or asked[2].path end)";
    assert_prints(&calm.workload("-n 1", late), 2, &["bus:inspect fails for this seed: w.lua:2:"]);
    let rare = "bus:workload(function() return { { service = 'app', path = math.random(4) > 1 and '/' or nil } } end)";
    assert_prints(&calm.workload("-n 20", rare), 2, &["bus:workload fails for this seed"]);
}

#[test]
fn with_a_bus_an_invariant_about_answers_sees_them_and_one_about_events_does_not() {
    let Some(calm) = Calm::of("bus") else { return };
    let script = format!(
        "{LOGIN} bus:invariant('a_of_events', function(event) assert(event.position > 0) end)
         local function is_answer(seen) return seen.type == 'answer' end
         bus:invariant('b_of_answers', function(seen) return not is_answer(seen) or seen.status ~= 200 end)"
    );
    assert_prints(&calm.workload("-n 1 --with-bus", &script), 1, &["VIOLATED b_of_answers"]);
}
