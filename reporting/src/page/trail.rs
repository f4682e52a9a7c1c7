//! Renders a trace of money, which follows transfers between accounts, as a sentence, a picture and a table.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::Position;
use dacapo_picture::{declared::Declared, frame::zoomable, words::count};
use maud::{Html, html};

use super::{PageContext, parts};
use crate::{
    draw::{self, map::Edge},
    forgery::{Forgery, MARK},
    money::{Move, Start, Trail, Way, Whereabouts},
    symbols::Symbols,
};

/// The label for a payer or recipient outside the system.
const OUTSIDE: &str = "outside";
/// The label for a recipient that the log does not name.
const UNKNOWN: &str = "unknown";
/// At most this many accounts are named in the summary. The table has all of them.
const NAMED_MAX: usize = 4;

/// The result of following money forwards or backwards through its transfers.
pub(super) struct Trace<'a> {
    pub(super) declared: &'a Declared,
    pub(super) way: Way,
    /// `None` if the trace starts from payments, which are then part of the trail.
    pub(super) start: Option<Start>,
    /// A sentence that says which money is traced.
    pub(super) about: Html,
    pub(super) trail: Trail,
    /// The moves of the trail that nobody requested, ordered by position.
    pub(super) forged: Vec<Forgery>,
}

/// The context for links to other pages. A standalone file has `None`, and links to its own table instead.
type Pages<'a> = Option<&'a PageContext<'a>>;

