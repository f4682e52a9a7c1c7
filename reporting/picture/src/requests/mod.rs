//! The section of a run's page that shows what requests caused, as a graph and a timeline. The story's requests come first.

mod graph;

use std::collections::BTreeMap;

use dacapo_core::{Timestamp, readable::readable};
use maud::{Html, html};

use crate::{
    detail::{Action, Detail, Kind, Request},
    run::Run,
    words::{clipped, count, span},
};

/// A graph has at most this many nodes of one request, unless the story mentions them.
const NODES_MAX: usize = 60;
/// A standalone page draws further requests only up to this total number of nodes.
const PAGE_NODES_MAX: usize = 1_000;
/// The viewer lists at most this many requests.
const LISTED_MAX: usize = 2_000;
/// At most this many collapsed actions are listed below a graph.
const FOLDED_MAX: usize = 40;

/// A request, or an action with its reply.
struct Node<'a> {
    id: String,
    cause: Option<String>,
    /// Which of the drawn requests it belongs to.
    column: usize,
    depth: usize,
    request: &'a Request<'a>,
    action: Option<&'a Action>,
    reply: Option<&'a Action>,
}

/// Renders the section, unless no request has caused anything. The viewer passes the run's URL as `address`, and shows the
/// `chosen` request. A standalone page passes `None`, and has the graphs of the other requests embedded.
pub fn section(run: &Run, detail: &Detail, address: Option<&str>, chosen: Option<u64>) -> Option<Html> {
    let (requests, replies) = (detail.requests(&run.records), detail.replies());
    let notes: Vec<_> = detail.actions.iter().filter(|it| it.kind == Kind::Note).collect();
    // The requests that are drawn at once: the chosen one, or else those that the story mentions.
    let is_first =
        |it: &&Request<'_>| chosen.map_or_else(|| it.actions.iter().any(|it| it.is_told), |step| it.step == step);
    let (first, mut others): (Vec<_>, Vec<_>) =
        requests.values().filter(|it| !it.actions.is_empty()).partition(is_first);
    let (all, mut nodes) = (others.len(), 0);
    // Of `all` other requests, those at the violation's steps are kept first, then those nearest to the drawn ones.
    let steps = run.manifest.violation.as_ref().map_or(&[][..], |it| &it.steps);
    let near = first.first().map_or(run.point(), |it| it.step);
    others.sort_by_key(|it| (!it.is_at(steps), it.step.abs_diff(near)));
    others.truncate(LISTED_MAX);
    others.retain(|it| {
        nodes += it.actions.len().min(NODES_MAX) + 1;
        address.is_some() || nodes <= PAGE_NODES_MAX
    });
    others.sort_by_key(|it| it.step);
    let title = |it: &Request<'_>| html! { span.mono { (it.at) } " " b { (it.host) } " " (readable(&it.asked)) " → " (readable(&it.outcome)) };
    (all + first.len() + notes.len() > 0).then(|| html! {
        section #requests {
            h2 { "What the requests did" }
            @for note in notes { p.alert { (note.text) } }
            @if !first.is_empty() { (draw(&first, &replies)) }
            @if all > 0 { details.twin.others open[first.is_empty() && all <= 10] {
                summary { @if first.is_empty() { (count(all as u64, "request", "requests")) } @else { (count(all as u64, "other request", "other requests")) } }
                @for request in &others { @match address {
                    Some(address) => p { a href={ (address) "?request=" (request.step) "#requests" } { (title(request)) } },
                    None => details { summary { (title(request)) } (draw(&[request], &replies)) },
                } }
                @if others.len() < all { p.faint { "These are the nearest " (others.len()) ". " @if address.is_none() { code { "dacapo view" } " shows more." } } }
            } }
        }
    })
}

/// Renders the button that leads from the verdict to the section.
pub fn link() -> Html {
    html! { p.actions { a.button.to-requests href="#requests" { "What the requests did" } } }
}

