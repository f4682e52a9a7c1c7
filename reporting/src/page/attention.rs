//! Lists all that needs attention: violated ids, then stuck ids and failing services by their cause, then timers and clocks.

use dacapo_backends::{backup_lag::LatestBackup, clock::SystemClock, overview::Overview};
use dacapo_check::{
    Row,
    history::{Attention, Cause, Inquiry, Reason, overview_of},
};
use dacapo_core::{Key, Source, WallTime, duration, hooks::Clock as _};
use dacapo_picture::words::{count, grouped};
use maud::{Html, html};

use super::{
    PageContext, PageError, parts,
    summary::summary,
    workflows::declared::{Verdicts, elements::id},
};
use crate::site::RunningBus;

/// A card names at most this many ids, keys or timers.
const NAMED_MAX: usize = 5;
/// At most this many groups of a declaration's violated ids are shown.
const GROUPS_MAX: usize = 3;
const CAUSES_MAX: usize = 30;

/// Returns what is waiting, from the bus if one is given and responds, or else from the store. The markup says which.
pub(super) fn overview(
    context: &mut PageContext<'_>,
    bus: Option<&dyn RunningBus>,
) -> Result<(Overview, Html), PageError> {
    let error = match bus.map(RunningBus::overview) {
        Some(Ok(overview)) => return Ok((overview, html! {})),
        answer => answer.and_then(Result::err),
    };
    let note = html! {
        @if let Some(error) = error { p.alert role="alert" { "This is from the store, since the bus cannot tell: " (error) } }
        @else if context.live { p.faint { "For instances and the last status of calls, start the viewer with " code { "--bus URL" } "." } }
    };
    // A recorded run is shown as of its last event.
    let last = context.log.at(context.standing.end)?.map_or_default(|last| last.time);
    let now = if context.live { SystemClock::new().now().wall } else { last };
    Ok((overview_of(context.log.reader(), &context.standing, now)?, note))
}

/// Renders all cards. `judged` has the verdicts of the declared workflows and invariants, if there are any.
pub(super) fn list(
    context: &mut PageContext<'_>,
    overview: &Overview,
    judged: Option<&Verdicts<'_>>,
    bus: Option<&dyn RunningBus>,
) -> Result<Html, PageError> {
    let snapshot = judged.map(|judged| judged.snapshot);
    let stuck = context.log.violation().filter(|problem| problem.is_stuck).cloned();
    let mut inquiry = Inquiry::new(context.log.store(), &context.standing, overview).knowing(stuck.as_ref());
    let found = inquiry.attention(snapshot)?;
    let rows = snapshot.map(dacapo_check::Snapshot::rows).transpose()?.unwrap_or_default();
    // A run's own violation gets a card if no declaration shows a violated id, since the log alone may not reveal it.
    let cards = html! {
        @if let Some(judged) = judged { (judged.violated(context, &rows, GROUPS_MAX)?) }
        @if let Some(problem) = context.log.violation().filter(|it| !it.is_stuck && rows.iter().all(|row| row.violated == 0)) {
            div.card.bad { h3 { (problem.invariant) ": 1 violated" } p { bdi { (problem.message) } " " (id(context, &problem.id)) } }
        }
        (cause_cards(context, &found, judged.map(|judged| (judged, &rows[..])), bus)?)
        (ended_calls(context, &found))
        (timer_cards(context, overview))
        (other_cards(context, overview))
        @if let Some(judged) = judged { (judged.blind_spots(context, &rows)?) }
    };
    let has_failed = context.run.as_ref().is_some_and(|run| run.manifest.violation.is_some());
    // The page says that all declarations hold only if none has a mistake, and each has judged some id.
    let is_certain = snapshot.is_some_and(|it| it.mistakes().is_empty() && it.lost_variables().is_empty());
    let all_hold = is_certain && !has_failed && rows.iter().all(|row| row.violated + row.stuck == 0 && row.ids > 0);
    Ok(html! { @if let Some(judged) = judged { (judged.alerts()) } div #problems {
        (cards)
        @if found.causes.is_empty() || all_hold { p.faint {
            @if let Some(snapshot) = snapshot.filter(|_| all_hold) {
                @if rows.iter().all(|row| row.not_judged == 0) { "No id" } @else { "No judged id" } " is violated or stuck by " code { (snapshot.rules.name) } ". "
            }
            @if found.causes.is_empty() { "No key is parked or failing." }
        } }
    } })
}

