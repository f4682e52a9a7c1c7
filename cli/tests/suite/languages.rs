//! The scenarios of all four languages against a real bus, and the templates for Python and TypeScript.

#![cfg(target_os = "linux")]

mod puppet;

use std::{fs, path::Path, process::Command};

use crate::support::{
    code, programs::python_with, run, scratch_for_programs, skip, stderr, stdout, trial::assert_prints,
};

const DACAPO: &str = env!("CARGO_BIN_EXE_dacapo");
const RULES: &str = include_str!("../../../service/scenarios/README.md");
const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../service");

/// What `service/build-clients` has built.
pub(crate) fn built() -> Option<String> {
    let folder = std::env::var("DACAPO_CLIENTS").ok();
    if folder.is_none() {
        skip("run `service/build-clients DIRECTORY`, and name that in DACAPO_CLIENTS");
    }
    folder
}

fn printed(command: &mut Command) -> (i32, String) {
    let output = command.output().expect("starts");
    (code(&output), stdout(&output) + &stderr(&output))
}

/// Runs all scenarios but those that need a capability which the language is documented to lack.
fn scenarios(python: &str, puppet: &[&str], language: &str) {
    let row = RULES.lines().find_map(|line| line.strip_prefix(&format!("| {language} | *")));
    let lacks =
        row.and_then(|row| row.strip_suffix("* |")).expect("service/scenarios/README.md says what the language lacks");
    let mut command = Command::new(python);
    // With these, each puppet would compile Python's library anew, or read all of the machine's certificates.
    command.env_remove("PYTHONDONTWRITEBYTECODE").env_remove("NODE_EXTRA_CA_CERTS");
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
fn the_crate_for_rust_meets_all_scenarios() {
    puppet::play_if_asked();
    let Some(python) = python_with(&["json"]) else { return };
    let this = std::env::current_exe().expect("has a path").display().to_string();
    let puppet = [&this, "--quiet", "--nocapture", "--exact", "languages::the_crate_for_rust_meets_all_scenarios"];
    scenarios(&python, &puppet, "Rust");
}

#[test]
fn a_script_in_lua_meets_all_scenarios() {
    let Some(python) = python_with(&["json"]) else { return };
    scenarios(&python, &[&python, "-S", &format!("{SOURCE}/lua/puppet.py")], "Lua");
}

#[test]
fn the_client_for_python_meets_all_scenarios() {
    let Some(python) = python_with(&["websockets"]) else { return };
    // The puppet starts over a hundred times, so its bytecode is kept, outside of the checkout.
    let cache = concat!("pycache_prefix=", env!("CARGO_TARGET_TMPDIR"), "/bytecode");
    scenarios(&python, &[&python, "-X", cache, &format!("{SOURCE}/python/puppet.py")], "Python");
}

#[test]
fn the_client_for_typescript_meets_all_scenarios() {
    let (Some(python), Some(built)) = (python_with(&["json"]), built()) else { return };
    scenarios(&python, &["node", &format!("{built}/typescript/dist/puppet.js")], "TypeScript");
}

#[test]
fn the_parts_of_both_clients_work_without_a_bus() {
    let (Some(python), Some(built)) = (python_with(&["websockets", "pydantic", "gevent"]), built()) else { return };
    let unittest = ["-B", "-m", "unittest", "tests/test_parts.py"];
    assert_prints(&printed(Command::new(python).args(unittest).current_dir(format!("{SOURCE}/python"))), 0, &["OK"]);
    let tests = format!("{built}/typescript/dist/tests/parts.test.js");
    assert_prints(&printed(Command::new("node").args(["--test", &tests])), 0, &["fail 0"]);
}

/// The indented lines below a heading.
fn commands(readme: &str, heading: &str) -> String {
    let section = readme.split("\n## ").find(|section| section.starts_with(heading)).expect("is there");
    section.lines().filter_map(|line| line.strip_prefix("    ")).collect::<Vec<_>>().join("\n")
}

fn in_shell(folder: &Path, built: &str, commands: &str) -> (i32, String) {
    let binaries = Path::new(DACAPO).parent().expect("is in a folder").display();
    let mut shell = Command::new("sh");
    shell.args(["-ec", commands]).current_dir(folder);
    shell.env("PATH", format!("{binaries}:{}", std::env::var("PATH").unwrap_or_default()));
    printed(shell.env("PACKAGES", format!("{built}/packages")))
}

/// Runs the commands of the order service's README, made short. `tools/nightly` runs them as they stand.
fn follow_orders(language: &str) {
    let Some(built) = built() else { return };
    let scratch = scratch_for_programs(&format!("orders-{language}"));
    let copied = Command::new("cp").arg("-r").arg(format!("{SOURCE}/../examples/orders/.")).arg(&*scratch).status();
    assert!(copied.expect("starts").success());
    let readme = fs::read_to_string(scratch.join("README.md")).expect("is there");
    let all = [language, "Simulate", "For real"].map(|heading| commands(&readme, heading)).join("\n");
    let short = all
        .replace("--seeds 100", "--seeds 1 --no-shrink")
        .replace("--kills 20 --outage 60", "--kills 3 --outage 1")
        .replace("venv .venv\n.venv/bin/pip", "venv --without-pip .venv\npython3 -m pip --python .venv");
    let said = ["charged_once_or_cancelled", "passed: every property held in 1 seed", "both tables equal the log"];
    assert_prints(&in_shell(&scratch, &built, &short), 0, &said);
}

#[test]
fn the_order_service_in_python_charges_once_simulated_and_for_real() {
    follow_orders("Python");
}

#[test]
fn the_order_service_in_typescript_charges_once_simulated_and_for_real() {
    follow_orders("TypeScript");
}

/// Runs the commands of the README with fewer seeds, and again with the mistake.
fn follow_readme(language: &str, file: &str, mistake: [&str; 2]) {
    // Who has built the clients has pip and npm.
    let Some(_) = built() else { return };
    let scratch = scratch_for_programs(&format!("template-{language}"));
    assert_eq!(code(&run(scratch.path(), &["new", "service", "stock", "--language", language])), 0);
    let folder = scratch.join("stock");
    let readme = fs::read_to_string(folder.join("README.md")).expect("is there");
    assert_prints(&in_shell(&folder, "", &commands(&readme, "Install")), 0, &[]);
    // `npm test` has run the whole build. From here on, only what has changed is compiled.
    let simulate = |build, seeds| {
        let short = commands(&readme, "Simulate").replace("npm run build\n", build).replace("--seeds 20", seeds);
        in_shell(&folder, "", &short)
    };
    assert_prints(&simulate("", "--seeds 2 --no-shrink"), 0, &["no_shelf_is_below_zero", "lane_order"]);

    let careful = fs::read_to_string(folder.join(file)).expect("is there");
    assert!(readme.contains(mistake[1]));
    fs::write(folder.join(file), careful.replace(mistake[0], mistake[1])).expect("can be written");
    let found = simulate("node_modules/.bin/tsc\n", "--seeds 20 --no-shrink -j1");
    assert_prints(&found, 1, &["VIOLATED no_shelf_is_below_zero", "Taken"]);
}

#[test]
fn the_template_for_python_leads_to_its_mistake() {
    follow_readme("python", "service.py", ["MISTAKE = False", "MISTAKE = True"]);
}

#[test]
fn the_template_for_typescript_leads_to_its_mistake() {
    follow_readme("typescript", "service.ts", ["MISTAKE = false", "MISTAKE = true"]);
}
