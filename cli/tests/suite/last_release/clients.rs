//! The steps' programs in Python and TypeScript, and the payment in all three languages.

use std::{env, fs, path::Path, process::Command};

use serde_json::json;

use super::{copy, example, rust::payment, save, step};
use crate::{
    readme::{pages::root, typescript::project},
    support::{
        Scratch, dacapo, free_port,
        languages::{built, printed},
        process::bus,
        programs::python_with,
        scratch_for_programs,
        trial::assert_prints,
    },
};

const GUIDE: &str = "python-and-typescript.md";

/// Simulates the guide's workflow. `flags` is the first line of its workload.
fn assert_workflow_passes(directory: &Path, flags: &str) {
    let guide = step(GUIDE);
    save(directory, "invariants.lua", &guide.block("invariants").join("\n"));
    save(directory, "workload.lua", &format!("{flags}\n{}", guide.block("workload")[1..].join("\n")));
    assert_prints(&printed(dacapo(directory).args(["sim", "--seeds", "2"])), 0, &[]);
}

/// Runs a payment on a real bus, against the recipes' mock of Stripe.
fn assert_payment_passes(python: &str, command: &[&str]) {
    let scratch = Scratch::new("last-release-payment");
    let bus = bus(&scratch);
    let mut tests = Command::new(python);
    tests.arg(root().join("examples/recipes/test_recipes.py")).arg("Payment").current_dir(&*scratch);
    tests.env("RECIPE", json!(command).to_string()).env("DACAPO_BUS", &bus.url).env("PORT", free_port().to_string());
    assert_prints(&printed(&mut tests), 0, &[]);
}

#[test]
fn the_programs_in_python_pass() {
    let Some(python) = python_with(&["dacapo", "starlette", "uvicorn"]) else { return };
    let (scratch, guide) = (scratch_for_programs("last-release-python"), step(GUIDE));
    save(&scratch, "shop.py", &guide.block("service").join("\n"));
    assert_workflow_passes(&scratch, &guide.block("workload")[0].replace(".venv/bin/python", &python));

    // The guide's unit test takes the place of the line that runs its first service.
    let unit_test = example(GUIDE, "python", "Fixture(service)").replace('\n', "\n    ");
    let main = format!("from dacapo import Fixture, NewEvent\nasync def main():\n    {unit_test}\nasyncio.run(main())");
    let stock = example(GUIDE, "python", "asyncio.run(service.run())").replace("asyncio.run(service.run())", &main);
    assert_prints(&printed(Command::new(&python).args(["-c", &stock])), 0, &[]);

    assert_payment_passes(&python, &[&python, &copy("programs/payment.py").to_string_lossy()]);
}

#[test]
fn the_programs_in_typescript_compile_and_pass() {
    let (Some(python), Some(built)) = (python_with(&["json"]), built()) else { return };
    let client = Path::new(&built).join("typescript");
    let (scratch, guide) = (project(&copy("templates/typescript"), &client), step(GUIDE));
    for (number, example) in [GUIDE, "timers.md"].iter().flat_map(|page| step(page).blocks_in("typescript")).enumerate()
    {
        save(&scratch, &format!("example-{number}.ts"), &example);
    }
    save(&scratch, "shop.ts", &guide.block("twin of the service").join("\n"));
    for file in ["given.d.ts", "payment.ts"] {
        fs::copy(copy("programs").join(file), scratch.join(file)).expect("is copied");
    }
    // The project's own release of TypeScript loads these types unasked.
    let mut compiler = Command::new(client.join("node_modules/.bin/tsc"));
    assert_prints(&printed(compiler.args(["--types", "node"]).current_dir(&*scratch)), 0, &[]);

    assert_workflow_passes(&scratch, &guide.block("twin of the flags")[0]);
    assert_payment_passes(&python, &["node", &scratch.join("dist/payment.js").to_string_lossy()]);
}

#[test]
fn the_payment_in_rust_passes() {
    const THIS_TEST: &str = "last_release::clients::the_payment_in_rust_passes";
    payment::serve_if_asked();
    let Some(python) = python_with(&["json"]) else { return };
    let (this, variable) = (env::current_exe().expect("has a path"), format!("{}=1", payment::SERVES));
    assert_payment_passes(&python, &["env", &variable, &this.to_string_lossy(), "--nocapture", "--exact", THIS_TEST]);
}
