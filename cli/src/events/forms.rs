//! `dacapo events --forms`: lists every *form*, which is a set of fields that events of one type were written with.

use dacapo_core::store::Query;
use dacapo_picture::words::{count, grouped};
use dacapo_reporting::{
    filter::Filter,
    forms::{FORMS_MAX, Forms},
};
use dacapo_terminal::{Terminal, exit::Exit, faint, strong};

use super::source::Source;

/// Prints the forms by type, the oldest first.
pub(super) async fn list(
    terminal: &Terminal,
    source: &mut Source,
    filter: &Filter,
    mut query: Query,
) -> anyhow::Result<Exit> {
    let mut forms = Forms::default();
    loop {
        let page = source.read_matching(&query, filter).await?;
        page.events.iter().for_each(|event| forms.add(event));
        let Some(next) = page.next else { break };
        query.cursor = Some(next);
    }
    let all = forms.list();
    for group in all.chunk_by(|one, next| one.event_type == next.event_type) {
        terminal.line(strong(&group[0].event_type));
        terminal.line(faint(format_args!("{:>11} {:>9} {:>9}  fields", "events", "first at", "last at")));
        for form in group {
            terminal.object("form", form);
            terminal.line(format_args!(
                "{:>11} {:>9} {:>9}  {}",
                grouped(form.count),
                form.first,
                form.last,
                form.fields.join(", ")
            ));
        }
    }
    if forms.others > 0 {
        terminal.note(format_args!(
            "{} events have none of the first {FORMS_MAX} forms of their type; narrow the filter",
            grouped(forms.others)
        ));
    } else if !terminal.is_json() {
        terminal.note(faint(count(all.len() as u64, "form", "forms")));
    }
    Ok(Exit::Passed)
}
