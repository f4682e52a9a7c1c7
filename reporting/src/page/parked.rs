//! The parked keys on `/waiting`, each with its reason and the command that retries it.

use dacapo_backends::overview::{Overview, ServiceOverview};
use dacapo_core::{Key, ServiceName, duration, store::StoreError};
use maud::{Markup, html};

use super::{PageContext, parts};
use crate::{parked_reasons, progress::lane_behind, words::grouped};

/// How many errors of one service this page looks up. Further keys keep the stand-in here.
const RECALLED_MAX: usize = 200;

/// Replaces the stand-ins that a log with personal values has for errors.
pub(super) fn recall_reasons(context: &mut PageContext<'_>, overview: &mut Overview) -> Result<(), StoreError> {
    for service in &mut overview.services {
        let hidden = service.parked.iter_mut().filter(|parked| parked_reasons::is_stand_in(&parked.reason));
        for parked in hidden.take(RECALLED_MAX) {
            // The bus may be ahead of what this page has read.
            let Some(lane) = lane_behind(&context.standing, &service.name, &parked.key) else { continue };
            if let Some(reason) = parked_reasons::of_lane(context.log, lane)? {
                parked.reason = reason;
            }
        }
    }
    Ok(())
}

/// Those of one service; nothing if it has none. `bus` is the address for the commands, if it is known.
pub(super) fn section(
    context: &PageContext<'_>,
    overview: &Overview,
    service: &ServiceOverview,
    bus: Option<&str>,
) -> Markup {
    html! { @if !service.parked.is_empty() { section.parked {
        h2 { "Parked keys of " (service.name) ": " (grouped(service.keys_parked as u64)) }
        @for parked in &service.parked { div.card.bad {
            span.chip.bad { "parked" } " " (parts::key(context, &parked.key))
            @if let Some(since) = parked.since { span.faint { " has waited for " (duration::show(overview.age(since))) } }
            p { bdi { (parked.reason) } }
            // A recorded run has no bus to tell.
            @if let Some(command) = retry(&service.name, &parked.key, bus).filter(|_| context.live) { div.command-line {
                code { (command) }
                button type="button" data-copy=(command) data-what="Command" hidden { "Copy" }
            } }
        } }
        @if service.keys_parked > service.parked.len() { p.faint { "Only the first " (grouped(service.parked.len() as u64)) " are shown." } }
        @if service.retries_parked { p.faint { "The bus retries by itself those that failures have parked." } }
        @if context.live { p.faint { "Retry a key once its handler is fixed. " code { "dacapo skip" } " instead passes over the failing event for ever." } }
    } } }
}

/// None if a shell cannot be given these words.
pub(super) fn retry(service: &ServiceName, key: &Key, bus: Option<&str>) -> Option<String> {
    let (mut words, names) = (vec!["dacapo", "retry"], [service.as_str(), key.as_str()]);
    words.extend(bus.into_iter().flat_map(|address| ["--bus", address]));
    words.extend(names.iter().any(|name| name.starts_with('-')).then_some("--"));
    shlex::try_join(words.into_iter().chain(names)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_stays_one_argument_and_never_becomes_a_flag() {
        let command = |key, bus| retry(&ServiceName::of("mails"), &Key::of(key), bus).unwrap();
        assert_eq!(command("ann", Some("http://bus:1")), "dacapo retry --bus http://bus:1 mails ann");
        assert_eq!(command("--all", None), "dacapo retry -- mails --all");
        assert_eq!(command("a $(b); c", None), "dacapo retry mails 'a $(b); c'");
    }
}
