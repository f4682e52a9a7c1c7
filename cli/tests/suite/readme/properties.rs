//! The manual says when a property fails as `dacapo list properties` does.

use std::{fmt::Write as _, fs};

use serde::Deserialize;

use super::pages::{Page, root};
use crate::support::{Scratch, run, stdout};

#[derive(Deserialize)]
struct Listed {
    name: String,
    scope: String,
    fails: String,
    sentence: String,
}

fn listed() -> Vec<Listed> {
    let text = stdout(&run(&Scratch::new("readme-properties"), &["list", "properties", "--json"]));
    text.lines().map(|line| serde_json::from_str(line).expect("is a property")).collect()
}

fn assert_is(page: &Page, text: &str) {
    if std::env::var_os("DACAPO_UPDATE_README").is_some() {
        fs::write(root().join(&page.0), text).expect("can be written");
    }
    assert!(page.text() == text, "{} is out of date; run this test with DACAPO_UPDATE_README=1", page.0);
}

#[test]
fn the_tables_of_properties_and_verdicts_are_made_from_the_list() {
    const HEAD: &str = "| property | judged for | fails | meaning |\n|---|---|---|---|\n";
    let (page, all) = (Page::of("docs/reference/properties.md"), listed());
    let mut text = page.text().split_once(HEAD).expect("it ends with the table").0.to_owned() + HEAD;
    for Listed { name, scope, fails, sentence } in all.iter().filter(|it| it.scope != "bank") {
        let [scope, fails] = [scope, fails].map(|it| if it.starts_with("--") { format!("`{it}`") } else { it.clone() });
        writeln!(text, "| `{name}` | {scope} | {fails} | {sentence} |").expect("a string takes it");
    }
    assert_is(&page, &text);

    let (page, mut text) = (Page::of("docs/reference/verdicts.md"), String::new());
    for line in page.text().lines() {
        let mut cells: Vec<&str> = line.split(" | ").collect();
        if let [name, fails, _, _] = &mut cells[..]
            && let Some(name) = name.strip_prefix("| `")
        {
            *fails = &all.iter().find(|it| it.name == name.trim_end_matches('`')).expect("is listed").fails;
        }
        text.extend([cells.join(" | ").as_str(), "\n"]);
    }
    assert_is(&page, &text);
}
