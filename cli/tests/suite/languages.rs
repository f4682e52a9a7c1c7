//! The scenarios of all four languages against a real bus, and the templates for Python and TypeScript.

#![cfg(target_os = "linux")]

mod puppet;

use std::process::Command;

use crate::support::{
    languages::{built, follow_readme, install_template, printed},
    programs::python_with,
    trial::assert_prints,
};

const DACAPO: &str = env!("CARGO_BIN_EXE_dacapo");
const RULES: &str = include_str!("../../../service/scenarios/README.md");
const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../service");
/// The puppet in Python starts over a hundred times, so its bytecode is kept, outside of the checkout.
const BYTECODE_CACHE: &str = concat!("pycache_prefix=", env!("CARGO_TARGET_TMPDIR"), "/bytecode");

/// Runs the scenarios but those that need a capability which the language is documented to lack.
///
/// CI runs only `part` of them. Rust has all, and the other three languages each have another sixth.
fn scenarios(python: &str, puppet: &[&str], language: &str, part: &str) {
    chosen_scenarios(python, puppet, language, ("SCENARIOS_PART", dacapo_testkit::repeats(part, "1/1")));
}

/// Runs the scenarios through an adapter. CI runs those of requests, and those of its start and its end.
fn adapter_scenarios(python: &str, puppet: &[&str], framework: &str) {
    let words = "requests. response_at_a_stop refuses_requests waits_for_its_bus was_given_up_ends";
    chosen_scenarios(python, puppet, framework, ("SCENARIOS", dacapo_testkit::repeats(words, "")));
}

fn chosen_scenarios(python: &str, puppet: &[&str], language: &str, (variable, choice): (&str, &str)) {
    let row = RULES.lines().find_map(|line| line.strip_prefix(&format!("| {language} | *")));
    let lacks =
        row.and_then(|row| row.strip_suffix("* |")).expect("service/scenarios/README.md says what the language lacks");
    let mut command = Command::new(python);
    // With these, each puppet would compile Python's library anew, or read all of the machine's certificates.
    command.env_remove("PYTHONDONTWRITEBYTECODE").env_remove("NODE_EXTRA_CA_CERTS");
    command.env(variable, choice);
    let ran = printed(command.arg(format!("{SOURCE}/scenarios.py")).arg(DACAPO).args(puppet));
    assert_prints(&ran, 0, &["OK: ", &format!("for lack of [{lacks}]")]);
}

#[test]
fn the_page_lists_the_rule_of_each_scenario_and_no_other() {
    let Some(python) = python_with(&["json"]) else { return };
    let (code, rules) = printed(Command::new(python).arg(format!("{SOURCE}/scenarios.py")).arg("--rules"));
    assert_eq!(code, 0, "{rules}");
    let (_, listed) = RULES.split_once("kept true by cli/tests/suite/languages.rs -->").expect("has the list");
    assert_eq!(
        listed.trim(),
        rules.trim(),
        "end service/scenarios/README.md with what `service/scenarios.py --rules` prints"
    );
}

#[test]
fn the_crate_for_rust_meets_the_scenarios() {
    puppet::play_if_asked();
    let Some(python) = python_with(&["json"]) else { return };
    let this = std::env::current_exe().expect("has a path").display().to_string();
    let puppet = [&this, "--quiet", "--nocapture", "--exact", "languages::the_crate_for_rust_meets_the_scenarios"];
    scenarios(&python, &puppet, "Rust", "1/1");
}

#[test]
fn a_script_in_lua_meets_the_scenarios() {
    let Some(python) = python_with(&["json"]) else { return };
    scenarios(&python, &[&python, "-S", &format!("{SOURCE}/lua/puppet.py")], "Lua", "1/6");
}

#[test]
fn the_client_for_python_meets_the_scenarios() {
    let Some(python) = python_with(&["h11", "websockets"]) else { return };
    scenarios(&python, &[&python, "-X", BYTECODE_CACHE, &format!("{SOURCE}/python/puppet.py")], "Python", "2/6");
}

#[test]
fn the_client_for_typescript_meets_the_scenarios() {
    let (Some(python), Some(built)) = (python_with(&["json"]), built()) else { return };
    scenarios(&python, &["node", &format!("{built}/typescript/dist/puppet.js")], "TypeScript", "3/6");
}

#[test]
fn the_adapter_for_fastapi_meets_the_scenarios() {
    let Some(python) = python_with(&["h11", "websockets", "fastapi", "uvicorn"]) else { return };
    let puppet = format!("{SOURCE}/python/puppet.py");
    adapter_scenarios(&python, &[&python, "-X", BYTECODE_CACHE, &puppet, "--fastapi"], "FastAPI");
}

