//! `dacapo list`: every name that the command line takes, each with a sentence.

use dacapo_campaign::catalogue::{self, Item};
use dacapo_core::planted::Bug;
use dacapo_terminal::{Terminal, exit::Exit, strong};
use serde::Serialize;

use crate::arguments::{ListArguments, ListSubject};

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
        ListSubject::Scenarios => dacapo_campaign::subject::listed()
            .iter()
            .map(|scenario| Item::new(scenario.name(), scenario.describe()))
            .collect(),
        ListSubject::Profiles => catalogue::profiles(),
        ListSubject::Properties => catalogue::properties(),
        ListSubject::Faults => catalogue::faults(),
        ListSubject::Marks => catalogue::marks(),
        ListSubject::Bugs => Bug::ALL.iter().map(|bug| Item::new(bug.name(), bug.story())).collect(),
    }
}
