//! The rules of a fold, in campaigns: what they find, what they leave alone, and what a pass says that nothing judges.

mod real_log;

use std::{fs, path::Path};

use serde_json::Value;

use crate::support::{Scratch, code, run, stderr, stdout, write};

const STOCK: &str = include_str!("stock.lua");
const INVARIANTS: &str = include_str!("invariants.lua");
const ACTIONS: &str = r#"bus:actions({
  service = "stock",
  ids = { shelf = 2 },
  { "POST /shelves/{shelf}/add", { count = bus:int(0, 3) } },
  { "POST /shelves/{shelf}/take", { count = bus:int(1, 3) }, weight = 2 },
  { "POST /offers/{offer}", { shelf = "{shelf}", user = 1, name = "Ada" }, makes = "offer" },
  "GET /shelves/{shelf}",
})
require("invariants")
"#;

const OFF_BY_ONE: [&str; 2] = ["count_of(key) < data.count", "count_of(key) <= data.count"];
const DENIES_TOO_MUCH: [&str; 2] = ["count_of(shelf) > 0", "count_of(shelf) > 3"];

#[track_caller]
fn replaced(text: &str, [right, wrong]: [&str; 2]) -> String {
    assert_eq!(text.matches(right).count(), 1, "{right}");
    text.replace(right, wrong)
}

fn project(service: &str, invariants: &str) -> Scratch {
    let scratch = Scratch::new("rules");
    for (file, text) in [("services/stock.lua", service), ("invariants.lua", invariants), ("workload.lua", ACTIONS)] {
        write(&scratch, file, text);
    }
    scratch
}

/// Returns the output of a campaign, with single spaces.
#[track_caller]
fn campaign(project: &Path, flags: &str, exit: i32, parts: &[&str]) -> String {
    let output = run(project, &format!("sim -j1 {flags}").split(' ').collect::<Vec<_>>());
    let text = (stderr(&output) + &stdout(&output)).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(code(&output) == exit && parts.iter().all(|part| text.contains(part)), "{parts:?}: {text}");
    text
}

#[test]
fn a_correct_service_keeps_its_rules_through_all_faults_and_leaves_nothing_unjudged() {
    let project = project(STOCK, INVARIANTS);
    let seeds = format!("--operations 40 --seeds {}", dacapo_testkit::repeats(6, 200));
    let text = campaign(project.path(), &seeds, 0, &["verdicts of 6 rules"]);
    assert!(!text.contains("unjudged") && !text.contains("never ran") && !text.contains("warning"), "{text}");
    for faults in ["--profile restore", "--faults clock-step,clock-offset,duplicate-attempt", "--profile cluster"] {
        campaign(project.path(), &format!("{seeds} {faults}"), 0, &[]);
    }
}

#[test]
fn a_violation_names_the_id_the_request_the_states_and_the_route() {
    let project = project(&replaced(STOCK, OFF_BY_ONE), INVARIANTS);
    let parts = [
        "VIOLATED stock",
        r#"/take gets 409 {"error":"not enough"}; there is no reason to refuse it"#,
        "by its rule for POST /shelves/{shelf}/take. [invariants.lua:16]",
        "It reads shelf-shelf",
        "stock.lua:17",
        "plan 2 operations",
    ];
    campaign(project.path(), "--seeds 3", 1, &parts);
}

#[test]
fn each_kind_of_wrong_response_is_found() {
    for (mistake, said) in [
        (DENIES_TOO_MUCH, "is denied although its shelf has items"),
        // No state is read, so the log has no record of these two.
        (
            ["data.count < 1", "data.count < 2"],
            "/add gets 400 {\"error\":\"too few\"}; there is no reason to refuse it",
        ),
        (["bus:send(\"Added\"", "print(\"Added\""], "gets 200 {}; it must emit Added on shelf-shelf"),
        (["return 404, { error", "return 409, { error"], "it must get 404: there is no such shelf"),
        (["count = shelf.count,", "count = math.max(shelf.count, 1),"], "it shows count = 1 in place of 0"),
        (["os.time() + 60", "os.time() + 61"], "its Offered has lapses = "),
    ] {
        campaign(project(&replaced(STOCK, mistake), INVARIANTS).path(), "--seeds 3 --no-shrink", 1, &[said]);
    }
}