impl Trace<'_> {
    /// `further` is the address of the same trace with a higher limit.
    pub(super) fn render(&self, pages: Pages<'_>, further: Option<&str>) -> Html {
        let Self { declared, start, trail, .. } = self;
        let is_forwards = self.way == Way::Forwards;
        let whereabouts = Whereabouts::of(declared, start.as_ref(), trail);
        html! {
            h1 {
                @if is_forwards { "Where the money went" } @else { "Where the money came from" }
                @if let Some(start) = start { " " span.faint.mono { (start.account) } }
            }
            @if is_forwards { (summary(declared, start.as_ref(), &whereabouts)) }
            @if let Some(position) = trail.stopped_at { div.alert #stopped {
                "The trace has stopped at position " (position) ". " @if is_forwards { "Later" } @else { "Earlier" } " transfers are not shown. "
                @if let Some(link) = further { a href=(link) { "Go on" } }
                (self.loose_ends(pages, &whereabouts, position))
            } }
            (self.forgery_warning(pages))
            div {
                (self.about) (count(trail.moves.len() as u64, "transfer", "transfers")) ". "
                @if is_forwards { span.faint { "Where an account also holds other money, the traced money is taken to leave first." } }
            }
            @if trail.moves.is_empty() && trail.stopped_at.is_none() { p.empty { "No money " @if is_forwards { "left this account after that." } @else { "reached this account before that." } } }
            @if !trail.moves.is_empty() {
                (zoomable("Accounts and the money moved between them", &self.picture(pages)))
                (self.table(pages))
            }
        }
    }

    /// Lists the accounts at which a stopped trace ends. Each links to its own trace from the position of the stop.
    fn loose_ends(&self, pages: Pages<'_>, whereabouts: &Whereabouts, stop: Position) -> Html {
        let is_backwards = self.way == Way::Backwards;
        // All later payments of this account belong to the trace, even if it holds no traced money.
        let origin = self.start.as_ref().filter(|start| start.amount.is_none()).map(|start| &start.account);
        let is_open =
            |account: &&String| is_backwards || origin == Some(*account) || whereabouts.untraced.contains_key(*account);
        let accounts: Vec<&String> = self.trail.unread.iter().filter(is_open).collect();
        let way = if is_backwards { "backwards" } else { "forwards" };
        let link = |account: &str| Some(format!("{}&way={way}&at={stop}", pages?.trace_link("account", account)));
        html! {
            @if !accounts.is_empty() { details open[accounts.len() <= NAMED_MAX] {
                summary { (count(accounts.len() as u64, "account", "accounts")) " to trace from that position" }
                ul { @for account in &accounts { li {
                    a.mono href=[link(account)] { (account) }
                    @if let Some(amount) = whereabouts.untraced.get(*account) { ": " (self.declared.shown(*amount)) " not traced" }
                } } }
            } }
        }
    }

    fn is_forged(&self, transfer: &Move) -> bool {
        self.forged.binary_search_by_key(&transfer.event.position, |forged| forged.position).is_ok()
    }

    /// Warns how much money left each account without a request of its owner.
    fn forgery_warning(&self, pages: Pages<'_>) -> Html {
        let mut by_payer: BTreeMap<String, Vec<&Move>> = BTreeMap::new();
        for one in self.trail.moves.iter().filter(|one| self.is_forged(one)) {
            by_payer.entry(self.party_names(one).0).or_default().push(one);
        }
        html! {
            @if !by_payer.is_empty() { div.alert { @for (payer, moves) in &by_payer { div {
                (self.declared.shown(moves.iter().map(|one| i128::from(one.flow.amount)).sum()))
                " left " (payer) " without a request of its owner, in "
                a href=[events_link(pages, moves)] { (count(moves.len() as u64, "payment", "payments")) } "."
            } } } }
        }
    }

    /// The names of payer and recipient. Money that comes from no account, such as cashback, is named by its reason.
    fn party_names(&self, one: &Move) -> (String, String) {
        // An event that has no flow only changes one balance, so the log does not name the other party.
        let has_flow = self.declared.flow(&one.event).is_some();
        let fallback = || if has_flow { OUTSIDE } else { UNKNOWN }.to_owned();
        let reason = || self.declared.why(&one.event).filter(|_| !has_flow).map(|why| format!("({why})"));
        let payer = one.flow.from.clone().or_else(reason).unwrap_or_else(fallback);
        let recipient = one.flow.to.clone().unwrap_or_else(fallback);
        (payer, recipient)
    }

    fn link_to(&self, pages: Pages<'_>, name: &str) -> Option<String> {
        Some(pages?.link(&["key", self.declared.key(name)?.as_str()]))
    }

    /// Draws a node for each party, and an edge with the sum of the moves for each pair of payer and recipient.
    fn picture(&self, pages: Pages<'_>) -> Html {
        let ends: Vec<_> = self.trail.moves.iter().map(|one| self.party_names(one)).collect();
        let (mut by_pair, mut names) = (BTreeMap::<_, Vec<&Move>>::new(), Vec::new());
        for (one, pair) in self.trail.moves.iter().zip(&ends) {
            by_pair.entry(pair).or_default().push(one);
            for name in [pair.0.as_str(), pair.1.as_str()] {
                if !names.contains(&name) {
                    names.push(name);
                }
            }
        }
        // Money flows downwards: from those who only pay, to where the search ends or began.
        let last = match &self.start {
            Some(start) if self.way == Way::Backwards => start.account.as_str(),
            _ => OUTSIDE,
        };
        let receives = |name: &str| ends.iter().any(|(_, to)| to == name);
        names.sort_by_cached_key(|name| (*name == last, receives(name)));
        let sum = |moves: &[&Move]| {
            moves.iter().map(|one| one.traced.unwrap_or(one.flow.amount)).fold(0, u64::saturating_add)
        };
        let flows = by_pair.iter().map(|((from, to), moves)| {
            ((from.clone(), to.clone()), BTreeMap::from([(format!("from {from} to {to}"), sum(moves))]))
        });
        let amount = |amount: u64| self.declared.shown(amount.into());
        let edge = |pair: &(String, String)| {
            let moves = &by_pair[pair];
            let mark = match moves.iter().filter(|one| self.is_forged(one)).count() {
                0 => None,
                forged if forged == moves.len() => Some(MARK.to_owned()),
                _ => Some(format!("in part {MARK}")),
            };
            Edge { link: events_link(pages, moves), mark }
        };
        // Only accounts get a link, not labels such as `OUTSIDE`.
        let parties = self.trail.moves.iter().flat_map(|one| [one.flow.from.as_deref(), one.flow.to.as_deref()]);
        let accounts: BTreeSet<&str> = parties.flatten().collect();
        let link = |name: &str| self.link_to(pages, accounts.get(name)?);
        draw::map::draw_accounts(&flows.collect(), &names, &Symbols::of(names.iter().copied()), &link, &amount, &edge)
    }

    fn table(&self, pages: Pages<'_>) -> Html {
        let party = |account: &Option<String>, name: &str| {
            html! {
                @if account.is_some() { a.mono href=[self.link_to(pages, name)] { (name) } } @else { em { (name) } }
            }
        };
        html! {
            div.scroll { table {
                thead { tr {
                    th scope="col" { "What happened" } @if self.way == Way::Forwards { th scope="col" .number { "traced, at most" } }
                    th scope="col" .number { "Position" } th scope="col" { (parts::time_heading()) } th scope="col" { "Event" }
                } }
                tbody { @for one in &self.trail.moves { tr id={ "e" (one.event.position) } data-p=(one.event.position) {
                    @let (from, to) = self.party_names(one);
                    td.what {
                        (self.declared.shown(one.flow.amount.into())) " from " (party(&one.flow.from, &from)) " to " (party(&one.flow.to, &to))
                        @if self.is_forged(one) { " " span.chip.bad { (MARK) } }
                    }
                    @if let Some(traced) = one.traced { td.number.mono { (self.declared.shown(traced.into())) } }
                    td.number.mono { (one.event.position) }
                    td.mono.nowrap { (parts::time(one.event.time)) }
                    td.nowrap {
                        a.event href=[pages.map(|pages| pages.event(&one.event))] { (one.event.event_type) } " "
                        @if let Some(pages) = pages.filter(|_| one.flow.to.is_some()) { a.small href=(pages.trace_link("event", one.event.id.as_str())) { "trace from here" } }
                    }
                } } }
            } }
        }
    }
}