/// How many ids are stuck, and a card for each cause.
pub(super) fn cause_cards(
    context: &PageContext<'_>,
    found: &Attention,
    judged: Option<(&Verdicts<'_>, &[Row])>,
    bus: Option<&dyn RunningBus>,
) -> Result<Html, PageError> {
    let stuck = format!("{}?show=stuck", context.link(&["workflows"]));
    // A cause holds up ids of declarations, or else only keys. Its `declarations` are indices into the snapshot's list.
    let rows = judged.into_iter().flat_map(|(_, rows)| rows).filter(|row| row.stuck > 0);
    Ok(html! {
        @if found.stuck > 0 { p { @for row in rows { a href=(stuck) { strong { (row.name) ": " (grouped(row.stuck)) " stuck" } } ". " } (found.note().unwrap_or_default()) } }
        @for cause in found.causes.iter().take(CAUSES_MAX) {
            @let is_bad = !cause.ids.is_empty() || cause.reason.as_ref().is_some_and(Reason::has_failed);
            @let link = format!("{stuck}&cause={}#group", cause_id(cause));
            div.card.bad[is_bad].warn[!is_bad] {
                h3 {
                    @if !cause.ids.is_empty() { a.chip.bad href=(link) { (found.share_of(cause)) } " " }
                    @else if !cause.keys.is_empty() { span.chip { (key_count(cause)) } " " }
                    (cause.words())
                    @if let Some(since) = cause.since { " " span.faint.small { "since " (parts::since(context, since)) } }
                }
                (cause_details(context, cause, &link, bus))
                @if let (Some((judged, _)), Some(place)) = (judged, cause.declarations.first()) {
                    @if let Some(oldest) = judged.snapshot.problem(*place, &cause.ids[0])? { p.faint.small { (oldest.invariant) ": " bdi { (oldest.message) } } }
                    (judged.replay_offer(judged.name(*place), &cause.ids[0])?)
                }
            }
        }
        @if found.causes.len() > CAUSES_MAX { p { "There are " (grouped(found.causes.len() as u64)) " causes. Those that hold up most ids are shown." } }
        @if found.lacks_keys { p.faint { "Not all failing keys are counted here. The table of services has all that are parked." } }
    })
}

fn cause_details(context: &PageContext<'_>, cause: &Cause, link: &str, bus: Option<&dyn RunningBus>) -> Html {
    let service = cause
        .reason
        .as_ref()
        .and_then(Reason::service)
        .map(|service| context.link(&["service", service.as_str()]) + "#lanes");
    let last = cause.example.as_ref().filter(|wait| wait.reason.is_final() && wait.event.data.as_str() != "null");
    html! {
        @if let Some(Reason::Parked { error, .. }) = &cause.reason { p.error { bdi { (error) } } }
        @if let Some(wait) = last { p.faint { a href=(context.event(&wait.event)) { (wait.event.event_type) } " " bdi { (summary(context.declared, &wait.event)) } } }
        @if cause.ids.is_empty() { ul.ids {
            @for key in cause.keys.iter().take(NAMED_MAX) { li { (id(context, key.as_str())) } }
            @if cause.keys.len() > NAMED_MAX { li { a href=[&service] { "and " (grouped((cause.keys.len() - NAMED_MAX) as u64)) " more" } } }
        } } @else {
            (ids(context, &cause.ids, link))
            @if let Some(Reason::Paused { .. } | Reason::NoInstance { .. }) = cause.reason { p { "Waiting for it: " a href=[&service] { (key_count(cause)) } } }
        }
        @if let (Some(Reason::Parked { service, .. }), Some(key)) = (&cause.reason, cause.keys.first()) {
            (parts::retry(context, service, key, bus))
            @if cause.keys.len() > 1 && context.live { p.faint { "The page of " (parts::service(context, service.as_str())) " has the command for each key." } }
        }
    }
}

fn key_count(cause: &Cause) -> String {
    let keys = count(cause.keys.len() as u64, "key", "keys");
    if cause.lacks_keys { format!("at least {keys}") } else { keys }
}

/// Renders a line for each ending of the workflows that had a call of unknown effect.
fn ended_calls(context: &PageContext<'_>, found: &Attention) -> Html {
    html! { @for ((outside, ending), keys) in &found.ended_calls { details.twin {
        summary { (count(keys.len() as u64, "workflow", "workflows")) " ended with " strong { (ending) } " after a call to " (outside) " of unknown effect" }
        ul.ids { @for key in keys { li { (id(context, key.as_str())) } } }
    } } }
}

/// Renders the oldest ids of a group, and a link to all.
pub(super) fn ids(context: &PageContext<'_>, ids: &[String], link: &str) -> Html {
    html! { ul.ids {
        @for name in ids.iter().take(NAMED_MAX) { li { (id(context, name)) } }
        @if ids.len() > NAMED_MAX { li { a href=(link) { "and " (grouped((ids.len() - NAMED_MAX) as u64)) " more" } } }
    } }
}

/// Returns the name by which URLs refer to a cause.
pub(super) fn cause_id(cause: &Cause) -> String {
    format!("{:016x}", cause.digest)
}

fn timer_cards(context: &PageContext<'_>, overview: &Overview) -> Html {
    let timer = |name: &str, source: &Source, key: &Key, time: WallTime, rest: &str| {
        html! {
            strong { (name) } " of " (parts::service(context, source.as_str())) " on " (parts::key(context, key)) ", "
            (duration::show(overview.age(time))) " ago: " bdi { (rest) }
        }
    };
    let failed = overview.failed_timers.iter().map(|it| timer(&it.name, &it.source, &it.key, it.time, &it.reason));
    let ticks = overview.failed_ticks.iter().map(|it| html! {
        strong { (it.timer) } " of " (parts::service(context, it.service.as_str())) ", " (duration::show(overview.age(it.time))) " ago: The tick " (it.cause.words()) "."
    });
    let overdue =
        overview.overdue_timers.iter().map(|it| timer(&it.name, &it.source, &it.key, it.due, it.event_type.as_str()));
    let untaken =
        overview.untaken_timers.iter().map(|it| timer(&it.name, &it.source, &it.key, it.time, it.event_type.as_str()));
    let remedy = html! { "To have their events handled, run " code { "dacapo types SERVICE --add TYPE --from-beginning TYPE" } ", and start a release that takes their type." };
    html! {
        (card("Timers that have failed", ticks.chain(failed), &html! {}))
        (card("Timers that are overdue", overdue, &html! { "A timer fires only while a bus runs on this log." }))
        (card("Timers that fired to no service", untaken, &remedy))
        (card("Timers that no service will take", overview.untaken_types.iter().map(|it| html! { code { (it) } }), &html! {}))
        @if overview.failed_ticks_capped || overview.past_timers_capped { p.faint { "Only the latest failed and untaken timers were read." } }
    }
}

fn other_cards(context: &PageContext<'_>, overview: &Overview) -> Html {
    let clocks = overview.clock_skew.iter().map(|skew| html! { "The clocks differ: " (skew) "." });
    let models = overview
        .stale_read_models
        .iter()
        .map(|it| html! { (parts::service(context, it.service.as_str())) ": the read model " (it) "." });
    // A store that no backup has followed may be a copy, or a recorded run's.
    let backup = LatestBackup::of_store(context.log.path()).filter(|backup| backup.is_behind(overview.time)).map(|backup| html! {
        code { (backup.name) } " last held everything " (duration::show(backup.lag(overview.time))) " ago, up to position " (grouped(backup.position.0)) "."
    });
    let conflicts = context.log.conflicts().filter(|conflicts| !conflicts.is_empty()).map(|conflicts| html! {
        a href=(context.table("status:conflict")) { (count(conflicts.len() as u64, "event", "events")) " met a conflict" } ": the state that they depended on had changed, so the handler ran again."
    });
    html! {
        (card("Clocks", clocks.chain(overview.clock_jumps.iter().map(|jump| html! { (jump) "." })), &html! {}))
        (card("Stale read models", models, &html! {}))
        (card("The backup is behind", backup.into_iter(), &html! { "If the bus runs, see the log of " code { "dacapo backup --follow" } "." }))
        (card("Conflicts", conflicts.into_iter(), &html! {}))
    }
}

/// Renders a card that lists `items`, or nothing if there are none.
fn card(title: &str, mut items: impl Iterator<Item = Html>, advice: &Html) -> Html {
    let named: Vec<Html> = items.by_ref().take(NAMED_MAX).collect();
    let others = items.count() as u64;
    html! { @if !named.is_empty() { div.card.warn {
        h3 { (title) }
        ul { @for item in named { li { (item) } } @if others > 0 { li { "and " (grouped(others)) " more, which " code { "dacapo why" } " lists" } } }
        @if !dacapo_picture::frame::is_blank(advice) { p.faint { (advice) } }
    } } }
}
