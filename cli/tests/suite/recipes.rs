//! The recipes in both languages, each judged on a real bus by `examples/recipes/test_recipes.py`, and the guide's
//! rules for routes.

#![cfg(target_os = "linux")]

use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

use serde_json::json;

use crate::{
    readme::{pages::Page, payment},
    support::{
        Scratch, code, dacapo, free_port,
        languages::{built, printed},
        process::bus,
        programs::python_with,
        run,
        trial::assert_prints,
    },
};

const RECIPES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/recipes");

/// Runs a class of `test_recipes.py` on a new bus. `command` starts the recipe.
fn assert_passes(python: &str, class: &str, command: &[&str]) {
    let scratch = Scratch::new("recipe");
    let bus = bus(scratch.path());
    let mut tests = Command::new(python);
    tests.arg(format!("{RECIPES}/test_recipes.py")).arg(class).current_dir(scratch.path());
    tests.env("RECIPE", json!(command).to_string()).env("DACAPO_BUS", &bus.url).env("PORT", free_port().to_string());
    assert_prints(&printed(&mut tests), 0, &["\nOK\n"]);
}

/// Writes the JavaScript of a recipe into a folder, beside the packages that it imports. `.ci/run` checks its types.
fn compile(recipe: &str, built: &str, folder: &Path) {
    let (client, packages) = (format!("{built}/typescript"), folder.join("node_modules"));
    fs::create_dir(&packages).expect("can be made");
    symlink(&client, packages.join("dacapo")).expect("can be linked");
    for package in ["express", "libsql"] {
        symlink(format!("{client}/node_modules/{package}"), packages.join(package)).expect("can be linked");
    }
    fs::copy(format!("{RECIPES}/typescript/package.json"), folder.join("package.json")).expect("can be copied");
    let mut tsc = Command::new(format!("{client}/node_modules/.bin/tsc"));
    tsc.args(["--noCheck", "--noResolve", "--lib", "es5", "--target", "es2022", "--outDir", "."]);
    tsc.args(["--ignoreConfig", "--rootDir", &format!("{RECIPES}/typescript")]);
    tsc.arg(format!("{RECIPES}/typescript/{recipe}.ts")).current_dir(folder);
    assert_prints(&printed(&mut tsc), 0, &[]);
}

fn assert_passes_in_both_languages(recipe: &str, class: &str) {
    let (Some(python), Some(built)) = (python_with(&["dacapo", "starlette", "uvicorn"]), built()) else { return };
    assert_passes(&python, class, &[&python, &format!("{RECIPES}/python/{recipe}.py")]);

    let scratch = Scratch::new("recipe-typescript");
    compile(recipe, &built, scratch.path());
    assert_passes(&python, class, &["node", &format!("{}/{recipe}.js", scratch.path().display())]);
}

#[test]
fn a_webhook_counts_once_and_only_if_it_is_genuine() {
    assert_passes_in_both_languages("webhook", "Webhook");
}

#[test]
fn a_mail_is_sent_at_most_once() {
    assert_passes_in_both_languages("mail", "Mail");
}

#[test]
fn a_client_gets_the_result_of_one_saga_however_often_it_asks() {
    assert_passes_in_both_languages("checkout", "Checkout");
}

#[test]
fn an_order_is_paid_only_if_a_mock_of_stripe_has_charged_it() {
    assert_passes_in_both_languages("payment", "Payment");
}

#[test]
fn the_payment_in_rust_meets_the_same_mock() {
    payment::serve_if_asked();
    let Some(python) = python_with(&["json"]) else { return };
    let this = std::env::current_exe().expect("has a path").display().to_string();
    let (variable, test) = (format!("{}=1", payment::SERVES), "recipes::the_payment_in_rust_meets_the_same_mock");
    assert_passes(&python, "Payment", &["env", &variable, &this, "--nocapture", "--exact", test]);
}

#[test]
fn each_month_is_billed_once_on_its_day() {
    assert_passes_in_both_languages("monthly", "Monthly");
}

#[test]
fn an_outbox_is_published_once_and_in_order_despite_a_crash() {
    assert_passes_in_both_languages("outbox", "Outbox");
}

#[test]
fn the_page_shows_parts_of_the_programs() {
    let page = Page::of("docs/guides/recipes.md");
    for recipe in ["webhook", "mail", "checkout", "monthly", "outbox"] {
        for file in [format!("python/{recipe}.py"), format!("typescript/{recipe}.ts")] {
            let shown = page.block(&format!("part of {file}")).join("\n");
            let program = fs::read_to_string(format!("{RECIPES}/{file}")).expect("is there");
            assert!(program.contains(&shown), "{file} does not have {shown}");
        }
    }
}

#[test]
fn the_guides_rules_hold_for_the_template_and_find_each_mistake() {
    let scratch = Scratch::new("recipe-invariant");
    assert_eq!(code(&run(scratch.path(), &["new", "service", "stock", "--language", "lua"])), 0);
    let folder = scratch.join("stock");
    let save = |file: &str, text: &str| fs::write(folder.join(file), text).expect("can be written");
    let simulate = || printed(dacapo(&folder).args(["sim", "--seeds", "3", "--no-shrink"]));
    save("invariants.lua", &Page::of("docs/guides/invariants.md").block("rules in Lua").join("\n"));
    assert_prints(&simulate(), 0, &["passed: ", "verdicts of 2 rules"]);

    let service = fs::read_to_string(folder.join("services/stock.lua")).expect("is there");
    for (right, wrong, said) in [
        ("shelf.count < count", "shelf.count <= count", "there is no reason to refuse it"),
        (r#"bus:send("Taken""#, r#"bus:send("Added""#, "it must emit Taken"),
        ("return HTTP_CONFLICT", "return HTTP_OK", "it must get 409"),
    ] {
        assert!(service.contains(right), "{service}");
        save("services/stock.lua", &service.replace(right, wrong));
        assert_prints(&simulate(), 1, &["VIOLATED shelves", said]);
    }
}
