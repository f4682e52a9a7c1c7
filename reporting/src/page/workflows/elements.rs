//! Elements that the pages of workflows share.

use std::ops::Range;

use dacapo_core::workflow::Variant;
use dacapo_picture::words::{count, grouped, shortened};
use maud::{Html, html};

use crate::{
    ask::Ask,
    page::{PageContext, span, state},
    progress::{Progress, step_name},
    workflows::{Beginning, Campaigns, Coverage, Row, Workflow, awaited},
};

/// Rows of a list on one page.
const ROWS_PER_PAGE: usize = 100;
/// At most this many steps are shown in one line.
const STEPS_MAX: usize = 40;

/// What a page of workflows is rendered from: the log, the query, and the variants that campaigns have reached.
pub(super) struct Pages<'a> {
    pub(super) context: &'a PageContext<'a>,
    pub(super) ask: &'a Ask,
    pub(super) campaigns: &'a Campaigns,
}

impl Pages<'_> {
    pub(super) fn link(&self, path: &[&str], more: &[(&str, &str)]) -> String {
        span::link(self.context, self.ask, path, more)
    }

    pub(super) fn variant_link(&self, row: &Row) -> String {
        self.link(&["variant", &row.id()], &[])
    }

    pub(super) fn workflow_link(&self, workflow: &Workflow) -> String {
        self.link(&["workflow", workflow.first().id.as_str()], &[])
    }

    /// Renders a link to a workflow, labelled with its key.
    pub(super) fn workflow(&self, workflow: &Workflow) -> Html {
        let key = &workflow.key;
        html! { a.mono href=(self.workflow_link(workflow)) title=(key) { (shortened(key.as_str(), 30)) } }
    }

    pub(super) fn heading(&self, placeholder: &str) -> Html {
        html! { div.heading {
            h1 { "Workflows" }
            form.within method="get" action=(self.context.link(&["workflow"])) {
                label for="key" { "What became of" }
                input #key name="key" type="search" required spellcheck="false" placeholder=(placeholder);
                button { "Find" }
            }
        } }
    }

    pub(super) fn no_campaign() -> Html {
        html! {
            p.empty { "No campaign is known. " code { "dacapo sim" } " writes " code { ".dacapo/variants.json" } ". Start the viewer in that directory, or with " code { "--variants FILE" } "." }
        }
    }

    pub(super) fn compared_with(&self) -> Html {
        html! { p.faint { "Compared with " (count(self.campaigns.seeds, "seed", "seeds")) " of " code { (self.campaigns.files.join(", ")) } "." } }
    }

    pub(super) fn crumbs(&self, what: &str) -> Html {
        html! { p.crumbs { a href=(self.link(&["workflows"], &[])) { "Workflows" } " › " (what) } }
    }

    /// Returns the rows of the requested page, and the links to the previous and next pages.
    pub(super) fn paginate<'r, T>(&self, path: &[&str], all: &'r [T]) -> (&'r [T], Html) {
        let (range, navigation) = self.page_range(path, all.len());
        (&all[range], navigation)
    }

    /// Like `paginate`, but returns the rows' indices in a list of `total` rows.
    pub(super) fn page_range(&self, path: &[&str], total: usize) -> (Range<usize>, Html) {
        let last_page = total.saturating_sub(1) / ROWS_PER_PAGE;
        let number = self.ask.get("page").and_then(|text| text.parse().ok()).unwrap_or(0_usize).min(last_page);
        let (from, to) = (number * ROWS_PER_PAGE, total.min((number + 1) * ROWS_PER_PAGE));
        let [show, group, cause] = ["show", "group", "cause"].map(|name| self.ask.get(name).unwrap_or_default());
        let link = |number: usize| {
            self.link(path, &[("show", show), ("group", group), ("cause", cause), ("page", &number.to_string())])
        };
        let navigation = html! { @if last_page > 0 { nav.pages aria-label="Pages of the list" {
            @if number > 0 { a rel="prev" href=(link(number - 1)) { "Previous" } }
            span { (from + 1) " to " (to) " of " (grouped(total as u64)) }
            @if number < last_page { a rel="next" href=(link(number + 1)) { "Next" } }
        } } };
        (from..to, navigation)
    }

    /// Says whether a campaign has reached the workflow's variant, with the command that replays it or the nearest one.
    pub(super) fn simulation_card(&self, workflow: &Workflow) -> Html {
        // There is no card without a campaign's file, or for a workflow that has not ended: campaigns record only endings.
        html! { @match self.campaigns.judge(workflow) {
            Coverage::Unknown | Coverage::NotEnded => {}
            Coverage::Reached(reached) => div.card.good.simulation {
                h3 { "Reached in simulation" }
                p { "Seed " (reached.seed) " has a workflow with the same steps and the same ending." }
                (command(&reached.replay))
            },
            Coverage::Never => div.card.warn.simulation {
                h3 { "Never simulated" }
                p { "No workflow went this way in " (count(self.campaigns.seeds, "seed", "seeds")) ". Add requests like these to the workload, or run more seeds." }
                @match self.campaigns.nearest(&workflow.variant) {
                    Some(nearest) => { (difference(&nearest.variant, &workflow.variant)) (command(&nearest.replay)) }
                    None => p { "No simulated workflow begins with " strong { (step_name(&workflow.variant.begins)) } "." },
                }
            },
        } }
    }
}