/// Draws the graph and the timeline of `requests`. Routine actions, and the rest of a long request, are only listed below.
fn draw(requests: &[&Request<'_>], replies: &BTreeMap<u64, &Action>) -> Html {
    let (mut nodes, mut folded) = (Vec::<Node<'_>>::new(), Vec::new());
    for (column, request) in requests.iter().enumerate() {
        let root = nodes.len();
        nodes.push(Node {
            id: format!("r{}", request.step),
            cause: None,
            column,
            depth: 0,
            request,
            action: None,
            reply: None,
        });
        for action in request.actions.iter().copied().filter(|it| it.kind != Kind::Reply) {
            if action.is_routine() || (nodes.len() - root > NODES_MAX && !action.is_told) {
                folded.push(action);
                continue;
            }
            // An action whose cause has no node hangs below its request.
            let is_cause = |node: &&Node<'_>| node.action.map(|it| it.id) == action.cause;
            let parent = nodes[root..].iter().find(is_cause).unwrap_or(&nodes[root]);
            let (cause, depth) = (Some(parent.id.clone()), parent.depth + 1);
            let reply = replies.get(&action.id).copied();
            nodes.push(Node {
                id: format!("a{}", action.id),
                cause,
                column,
                depth,
                request,
                action: Some(action),
                reply,
            });
        }
    }
    nodes.sort_by_key(|node| node.action.map_or((node.request.step, 0), |it| (it.step, it.id)));
    folded.sort_by_key(|it| it.id);
    html! {
        @for node in &nodes { pre hidden data-payload=(node.id) { (node.details()) } }
        div.picture.calls tabindex="0" aria-label="Causation graph" { (graph::draw(&nodes, requests.len())) }
        (graph::legend())
        details.twin { summary { "Timeline" } (timeline(&nodes, requests.len() > 1)) }
        @if !folded.is_empty() { details.twin {
            summary { (folded.len()) " folded: connections, a database's own files, and the rest of long requests" }
            pre { @for it in folded.iter().take(FOLDED_MAX) { (it.at) " " (it.host) " " (readable(&clipped(&it.words(), 200))) "\n" } @if folded.len() > FOLDED_MAX { "… The trace has all." } }
        } }
    }
}

/// A bar for each node, from its start to its reply.
fn timeline(nodes: &[Node<'_>], has_letters: bool) -> Html {
    let begin = nodes.iter().map(|node| node.times().0.0).min().unwrap_or_default();
    let whole = nodes.iter().map(|node| node.times().1.0 - begin).max().unwrap_or_default().max(1);
    // The picture is 1,000 units wide, of which a few are kept for the least width of a bar.
    let share = |us: u64| u128::from(us) * 995 / u128::from(whole);
    html! { div.bars { @for node in nodes {
        @let (from, to) = node.times();
        div .named[node.action.is_some_and(|it| it.is_deciding)] {
            span { @if has_letters { b { (Request::letter(node.column)) } " " } (node.actor()) " " code { (node.name(120)) } @if node.is_guess() { " " span.chip.warn { "guess" } } }
            span.mono.faint { (from) @if to > from { ", " (span(to.0 - from.0)) } }
            svg viewBox="0 0 1000 18" preserveAspectRatio="none" aria-hidden="true" { rect x=(share(from.0 - begin)) y="3" width=(share(to.0 - from.0).max(4)) height="12" {} }
        }
    } } }
}

impl Node<'_> {
    fn name(&self, chars_max: usize) -> String {
        readable(&self.action.map_or_else(|| clipped(&self.request.asked, chars_max), |it| it.brief(chars_max))).into()
    }

    fn actor(&self) -> String {
        match self.action {
            Some(it) if !it.peer.is_empty() => format!("{} → {}", it.host, it.peer),
            Some(it) => it.host.clone(),
            None => self.request.host.clone(),
        }
    }

    fn result(&self) -> &str {
        match (self.action.map(|it| it.kind), self.reply) {
            (None, _) => &self.request.outcome,
            (_, Some(reply)) => &reply.text,
            (Some(Kind::Call), _) => "no reply",
            (Some(Kind::Undone), _) => "left undone",
            (Some(Kind::Log), _) => "output",
            _ => "",
        }
    }

    fn is_guess(&self) -> bool {
        self.action.is_some_and(|it| it.is_guess)
    }

    fn is_wrong(&self) -> bool {
        let is_wrong = |it: &Action| it.is_error || matches!(it.kind, Kind::Stop | Kind::Undone);
        self.action.into_iter().chain(self.reply).any(is_wrong)
    }

    fn times(&self) -> (Timestamp, Timestamp) {
        let (from, to) = match self.action {
            Some(action) => (action.at, self.reply.map(|it| it.read_at.unwrap_or(it.at))),
            None => (self.request.at, self.request.end.map(|(_, at)| at)),
        };
        (from, to.unwrap_or(from).max(from))
    }

    fn details(&self) -> String {
        let place = self.action.map_or_default(Action::place);
        let guess = if self.is_guess() { "That it belongs to this request is a guess." } else { "" };
        let when = format!("{} at {}\n{place}", self.actor(), self.times().0);
        let parts = [&self.name(usize::MAX), &*readable(self.result()), when.trim(), guess];
        parts.into_iter().filter(|it| !it.is_empty()).collect::<Vec<_>>().join("\n\n")
    }
}
