//! The recipes in both languages, each judged on a real bus by `examples/recipes/test_recipes.py`, and the guide's
//! invariants about responses.

#![cfg(target_os = "linux")]

use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

use serde_json::json;

use crate::{
    readme::pages::Page,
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

/// Adds an invariant of the guide to the template for Lua. It must hold until `right` is replaced by `wrong`.
fn assert_finds_mistake(invariant: &str, right: &str, wrong: &str) {
    let scratch = Scratch::new("recipe-invariant");
    assert_eq!(code(&run(scratch.path(), &["new", "service", "stock", "--language", "lua"])), 0);
    let folder = scratch.join("stock");
    let read = |file: &str| fs::read_to_string(folder.join(file)).expect("is there");
    let save = |file: &str, text: &str| fs::write(folder.join(file), text).expect("can be written");
    let simulate = || printed(dacapo(&folder).args(["sim", "--seeds", "5", "--no-shrink"]));

    let shown = Page::of("docs/guides/invariants.md").block(&format!("invariant {invariant}")).join("\n");
    save("workload.lua", &format!("{}\n{shown}\n", read("workload.lua")));
    assert_prints(&simulate(), 0, &["passed: ", invariant]);

    let service = read("services/stock.lua");
    assert!(service.contains(right), "{service}");
    save("services/stock.lua", &service.replace(right, wrong));
    assert_prints(&simulate(), 1, &[&format!("VIOLATED {invariant}")]);
}

#[test]
fn the_guides_invariant_finds_a_refusal_without_a_reason() {
    assert_finds_mistake("refused_only_without_stock", "shelf.count < count", "shelf.count <= count");
}

#[test]
fn the_guides_invariant_finds_a_2xx_with_another_event() {
    assert_finds_mistake("accepted_take_has_its_event", r#"bus:send("Taken""#, r#"bus:send("Added""#);
}

#[test]
fn the_guides_check_finds_a_2xx_without_any_event() {
    assert_finds_mistake("each_2xx_has_its_event", "return HTTP_CONFLICT", "return HTTP_OK");
}