/// Says where a workflow stands. It says "Last step", because nothing tells whether that step is an ending.
pub(super) fn title(workflow: &Workflow) -> String {
    let awaited = awaited(workflow);
    let awaited = awaited.as_ref().map_or("", |event_type| event_type.as_str());
    let (words, step) = match workflow.progress() {
        Progress::Timer | Progress::Call => ("Waits for", awaited),
        Progress::Pending => ("Waits at", awaited),
        Progress::Failing => ("Fails at", awaited),
        Progress::Parked => ("Parked at", awaited),
        Progress::Unknown => ("Read up to", last_step(workflow)),
        _ => ("Last step", last_step(workflow)),
    };
    format!("{words} {}", step_name(step))
}

/// Returns the last step on the workflow's own key, or the last step of all if it continued only on other keys.
fn last_step(workflow: &Workflow) -> &str {
    // `ends` is the last step on the workflow's own key.
    let ends_where_it_begins = workflow.variant.ends == workflow.variant.begins;
    match workflow.steps.last() {
        Some(last) if ends_where_it_begins && last.cause.is_some() => &last.name,
        _ => &workflow.variant.ends,
    }
}

/// Renders a chip for a workflow that waits or has failed. Only `Completed` and `Unknown`, the two lowest states, get none.
pub(super) fn state_chip(progress: Progress) -> Html {
    html! { @if progress > Progress::Unknown { (state::chip(progress)) } }
}

/// Renders the steps of `row` in one line, and marks those that the usual variant lacks.
pub(super) fn steps(row: &Row, usual: &Row) -> Html {
    let names = row.example().path();
    html! { ol.path {
        @for (name, is_repeated) in names.iter().take(STEPS_MAX) {
            @let is_extra = !usual.example().variant.steps.contains(*name);
            li.extra[is_extra] { @if is_extra { "+ " } (step_name(name)) @if *is_repeated { strong { " (repeated)" } } }
        }
        @if names.len() > STEPS_MAX { li { (names.len() - STEPS_MAX) " more" } }
    } }
}

pub(super) fn share(beginning: &Beginning, row: &Row) -> String {
    percent(row.workflows.len() as u64, beginning.total as u64)
}

/// Formats a share. One below 1 % or above 99 % gets decimals, so that it is not rounded to none or all.
pub(super) fn percent(part: u64, all: u64) -> String {
    let percent = 100.0 * part as f64 / all as f64;
    if (1.0..=99.0).contains(&percent) || part == all {
        format!("{percent:.0} %")
    } else {
        format!("{:.2} %", percent.clamp(0.01, 99.99))
    }
}

/// Renders the command that replays a run, with a button that copies it.
pub(super) fn command(replay: &str) -> Html {
    copyable(replay, "Replay command")
}

/// Renders a command with a button that copies it.
pub(crate) fn copyable(command: &str, what: &str) -> Html {
    html! { div.command-line {
        code { (command) }
        button type="button" data-copy=(command) data-what=(what) hidden { "Copy" }
    } }
}

fn difference(nearest: &Variant, own: &Variant) -> Html {
    let differences = [
        ("lacks", own.steps.difference(&nearest.steps)),
        ("also has", nearest.steps.difference(&own.steps)),
        ("does not repeat", own.repeated.difference(&nearest.repeated)),
        ("repeats", nearest.repeated.difference(&own.repeated)),
    ];
    html! { p {
        "The nearest simulated variant " @if nearest.waits { "still waits after " } @else { "ends with " } (step_name(&nearest.ends)) "."
        @for (words, names) in differences {
            @let names: Vec<String> = names.take(STEPS_MAX).map(|name| step_name(name)).collect();
            @if !names.is_empty() { " It " (words) " " (names.join(", ")) "." }
        }
    } }
}
