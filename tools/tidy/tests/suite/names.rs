//! Private names need no translation: a type is a noun, and no item is named in the words that the project once had for itself.

use std::collections::BTreeSet;

use crate::tree::{read, rust_files};

/// The manual says baseline, crash, report, receive, fix and incarnation.
const FORMER_WORDS: &str = "calm strike strikes struck tell tells told telling hear heard parcel speech dossier census objection \
                            ruling survey mishap deed deeds trouble life lives tend mend mended";

const IRREGULAR_PARTICIPLES: &str = "Told Heard Seen Known Sought Taken Kept Held Found Lost Met Sent Done Made Shown Said Given \
                                     Written Begun Drawn Chosen Broken Built Gone Spent Struck Torn Meant Lent Caught";

/// They only look like participles.
const NOUNS: [&str; 5] = ["Seed", "Need", "Feed", "Speed", "Shared"];

/// Its cases are called by texts, which users of the suite may name.
const CONFORMANCE: &str = "properties/src/conformance";

struct Item {
    file: String,
    kind: String,
    name: String,
    is_public: bool,
}

/// What a line declares: its keyword and its name.
fn declared(line: &str) -> Option<(&str, &str)> {
    let rest = line.trim_start();
    let rest = if rest.starts_with("pub(") { rest.split_once(") ")?.1 } else { rest.trim_start_matches("pub ") };
    let rest = rest.strip_prefix("const ").filter(|it| it.starts_with("fn ")).unwrap_or(rest);
    let (kind, rest) = rest.trim_start_matches("async ").trim_start_matches("unsafe ").split_once(' ')?;
    let name = rest.split(|sign: char| !sign.is_alphanumeric() && sign != '_').next()?;
    ["struct", "enum", "trait", "type", "fn", "const", "static", "mod"].contains(&kind).then_some((kind, name))
}

/// The items of the product, without those of its tests.
fn items() -> Vec<Item> {
    let mut items = Vec::new();
    for file in rust_files().iter().map(|path| path.display().to_string()) {
        let is_product = !["benches/", "examples/", "tools/", CONFORMANCE].iter().any(|it| file.starts_with(it));
        if !is_product || file.contains("/tests/") || file.ends_with("tests.rs") {
            continue;
        }
        let mut is_in_public_trait = false;
        for line in read(&file).lines().take_while(|line| *line != "mod tests {") {
            is_in_public_trait = line.starts_with("pub trait ") || (is_in_public_trait && line != "}");
            let Some((kind, name)) = declared(line) else { continue };
            // Within a function, the lines around a type say what it is.
            if line.starts_with(' ') && ["struct", "enum"].contains(&kind) {
                continue;
            }
            let is_public = is_in_public_trait || line.trim_start().starts_with("pub ");
            items.push(Item { file: file.clone(), kind: kind.to_owned(), name: name.to_owned(), is_public });
        }
    }
    items
}

fn is_bare_participle(name: &str) -> bool {
    let is_one_word = name.chars().skip(1).all(|letter| letter.is_ascii_lowercase());
    is_one_word
        && !NOUNS.contains(&name)
        && (name.ends_with("ed") || IRREGULAR_PARTICIPLES.split(' ').any(|it| it == name))
}

fn has_former_word(name: &str) -> bool {
    let mut words = String::new();
    for (letter, before) in name.chars().zip(" ".chars().chain(name.chars())) {
        words.extend((letter.is_uppercase() && before.is_lowercase()).then_some('_'));
        words.push(letter.to_ascii_lowercase());
    }
    words.split('_').any(|word| FORMER_WORDS.split(' ').any(|former| former == word))
}

#[test]
fn private_items_have_plain_names() {
    let items = items();
    // An implementation repeats the names of its trait.
    let public: BTreeSet<&str> = items.iter().filter(|item| item.is_public).map(|item| item.name.as_str()).collect();
    let is_obscure = |item: &&Item| {
        let is_type = ["struct", "enum", "trait"].contains(&item.kind.as_str());
        (is_type && !item.is_public && is_bare_participle(&item.name))
            || (has_former_word(&item.name) && !public.contains(item.name.as_str()))
    };
    let obscure: Vec<String> =
        items.iter().filter(is_obscure).map(|item| format!("{}: {}", item.file, item.name)).collect();
    assert!(obscure.is_empty(), "name these by what they hold or do, in the manual's words: {obscure:#?}");
}

#[test]
fn obscure_names_are_recognised() {
    assert_eq!(declared("pub(super) const fn tell_all(a: u8) {"), Some(("fn", "tell_all")));
    assert_eq!(["Asked", "Kept", "Seed", "AskedFor"].map(is_bare_participle), [true, true, false, false]);
    assert_eq!(["tell_all", "TOLD_MAX", "CalmRun", "lifetime"].map(has_former_word), [true, true, true, false]);
}
