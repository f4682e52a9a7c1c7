//! The steps' programs in Python and TypeScript, and the payment in all three languages.

use std::{env, fs, path::Path, process::Command};

use dacapo_testkit::repeats;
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

/// What the guide's blocks in Python take as given, and what calls them.
const AROUND_BLOCKS: &str = r#"
from dacapo import Declined, Fixture, NewEvent, Request, Step
from fastapi import FastAPI
from pydantic import BaseModel

class Cart(BaseModel):
    items: list[str]

ROUTE

async def respond(submit, body, user, idempotency_key, headers):
    OTHER_FRAMEWORK

async def main():
    UNIT_TEST
    async with service:
        assert await respond(lambda step: submit(step, Cart(items=[])), {}, "ann", "first", {}) == {"number": 1}

asyncio.run(main())
"#;

/// Simulates the guide's workflow. `flags` is the first line of its workload.
fn assert_workflow_passes(directory: &Path, flags: &str) {
    let guide = step(GUIDE);
    save(directory, "invariants.lua", &guide.block("invariants").join("\n"));
    save(directory, "workload.lua", &format!("{flags}\n{}", guide.block("workload")[1..].join("\n")));
    assert_prints(&printed(dacapo(directory).args(["sim", "--seeds", repeats("1", "2")])), 0, &[]);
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
    let Some(python) = python_with(&["dacapo", "fastapi", "uvicorn"]) else { return };
    let (scratch, guide) = (scratch_for_programs("last-release-python"), step(GUIDE));
    save(&scratch, "shop.py", &guide.block("service").join("\n"));
    assert_workflow_passes(&scratch, &guide.block("workload")[0].replace(".venv/bin/python", &python));

    // The guide's other blocks take the place of the line that runs its first service.
    let block = |text: &str| example(GUIDE, "python", text);
    let rest = AROUND_BLOCKS
        .replace("ROUTE", &block("cart: Cart").replace("serve(app", "# serve(app"))
        .replace("OTHER_FRAMEWORK", &block("request = Request(").replace('\n', "\n    "))
        .replace("UNIT_TEST", &block("Fixture(service)").replace('\n', "\n    "));
    let stock = block("asyncio.run(service.run())").replace("asyncio.run(service.run())", &rest);
    let bus = bus(&scratch);
    assert_prints(&printed(Command::new(&python).args(["-c", &stock]).env("DACAPO_BUS", &bus.url)), 0, &[]);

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
    assert_prints(&printed(Command::new(client.join("node_modules/.bin/tsc")).current_dir(&*scratch)), 0, &[]);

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
