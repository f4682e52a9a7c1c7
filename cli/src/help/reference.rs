//! Generates the manual's reference of commands from the command line's types. Nothing in it depends on the terminal, the
//! environment or the version. The part of the page above its marker is not generated.
//!
//! The page repeats nothing: a flag or a note that an earlier verb has word for word becomes a link to that verb.

use std::{collections::BTreeMap, env, fs, path::Path};

use clap::{Arg, Command, CommandFactory as _};
use dacapo_terminal::arguments::default_bus;

use super::{GROUPS, full_layout};
use crate::arguments::Arguments;

const PAGE: &str = "docs/reference/commands.md";
const REWRITE_CMD: &str = "DACAPO_UPDATE_README=1 tools/test dacapo help::reference";

/// The verbs that only contributors need. The page leaves their flags to `--help`.
const SELF_TESTS: [&str; 3] = ["dacapo search", "dacapo crash", "dacapo bugs planted"];

/// The rows and notes that the page has so far, each with the anchor of its section.
type Anchors = BTreeMap<String, String>;

#[test]
fn the_page_of_commands_is_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(PAGE);
    let page = fs::read_to_string(&path).unwrap().replace("\r\n", "\n");
    let marker = format!("<!-- The rest is generated: {REWRITE_CMD} -->");
    let (introduction, _) = page.split_once(&marker).expect("the page has its marker");
    let current = format!("{introduction}{marker}\n\n{}\n", blocks().join("\n\n"));
    if env::var_os("DACAPO_UPDATE_README").is_some() {
        return fs::write(path, current).unwrap();
    }
    let difference = page.lines().zip(current.lines()).find(|(old, new)| old != new);
    assert!(page == current, "{PAGE} is out of date; run `{REWRITE_CMD}`\n{difference:#?}");
}

#[test]
fn help_texts_stay_text_in_markdown() {
    assert_eq!(markdown("with --seed, a*b <c> `d* --e`"), r"with `--seed`, a\*b \<c> `d* --e`");
    assert_eq!(row("`A|B`", "one\n\ntwo"), r"| `A\|B` | one<br>two |");
}

/// The headings, paragraphs and tables of the page.
fn blocks() -> Vec<String> {
    let mut root = full_layout(Arguments::command()).disable_help_subcommand(true);
    root.build();
    let groups = GROUPS.iter().copied().chain([("Migrate", ["serviced"].as_slice())]);
    let mut overview = vec![row("task", "commands"), "|---|---|".to_owned()];
    let mut sections = Vec::new();
    let mut anchors = Anchors::new();
    for (title, verbs) in groups {
        let links: Vec<String> = verbs.iter().map(|verb| format!("[`{verb}`](#dacapo-{verb})")).collect();
        overview.push(row(title, &links.join(", ")));
        for verb in verbs {
            sections.extend(section(root.find_subcommand(verb).unwrap(), &mut anchors));
        }
    }
    let mut blocks = vec!["## All commands".to_owned(), overview.join("\n")];
    blocks.extend(["## Global flags".to_owned(), table(root.get_arguments())]);
    blocks.extend(sections);
    blocks
}

/// The blocks of a verb, and of the verbs below it.
fn section(verb: &Command, anchors: &mut Anchors) -> Vec<String> {
    let name = verb.get_bin_name().unwrap();
    let about = verb.get_long_about().or(verb.get_about()).unwrap().to_string();
    let mut blocks = vec![format!("## {name}"), sentence(&about)];
    if SELF_TESTS.contains(&name) {
        blocks.push("It tests Dacapo itself. `--help` has its flags.".to_owned());
        return blocks;
    }
    let anchor = name.replace(' ', "-");
    blocks.push(format!("```text\n{}\n```", verb.clone().render_usage()));
    blocks.extend(flag_blocks(verb, &anchor, anchors));
    let text = notes(verb).join("\n\n");
    if let Some(earlier) = anchors.get(&text) {
        blocks.push(format!("[The notes above](#{earlier}) apply here too."));
    } else if !text.is_empty() {
        anchors.insert(text.clone(), anchor);
        blocks.push(text);
    }
    for below in verb.get_subcommands().filter(|below| !below.is_hide_set()) {
        blocks.extend(section(below, anchors));
    }
    blocks
}

/// The tables of a verb's own flags, and links to those that it shares with earlier verbs.
fn flag_blocks(verb: &Command, anchor: &str, anchors: &mut Anchors) -> Vec<String> {
    let mut blocks = Vec::new();
    let mut links = Vec::new();
    for (heading, flags) in by_heading(verb) {
        let mut own = Vec::new();
        for flag in flags {
            let first_anchor = anchors.entry(flag_row(flag)).or_insert_with(|| anchor.to_owned());
            let is_in_earlier_verb = first_anchor.as_str() != anchor;
            match flag.get_long() {
                Some(long) if is_in_earlier_verb => links.push(format!("[`--{long}`](#{first_anchor})")),
                _ => own.push(flag),
            }
        }
        if !own.is_empty() {
            blocks.extend(heading.map(|heading| format!("### {}: {heading}", verb.get_name())));
            blocks.push(table(own.into_iter()));
        }
    }
    if !links.is_empty() {
        blocks.push(format!("Shared flags: {}.", links.join(", ")));
    }
    blocks
}

