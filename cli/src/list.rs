//! `dacapo list`: every name that the command line takes, each with a sentence.

use dacapo_core::planted::Bug;
use serde::Serialize;

use crate::{
    arguments::{ListArguments, ListSubject},
    exit::Exit,
    sim_command::catalogue,
    terminal::{Terminal, strong},
};

/// A name with its sentence.
#[derive(Debug, Serialize)]
pub(crate) struct Item {
    /// As the command line takes it.
    pub(crate) name: String,
    /// One line.
    pub(crate) sentence: String,
    /// For a kind of fault, where it can occur: `bus`, `programs`.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub(crate) applies_to: &'static [&'static str],
    /// For a property, the kind of campaign that judges it.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(crate) scope: &'static str,
    /// For a property, when it fails that campaign.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(crate) fails: &'static str,
}

impl Item {
    /// A name with its sentence.
    pub(crate) fn new(name: impl Into<String>, sentence: impl Into<String>) -> Self {
        Self { name: name.into(), sentence: sentence.into(), applies_to: &[], scope: "", fails: "" }
    }
}

#[derive(Serialize)]
struct ItemLine<'a> {
    subject: &'static str,
    #[serde(flatten)]
    item: &'a Item,
}

/// Prints the lists.
pub(crate) fn run(terminal: &Terminal, arguments: &ListArguments) -> Exit {
    let subjects = [
        (ListSubject::Scenarios, "scenarios"),
        (ListSubject::Profiles, "profiles"),
        (ListSubject::Properties, "properties"),
        (ListSubject::Faults, "faults"),
        (ListSubject::Marks, "marks"),
        (ListSubject::Bugs, "bugs"),
    ];
    let wanted = |subject| arguments.subject.is_none_or(|wanted| wanted == subject);
    for (subject, title) in subjects.into_iter().filter(|(subject, _)| wanted(*subject)) {
        let items = items(subject);
        let width = items.iter().map(|item| item.name.len()).max().unwrap_or_default();
        terminal.line(strong(title));
        for item in &items {
            let applies = match subject {
                ListSubject::Faults => format!("{:<15}", item.applies_to.join(", ")),
                ListSubject::Properties => format!("{:<12}fails: {:<16}", item.scope, item.fails),
                _ => String::new(),
            };
            terminal.line(format_args!("  {:<width$}  {applies}{}", item.name, item.sentence));
            terminal.object("item", &ItemLine { subject: title, item });
        }
    }
    Exit::Passed
}

fn items(subject: ListSubject) -> Vec<Item> {
    match subject {
        ListSubject::Scenarios => {
            crate::subject::listed().iter().map(|scenario| Item::new(scenario.name(), scenario.describe())).collect()
        }
        ListSubject::Profiles => catalogue::profiles(),
        ListSubject::Properties => catalogue::properties(),
        ListSubject::Faults => catalogue::faults(),
        ListSubject::Marks => catalogue::marks(),
        ListSubject::Bugs => Bug::ALL.iter().map(|bug| Item::new(bug.name(), bug.story())).collect(),
    }
}