/// Returns the URL for the events of `moves`: the event's page if there is only one, else the first one's row in the table.
fn events_link(pages: Pages<'_>, moves: &[&Move]) -> Option<String> {
    match (pages, moves) {
        (Some(pages), [one]) => Some(pages.event(&one.event)),
        _ => moves.first().map(|first| format!("#e{}", first.event.position)),
    }
}

/// Says in one sentence where the money is now.
fn summary(declared: &Declared, start: Option<&Start>, whereabouts: &Whereabouts) -> Html {
    let Whereabouts { accounts, outside, unknown, untraced } = whereabouts;
    let (named, others) = accounts.split_at(accounts.len().min(NAMED_MAX));
    // If all the money of an account is traced, what that account holds of it has come back.
    let back = |account: &str| {
        if start.is_some_and(|start| start.amount.is_none() && account == start.account) { "back " } else { "" }
    };
    let named_places = named.iter().map(|(account, rest)| (*rest, format!("is {}with {account}", back(account))));
    let other_accounts = count(others.len() as u64, "other account", "other accounts");
    let places = named_places.chain([
        (others.iter().map(|(_, rest)| rest).sum(), format!("is with {other_accounts}")),
        (*outside, "left the bank".to_owned()),
        (*unknown, "went to an unknown recipient".to_owned()),
        (untraced.values().sum(), "is not traced to its end".to_owned()),
    ]);
    let parts: Vec<String> = places
        .filter(|(amount, _)| *amount > 0)
        .map(|(amount, place)| format!("{} {place}", declared.shown(amount)))
        .collect();
    html! { @if !parts.is_empty() { p.answer { (parts.join(", ")) "." } } }
}