#[test]
fn the_adapter_for_express_meets_the_scenarios() {
    let (Some(python), Some(built)) = (python_with(&["json"]), built()) else { return };
    adapter_scenarios(&python, &["node", &format!("{built}/typescript/dist/puppet.js"), "--express"], "Express");
}

#[test]
fn both_adapters_fit_their_frameworks() {
    let modules = ["websockets", "fastapi", "uvicorn", "httpx", "python_multipart"];
    let (Some(python), Some(built)) = (python_with(&modules), built()) else { return };
    let mut unittest = Command::new(python);
    unittest.args(["-B", "-m", "unittest", "discover", "-s", "tests", "-p", "test_fastapi*.py"]);
    assert_prints(&printed(unittest.current_dir(format!("{SOURCE}/python")).env("DACAPO", DACAPO)), 0, &["OK"]);
    assert_passes_in_node(&built, &["express", "express-runs", "express-repeats"]);
}

/// Runs these test files of the client for TypeScript, one after the other.
fn assert_passes_in_node(built: &str, names: &[&str]) {
    let mut node = Command::new("node");
    node.args(["--test", "--test-concurrency=1"]).env("DACAPO", DACAPO);
    node.args(names.iter().map(|name| format!("{built}/typescript/dist/tests/{name}.test.js")));
    assert_prints(&printed(&mut node), 0, &["fail 0", "skipped 0"]);
}

#[test]
fn the_runs_of_a_step_are_independent_and_whole_in_both_clients() {
    let (Some(python), Some(built)) = (python_with(&["h11", "websockets", "pydantic", "msgspec", "uvloop"]), built())
    else {
        return;
    };
    let unittest = ["-B", "-m", "unittest", "tests/test_steps.py"];
    assert_prints(&printed(Command::new(python).args(unittest).current_dir(format!("{SOURCE}/python"))), 0, &["OK"]);
    assert_passes_in_node(&built, &["steps", "instances", "second-runs"]);
}

/// Released programs rely on these rules, so they are judged whichever part of the scenarios runs above.
#[test]
fn both_clients_run_a_decision_once_and_keep_connections_only_on_request() {
    let (Some(python), Some(built)) = (python_with(&["h11", "websockets"]), built()) else { return };
    let (in_python, in_node) = (format!("{SOURCE}/python/puppet.py"), format!("{built}/typescript/dist/puppet.js"));
    for puppet in [vec![python.as_str(), "-B", &in_python], vec!["node", &in_node]] {
        let mut command = Command::new(&python);
        command.env("SCENARIOS", "a_repeated_decision_does_not_run connections_are_kept_only_on_request");
        command.arg(format!("{SOURCE}/scenarios.py")).arg(DACAPO).args(puppet);
        assert_prints(&printed(&mut command), 0, &["OK: 2 "]);
    }
}

/// A mistake in these rules costs money, so they too are judged whichever part of the scenarios runs above.
#[test]
fn lua_and_both_clients_speak_as_real_providers_do() {
    let (Some(python), Some(built)) = (python_with(&["h11", "websockets"]), built()) else { return };
    let (in_lua, in_python) = (format!("{SOURCE}/lua/puppet.py"), format!("{SOURCE}/python/puppet.py"));
    let in_node = format!("{built}/typescript/dist/puppet.js");
    for puppet in
        [vec![python.as_str(), "-S", &in_lua], vec![python.as_str(), "-B", &in_python], vec!["node", &in_node]]
    {
        let mut command = Command::new(&python);
        command.env("SCENARIOS", "providers.").arg(format!("{SOURCE}/scenarios.py")).arg(DACAPO).args(puppet);
        assert_prints(&printed(&mut command), 0, &["OK: "]);
    }
}

#[test]
fn the_parts_of_both_clients_work_without_a_bus() {
    let (Some(python), Some(built)) = (python_with(&["h11", "websockets", "pydantic", "gevent", "msgspec"]), built())
    else {
        return;
    };
    let unittest = ["-B", "-m", "unittest", "tests/test_parts.py"];
    assert_prints(&printed(Command::new(python).args(unittest).current_dir(format!("{SOURCE}/python"))), 0, &["OK"]);
    assert_passes_in_node(&built, &["parts"]);
}

#[test]
fn the_npm_package_loads_under_require_jest_and_esbuild() {
    let Some(built) = built() else { return };
    assert_passes_in_node(&built, &["package"]);
}

#[test]
fn the_template_for_python_leads_to_its_mistake() {
    follow_readme("python", "service.py", ["MISTAKE = False", "MISTAKE = True"]);
}

#[test]
fn the_template_for_typescript_is_built_and_passes_its_own_tests() {
    let Some(scratch) = install_template("typescript") else { return };
    assert!(scratch.join("stock/dist/service.js").is_file());
}