#[test]
fn a_response_meets_its_rule_although_a_receipt_listener_sends_something_else() {
    let replaces = "if status == 'inconsistent' then bus:send('Missed', 'misses', true, nil, {}) end";
    let listens = format!("{STOCK}bus:add_receipt_listener('Taken', function(status) {replaces} end)");
    let project = project(&listens, INVARIANTS);
    fs::write(project.join("workload.lua"), replaced(ACTIONS, ["shelf = 2", "shelf = { 1 }"])).expect("is written");
    campaign(project.path(), "--seeds 10 --no-shrink", 0, &["passed"]);
}

#[test]
fn a_get_with_a_rule_is_sent_at_the_end_for_each_id() {
    let project = project(&replaced(STOCK, ["count = shelf.count,", "count = 99,"]), INVARIANTS);
    let rare = ACTIONS.replace(r#""GET /shelves/{shelf}""#, r#"{ "GET /shelves/{shelf}", weight = 0.01 }"#);
    fs::write(project.join("workload.lua"), rare).expect("is written");
    campaign(project.path(), "--seeds 1 --operations 10", 1, &["it shows count = 99", "plan 1 operation"]);
}

#[test]
fn a_pass_names_the_lies_that_nothing_notices_and_the_rules_that_never_ran() {
    let weaker = replaced(INVARIANTS, [", as_of = request.time", ""]);
    let weaker = replaced(&weaker, [r#"request:emits("Added", "shelf-" .. id, request.body)"#, "request:shows()"]);
    let weaker = replaced(&replaced(&weaker, ["POST /offers/", "POST /ofers/"]), ["Opened =", "Closed ="]);
    let project = project(STOCK, &weaker);
    let lines = [
        "never ran Closed, POST /ofers/{offer}",
        "unjudged refusals of POST /offers/{id};",
        "events Opened; see docs/",
    ];
    campaign(project.path(), "--seeds 2", 0, &lines);
    let all = "unjudged POST /offers/{id}: a needless refusal POST /offers/{id}: a 2xx without events \
               POST /shelves/{id}/add: a 2xx without events GET /shelves/{id}: as_of events Opened see";
    campaign(project.path(), "--seeds 2 --stats", 0, &[all, "POST /ofers/{offer} 0 verdicts"]);

    let printed = stdout(&run(project.path(), &["sim", "--seeds", "2", "--json"]));
    let summary: Value = serde_json::from_str(printed.lines().last().unwrap()).unwrap();
    let lies = summary["lies"].as_array().unwrap().iter().filter(|lie| lie["kind"] == "wrong_field");
    let fields: Vec<String> = lies.map(|lie| format!("{} {}", lie["field"], lie["noticed"])).collect();
    assert_eq!(fields, [r#""as_of" 0"#, r#""count" 1"#]);
    assert!(summary["invariants"][0]["rules"][2]["judged"].as_u64() > Some(0), "{summary}");
}

#[test]
fn a_campaign_without_lies_names_the_routes_that_have_no_rule() {
    let project = project(STOCK, &replaced(INVARIANTS, ["POST /offers/", "POST /ofers/"]));
    campaign(
        project.path(),
        "--seed 2 --seeds 2",
        0,
        &["unjudged no rule, and no lie tried: POST /offers/{id} see docs"],
    );
}

#[test]
fn an_empty_table_demands_an_empty_list() {
    let service = replaced(STOCK, ["{ count = shelf.count, as_of = os.time() }", "{ 'stale' }"]);
    let project = project(&service, &replaced(INVARIANTS, ["{ count = shelf.count, as_of = request.time }", "{}"]));
    campaign(project.path(), "--seeds 1 --no-shrink", 1, &[r#"it shows ["stale"] in place of []"#]);
}

#[test]
fn functions_over_responses_and_folds_of_records_get_the_lies_too() {
    let older_forms = "
        bus:at_the_end('counts', function(_, responses)
          for _, it in ipairs(responses) do assert(it.method ~= 'GET' or (it.body.as_of or 0) == (it.body.as_of or 0) // 1) end
          for _, it in ipairs(responses) do assert(it.status ~= 409 or not it.path:find('/add')) end
        end)
        bus:invariant('offered_once', {
          by = function(event) return event.data.request and 'offer-' .. (event.data.request.parameters.id or '') or event.key end,
          on = {
            Offered = function(offer) offer.exists = true end,
            RequestAnswered = function(offer, event) assert(offer.exists or event.data.request.route ~= '/offers/{id}') end,
          },
        })";
    let text = campaign(
        project(STOCK, older_forms).path(),
        "--seeds 1 --stats",
        0,
        &["POST /shelves/{id}/take: a needless refusal"],
    );
    assert!(!text.contains("POST /offers/{id}: a") && !text.contains("/add: a needless"), "{text}");
    assert!(text.contains("/add: a 2xx without events"), "{text}");
}

#[test]
fn a_wrong_rule_is_refused_with_its_line() {
    for (mistake, said) in [
        (["POST /offers/{offer}", "/offers/{offer}"], "\"/offers/{offer}\" is no route"),
        (["POST /offers/{offer}", "GET /shelves/{other}"], "it has two rules for GET /shelves/"),
        (
            ["request:needs(not", "request.needs(not"],
            "invariants.lua:24: the arguments are wrong; write request:needs(",
        ),
        (["\"it exists\"", "\"it exists\", 200"], "with a status from 400 to 499"),
        (
            ["\"shelf-\" .. id, request.body)\n    end,\n    [\"POST", "7)\n    end,\n    [\"POST"],
            "with a text as the key",
        ),
        (["states:get(\"offer-\" .. id)", "states:get()"], "write states:get(id)"),
    ] {
        campaign(project(STOCK, &replaced(INVARIANTS, mistake)).path(), "--seeds 1 --no-shrink", 2, &[said]);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn the_requests_of_a_program_are_judged_however_little_the_log_knows_of_them() {
    use crate::support::{
        programs::python_with,
        trial::{Trial, assert_prints, printed},
    };
    let Some(python) = python_with(&["h11", "websockets"]) else { return };
    let trial = Trial::of("rules-python");
    let actions = ACTIONS.lines().filter(|line| !line.contains("offer") && !line.contains("GET"));
    trial.write("w.lua", &actions.collect::<Vec<_>>().join("\n").replace("int(0,", "int(1,"));
    let success = ["request:emits_nothing_else()", "request:emits_nothing_else() assert(request.status == 201)"];
    trial.write("invariants.lua", &replaced(INVARIANTS, success).replace("Offered = function() end,", ""));
    trial.write("gateway.py", include_str!("gateway.py"));
    let client = concat!("stock:PYTHONPATH=", env!("CARGO_MANIFEST_DIR"), "/../service/python");
    for (mode, spare, exit) in [("record", 0, 0), ("id", 0, 0), ("nothing", 0, 0), ("record", 1, 1), ("nothing", 1, 1)]
    {
        let program = format!("stock={python} -B gateway.py {mode} {spare}");
        let mut words = vec!["sim", "--with-bus", "--program", &program, "--variable", client, "--workload", "w.lua"];
        words.extend("--lasting 3s --settling 1s --operations 30 --seeds 1 -j1 --no-shrink".split(' '));
        assert_prints(
            &printed(&trial, &words),
            exit,
            &[if exit == 0 { "verdicts of 6 rules" } else { "/take gets 409" }],
        );
    }

    // A workload may repeat a request under one key, and name its caller.
    let repeats = "bus:workload(function()
          local function add(at) return { at = at, service = 'stock', method = 'POST', path = '/shelves/a/add', body = { count = 1 },
            headers = { ['Idempotency-Key'] = 'once', Caller = 'ada' } } end
          return { add(0.5), add(1.5) }
        end) require('invariants')";
    trial.write("w.lua", repeats);
    trial.write("invariants.lua", &replaced(INVARIANTS, ["request.body.count > 0", "request.caller == 'ada'"]));
    let program = format!("stock={python} -B gateway.py record 0");
    let mut words = vec!["sim", "--with-bus", "--program", &program, "--variable", client, "--workload", "w.lua"];
    words.extend("--profile calm --seeds 1 -j1 --no-shrink".split(' '));
    assert_prints(&printed(&trial, &words), 0, &["2 verdicts of 6 rules"]);
}

#[test]
fn a_failed_rule_is_located_at_its_own_line_behind_wrappers_and_before_helpers() {
    for objects in ["assert(false, 'is wrong')", "request:emits('Never', 'key')"] {
        let invariants = format!(
            "local function helper(request) {objects} end
            local function wrapped(rule) return function(...) rule(...) end end
            bus:invariant('stock', {{ rules = {{ ['POST /shelves/{{shelf}}/add'] = wrapped(function(_, request)
              helper(request)
            end) }} }})"
        );
        campaign(project(STOCK, &invariants).path(), "--seeds 1 --no-shrink", 1, &["/add. [invariants.lua:4]"]);
    }
}
