//! The warning about a new service that makes calls for old events.

use dacapo_backends::overview::{Overview, ServiceOverview};
use dacapo_core::duration;

use crate::{
    sim_command::quote,
    terminal::{Terminal, count},
};

pub(super) fn print(terminal: &Terminal, overview: &Overview, service: &ServiceOverview) {
    let Some(old) = &service.old_events else { return };
    let at_least = if old.capped { "at least " } else { "" };
    let (events, calls) =
        (count(old.count as u64, "old event", "old events"), count(old.calls as u64, "call", "calls"));
    let age = duration::show(overview.age(old.since));
    terminal.status(
        "warning",
        format_args!(
            "it takes {at_least}{events} from before it first registered, up to {age} old, and has asked for \
             {at_least}{calls} for them so far; if it was renamed, such calls may take effect twice"
        ),
    );
    if old.waiting {
        let name = quote(&service.name);
        terminal.status("to do", "to pass over all waiting events of a type, stop the service, and run:");
        terminal.command("", format_args!("dacapo types {name} --give-up TYPE && dacapo types {name} --add TYPE"));
    }
}
