//! The first page of the help: the verbs in groups, in the order in which people need them.

use std::fmt::Write as _;

use clap::Command;

/// The groups, each with its verbs.
const GROUPS: &[(&str, &[&str])] = &[
    ("Start here", &["sim", "demo", "new", "doctor"]),
    ("Find bugs", &["replay", "shrink", "blame", "bugs", "search", "crash"]),
    (
        "Run it",
        &[
            "serve",
            "service",
            "serviced",
            "publish",
            "types",
            "retry",
            "skip",
            "token",
            "backup",
            "restore",
            "copy",
            "accept-loss",
            "bench",
        ],
    ),
    ("Look into it", &["events", "state", "view", "why", "verify", "export", "diff", "list"]),
    ("Forget a person", &["personal", "forget"]),
    ("Change it", &["rehearse", "fork", "join", "readers", "retire"]),
    ("Set up your shell", &["completions", "man"]),
];

/// Wide enough for the longest verb.
const VERB_WIDTH: usize = 11;

/// The same command with its verbs in groups; clap itself knows one list only.
pub(crate) fn in_groups(command: Command) -> Command {
    let (header, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, verbs) in GROUPS {
        writeln!(template, "\n{header}{title}:{header:#}").expect("texts take all");
        for verb in *verbs {
            let about = command.find_subcommand(verb).and_then(Command::get_about);
            let about = about.unwrap_or_else(|| panic!("{verb} is a verb with a sentence"));
            writeln!(template, "  {literal}{verb:<VERB_WIDTH$}{literal:#}  {about}").expect("texts take all");
        }
    }
    write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}").expect("texts take all");
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::Command;

    use super::GROUPS;
    use crate::arguments::Arguments;

    const COLUMNS: usize = 80;

    /// This command and all below it, each with the words that lead to it.
    fn all(command: &Command, path: &str, found: &mut Vec<(String, Command)>) {
        found.push((path.to_owned(), command.clone()));
        for below in command.get_subcommands() {
            all(below, &format!("{path} {}", below.get_name()), found);
        }
    }

    #[test]
    fn every_verb_stands_in_one_group() {
        let command = Arguments::command_in_groups();
        let verbs: BTreeSet<&str> =
            command.get_subcommands().filter(|verb| !verb.is_hide_set()).map(Command::get_name).collect();
        let grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, verbs)| *verbs).copied().collect();
        assert_eq!(grouped.len(), verbs.len());
        assert_eq!(grouped.into_iter().collect::<BTreeSet<_>>(), verbs);
    }

    #[test]
    fn help_fits_eighty_columns_and_breaks_no_word() {
        let mut commands = Vec::new();
        all(&Arguments::command_in_groups(), "dacapo", &mut commands);
        assert!(commands.len() > 30, "verbs have verbs of their own");
        for (path, command) in commands {
            let render = |columns: usize| {
                let mut command = command.clone().term_width(columns);
                [command.render_help().to_string(), command.render_long_help().to_string()]
            };
            let unbroken: String = render(0).concat();
            let known: BTreeSet<&str> = unbroken.split_whitespace().collect();
            for help in render(COLUMNS) {
                for line in help.lines() {
                    assert!(line.chars().count() <= COLUMNS, "{path} --help is too wide:\n{line}");
                }
                for word in help.split_whitespace() {
                    assert!(known.contains(word), "{path} --help breaks a word: {word:?}");
                }
            }
        }
    }
}
