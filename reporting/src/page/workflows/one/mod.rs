//! `/workflow?key=ID` and `/workflow/{event}`: what became of one id, and why. It works with and without declarations.
//!
//! | module | its job |
//! |---|---|
//! | `address` | which id a search, a key or an event leads to |
//! | `judgement`, `guess` | what the declarations say of the id; what is guessed without them |
//! | `verdict`, `waiting` | the words at the top: what is wrong, and what is awaited |
//! | `graph` | its events, with their causes |

mod address;
mod graph;
mod guess;
mod judgement;
mod verdict;
mod waiting;

use dacapo_check::{
    Problem,
    history::{History, Subject, Wait},
};
use dacapo_core::Key;
use maud::{Html, html};

pub(crate) use self::address::{id_link, search_redirect};
use self::{guess::Guess, judgement::Judgement};
use super::{declared::Verdicts, elements::Pages};
use crate::{
    ask::Ask,
    filter::Filter,
    page::{
        PageContext, PageError, event,
        frame::{self, Head, Here},
        violations::add_recorded,
    },
    site::{Reply, RunningBus},
    workflows::Campaigns,
};

/// What a page is rendered from, besides the log.
#[derive(Clone, Copy)]
pub(crate) struct Sources<'a> {
    pub(crate) ask: &'a Ask,
    pub(crate) campaigns: &'a Campaigns,
    pub(crate) bus: Option<&'a dyn RunningBus>,
    /// The verdicts of the declarations. `None` if there are no declarations, or while the log is being judged.
    pub(crate) judged: Option<&'a Verdicts<'a>>,
    /// The progress card, which is shown instead of the verdicts while the log is being judged.
    pub(crate) progress: Option<&'a Html>,
}

/// All that is known of an id.
struct IdFacts<'a> {
    id: &'a str,
    history: &'a History,
    /// The id's own problems, followed by those of other ids in which its events are involved.
    problems: &'a [Problem],
    judgement: Option<&'a Judgement<'a>>,
}

impl<'a> Sources<'a> {
    /// Creates the sources for a log without declarations.
    pub(crate) fn new(ask: &'a Ask, campaigns: &'a Campaigns, bus: Option<&'a dyn RunningBus>) -> Self {
        Self { ask, campaigns, bus, judged: None, progress: None }
    }
}

/// Serves `/workflow?key=`. Text that is neither an id nor a key redirects to a search for that text.
pub(crate) fn show_id(context: &mut PageContext<'_>, sources: Sources<'_>) -> Result<Reply, PageError> {
    let input = sources.ask.get("key").unwrap_or_default();
    let snapshot = sources.judged.map(|judged| judged.snapshot);
    let Some(id) = address::known_id(context, snapshot, input)? else {
        return Ok(match sources.progress {
            Some(progress) => Reply::page(frame::page(context, &Head::at(Here::Workflows, input), progress)),
            None => Reply::redirect(context.table(input.trim())),
        });
    };
    if let Some(snapshot) = snapshot
        && let Some(declared) = address::id_of_key(context, snapshot, id)?
    {
        return Ok(Reply::redirect(id_link(context, &declared)));
    }
    let judgement = sources.judged.map(|judged| Judgement::of(judged, id)).transpose()?;
    let key = Key::new(id.to_owned()).ok();
    // A workflow is guessed only if no declared one has the id, which is not known while the log is being judged.
    let is_declared = judgement.as_ref().is_some_and(Judgement::has_workflow);
    let guess = match &key {
        Some(key) if !is_declared && sources.progress.is_none() => Guess::of_key(context, sources.ask, key)?,
        _ => None,
    };
    page(context, sources, Subject::new(id, key), judgement.as_ref(), guess.as_ref())
}

