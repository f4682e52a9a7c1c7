//! The frame of every page: head, navigation, filter, footer.

use dacapo_picture::frame::{brand, buttons, meta, notice, without_direction_marks};
use maud::{DOCTYPE, Html, html};

use super::{PageContext, violations};
use crate::filter::{Field, Filter, Status};

/// The current item of the navigation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Here {
    /// What needs attention.
    Overview,
    /// The table.
    Events,
    /// Workflows, declared or guessed.
    Workflows,
    /// The list of correlations.
    Correlations,
    /// The map.
    Map,
    /// Following money.
    Money,
    /// Recorded runs.
    Runs,
    /// A page that has no item of its own.
    Elsewhere,
}

/// What the frame needs to know about a page.
pub struct Head<'a> {
    /// Its title.
    pub title: &'a str,
    /// Its item in the navigation.
    pub here: Here,
    /// The text in the filter box.
    pub filter: &'a str,
}

impl<'a> Head<'a> {
    /// The head of a page that belongs to an item of the navigation, with an empty filter.
    pub fn at(here: Here, title: &'a str) -> Self {
        Self { title, here, filter: "" }
    }

    /// The head of a page that has no item in the navigation.
    pub fn below(title: &'a str) -> Self {
        Self::at(Here::Elsewhere, title)
    }
}

/// A whole page.
pub fn page(context: &PageContext<'_>, head: &Head<'_>, body: &Html) -> Html {
    document(head.title, &html! { (header(context, head)) (main(context, context.live, body)) })
}

/// Renders a whole page that takes too long to be rendered repeatedly, and so does not follow the log.
pub(super) fn static_page(context: &PageContext<'_>, title: &str, body: &Html) -> Html {
    document(title, &html! { (header(context, &Head::below(title))) (main(context, false, body)) })
}

fn document(title: &str, body: &Html) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                (meta(title))
                link rel="stylesheet" href="/viewer.css";
                script type="module" src="/viewer.js" {}
            }
            body { (without_direction_marks(body)) span #live role="status" {} (notice()) }
        }
    }
}

fn header(context: &PageContext<'_>, head: &Head<'_>) -> Html {
    let item = |is_current: bool, link: &str, name: &str| html! { a href=(link) aria-current=[is_current.then_some("page")] { (name) } };
    html! {
        a.skip href="#main" { "Skip to the content" }
        header.top {
            a.brand href="/" { (brand()) "dacapo" }
            nav aria-label="Pages" {
                (item(head.here == Here::Overview, &context.link(&["overview"]), "Overview"))
                (item(head.here == Here::Events, &context.link(&["events"]), "Events"))
                (item(head.here == Here::Workflows, &context.link(&["workflows"]), "Workflows"))
                (item(head.here == Here::Correlations, &context.link(&["correlations"]), "Correlations"))
                (item(head.here == Here::Map, &context.link(&["map"]), "Map"))
                @if context.money().is_some() { (item(head.here == Here::Money, &context.link(&["trace-money"]), "Money")) }
                @if context.has_runs { (item(head.here == Here::Runs, "/runs", "Runs")) }
            }
            form.filter action=(context.link(&["events"])) method="get" role="search" {
                label.hidden for="q" { "Filter" }
                input #q name="q" type="search" value=(head.filter) autocomplete="off" spellcheck="false"
                    placeholder=[example(context)] list="terms";
                (suggestions(context))
                kbd aria-hidden="true" { "/" }
            }
            (buttons())
        }
    }
}

fn main(context: &PageContext<'_>, follows: bool, body: &Html) -> Html {
    html! {
        main #main tabindex="-1" data-follows[follows] { (violations::run_banner(context)) (body) }
        footer.foot { span { (context.name) } span.grow {} a href="/help" { "Help" } }
    }
}

/// At most this many types are suggested, since every page carries the list.
const TYPES_MAX: usize = 500;

/// Returns an example of a filter that finds something in this log. The bus's own types are the last choice.
fn example(context: &PageContext<'_>) -> Option<String> {
    let name = context.standing.types.iter().min_by_key(|name| name.as_str().starts_with('$'))?;
    Some(format!("an id, or {}", Filter::of(Field::Type, name.as_str())))
}

/// Renders the filter terms that a browser suggests.
fn suggestions(context: &PageContext<'_>) -> Html {
    let fields = ["key:", "corr:", "source:", "after:", "before:"].map(str::to_owned);
    let states = Status::ALL.into_iter().filter(|state| *state != Status::Conflict || context.run.is_some());
    let states = states.map(|state| format!("status:{}", state.name()));
    let services = context.standing.services.iter().map(|service| format!("service:{}", service.name));
    let types = context.standing.types.iter().map(|name| Filter::of(Field::Type, name.as_str()).to_string());
    let all = types.take(TYPES_MAX).chain(services).chain(states).chain(fields);
    html! { datalist #terms { @for term in all { option value=(term) {} } } }
}

/// A page without links into a log.
pub fn alone(title: &str, body: &Html) -> Html {
    let body = html! {
        header.top {
            a.brand href="/" { (brand()) "dacapo" }
            nav aria-label="Pages" { a href="/" { "Overview" } a href="/runs" { "Runs" } a href="/help" { "Help" } }
            span.grow {}
            (buttons())
        }
        main #main { (body) }
    };
    document(title, &body)
}