/// The flags of a verb under their headings, without those that every verb has.
fn by_heading(verb: &Command) -> Vec<(Option<&str>, Vec<&Arg>)> {
    let is_shown = |flag: &&Arg| !flag.is_hide_set() && !["help", "json"].contains(&flag.get_id().as_str());
    let mut flags: Vec<&Arg> = verb.get_arguments().filter(is_shown).collect();
    flags.sort_by_key(|flag| !flag.is_positional());
    let mut groups = vec![(None, Vec::new())];
    for flag in flags {
        match groups.iter_mut().find(|(heading, _)| *heading == flag.get_help_heading()) {
            Some((_, group)) => group.push(flag),
            None => groups.push((flag.get_help_heading(), vec![flag])),
        }
    }
    groups
}

fn table<'a>(flags: impl Iterator<Item = &'a Arg>) -> String {
    let mut rows = vec![row("argument", "meaning"), "|---|---|".to_owned()];
    rows.extend(flags.map(flag_row));
    rows.join("\n")
}

fn flag_row(flag: &Arg) -> String {
    row(&spellings(flag), &meaning(flag))
}

fn row(left: &str, right: &str) -> String {
    let cell = |text: &str| text.replace('|', r"\|").replace("\n\n", "\n").replace('\n', "<br>");
    format!("| {} | {} |", cell(left), cell(right))
}

fn spellings(flag: &Arg) -> String {
    let mut all = vec![format!("`{flag}`")];
    all.extend(flag.get_short().map(|letter| format!("`-{letter}`")));
    all.extend(flag.get_visible_aliases().into_iter().flatten().map(|alias| format!("`--{alias}`")));
    all.join(", ")
}

/// The text of a flag, its values and its default, in lines.
fn meaning(flag: &Arg) -> String {
    let mut text = flag.get_long_help().or(flag.get_help()).unwrap().to_string();
    let mut default = declared_default(flag);
    // A default that the help text describes replaces the declared one.
    if let Some((before, rest)) = text.split_once(" [default: ") {
        let (described, after) = rest.split_once(']').expect("the bracket is closed");
        default = Some(described.to_owned());
        text = format!("{before}{after}");
    }
    let mut lines: Vec<String> = text.split("\n\n").map(sentence).collect();
    let mut bare_values = Vec::new();
    for value in flag.get_possible_values().iter().filter(|value| !value.is_hide_set()) {
        match value.get_help() {
            Some(help) => lines.push(sentence(&format!("`{}`: {help}", value.get_name()))),
            None => bare_values.push(format!("`{}`", value.get_name())),
        }
    }
    if !bare_values.is_empty() {
        lines.push(format!("One of {}.", bare_values.join(", ")));
    }
    lines.extend(default.map(|default| sentence(&format!("Default: {default}"))));
    lines.join("\n")
}

fn declared_default(flag: &Arg) -> Option<String> {
    let value = flag.get_default_values().first().filter(|_| flag.get_action().takes_values())?.to_string_lossy();
    let is_default_bus = flag.get_id() == "bus" && ["http", "ws"].iter().any(|scheme| value == default_bus(scheme));
    Some(if is_default_bus { "port 7171 of `127.0.0.1`".to_owned() } else { format!("`{value}`") })
}

/// The paragraphs below the flags. A paragraph with an indented line keeps its layout.
fn notes(command: &Command) -> Vec<String> {
    let Some(text) = command.get_after_long_help().or(command.get_after_help()) else { return Vec::new() };
    let block = |paragraph: &str| {
        let has_layout = paragraph.lines().any(|line| line.starts_with(' '));
        if has_layout { format!("```text\n{paragraph}\n```") } else { markdown(paragraph) }
    };
    text.to_string().split("\n\n").map(block).collect()
}

fn sentence(text: &str) -> String {
    format!("{}.", markdown(text).trim_end_matches('.'))
}

/// Marks flags as code, and escapes what Markdown would interpret. What is code already stays as it is.
fn markdown(text: &str) -> String {
    let mut parts: Vec<String> = text.split('`').map(str::to_owned).collect();
    // Between backticks, prose and code alternate.
    for prose in parts.iter_mut().step_by(2) {
        *prose = prose.split_inclusive(char::is_whitespace).map(markdown_word).collect();
    }
    parts.join("`")
}

fn markdown_word(word: &str) -> String {
    if word.starts_with("--") {
        let flag = word.trim_end_matches(|letter: char| !letter.is_alphanumeric());
        return format!("`{flag}`{}", &word[flag.len()..]);
    }
    word.replace('*', r"\*").replace('<', r"\<").replace('[', r"\[")
}