/// Serves `/workflow/{event}`. Redirects to the event's id, unless only a guess can tell which events belong together.
pub(crate) fn show_event(context: &mut PageContext<'_>, sources: Sources<'_>, id: &str) -> Result<Reply, PageError> {
    let event = event::find(context, id)?;
    if let Some(judged) = sources.judged
        && let Some(declared) = address::id_of_event(context, judged.snapshot, &event)?
    {
        return Ok(Reply::redirect(id_link(context, &declared)));
    }
    let Some(guess) = Guess::of_event(context, sources.ask, &event)? else {
        return Ok(Reply::redirect(id_link(context, event.key.as_str())));
    };
    let key = &guess.workflow.key;
    // If other workflows share the key, neither its events nor its verdicts can be taken for this workflow's.
    let own_key = guess.owns_key(context, key)?.then(|| key.clone());
    let judgement = match sources.judged {
        Some(judged) if own_key.is_some() => Some(Judgement::of(judged, key.as_str())?),
        Some(judged) => Some(Judgement::without_id(judged)),
        None => None,
    };
    page(context, sources, Subject::new(key.as_str(), own_key), judgement.as_ref(), Some(&guess))
}

/// Reads the history of `subject`, adds the problems in which it is involved, and renders the page.
fn page<'a>(
    context: &mut PageContext<'_>,
    sources: Sources<'_>,
    mut subject: Subject<'a>,
    judgement: Option<&Judgement<'a>>,
    guess: Option<&Guess>,
) -> Result<Reply, PageError> {
    if let Some(judgement) = judgement {
        subject.describe(context.log.store(), judgement.judged.snapshot, &judgement.dossier, &judgement.problems)?;
    }
    if let Some(guess) = guess {
        subject.events.extend(guess.workflow.events.iter().cloned());
        subject.lacks_events |= guess.workflow.is_partial || guess.workflow.has_more;
    }
    let mut history = History::read(context.log.store(), &context.standing, &subject)?;
    // If the bus does not respond, the page shows only what the store knows.
    if let Some(bus) = sources.bus
        && history.waits.iter().any(Wait::is_of_service)
        && let Ok(overview) = bus.overview()
    {
        history.consult(&overview);
    }
    let mut problems = judgement.map(|it| it.with_problems_of_others(&history)).transpose()?.unwrap_or_default();
    add_recorded(context.log, &mut problems, &history.events, subject.id);
    if problems.iter().any(|problem| problem.is_stuck && problem.id == subject.id) {
        let cause = history.cause(context.log.store())?;
        // A final reason, such as a handler that emitted nothing, is no open work and so not among the waits. It is put first.
        history.waits.splice(..0, cause.filter(|cause| cause.reason.is_final()));
    }
    let facts = IdFacts { id: subject.id, history: &history, problems: &problems, judgement };
    let graph = graph::show(context, &facts)?;
    let pages = Pages { context, ask: sources.ask, campaigns: sources.campaigns };
    let mut findings = verdict::findings(context, &facts, sources.bus)?;
    // While the log is still being judged, the page must not say that the id is at rest.
    findings.retain(|finding| sources.progress.is_none() || finding.rank != verdict::Rank::Neutral);
    let body = html! { div.one {
        (pages.crumbs("One id"))
        h1 { bdi { (facts.id) } }
        @if let Some(judged) = sources.judged { (judged.alerts()) }
        @if let Some(progress) = sources.progress { (progress) }
        (verdict::cards(&findings))
        (graph)
        p.actions {
            @if subject.key.as_ref().is_some_and(|key| history.events.iter().any(|event| event.key == *key)) {
                a.button href=(context.link(&["key", facts.id])) { "All events of its key" }
            }
            a.button href=(context.table(&Filter::of_text(facts.id).to_string())) { "Events that mention it" }
        }
        @if let Some(judgement) = facts.judgement { (judgement.section(context)) }
        @if let Some(guess) = guess { (guess.section(&pages)) }
    } };
    Ok(Reply::page(frame::page(context, &Head::at(Here::Workflows, facts.id), &body)))
}
