//! Elements that the pages of declared workflows share.

use dacapo_check::{Problem, Selection, Snapshot, State, Status, Variant};
use dacapo_core::WallTime;
use dacapo_picture::words::{count, grouped, lasting, shortened};
use dacapo_service::invariants::Path;
use maud::{Html, html};

use crate::{
    ask::Ask,
    page::{
        PageContext, PageError, parts, span,
        workflows::{
            elements::{Pages, command},
            one::id_link,
        },
    },
    site::RunningBus,
    workflows::{Campaigns, InCampaign},
};

/// The monitor's verdicts on the log, with all else that a page of declared workflows is rendered from.
pub(crate) struct Verdicts<'a> {
    pub(crate) snapshot: &'a Snapshot<'a>,
    pub(super) status: &'a Status,
    pub(super) campaigns: &'a Campaigns,
    pub(super) ask: &'a Ask,
    pub(super) bus: Option<&'a dyn RunningBus>,
    /// The violation of the recorded run, if this log is the log of a failed run.
    pub(crate) violation: Option<Problem>,
}

impl Verdicts<'_> {
    pub(super) fn pages<'a>(&'a self, context: &'a PageContext<'a>) -> Pages<'a> {
        Pages { context, ask: self.ask, campaigns: self.campaigns }
    }

    pub(crate) fn name(&self, declaration: usize) -> &str {
        &self.snapshot.rules.list()[declaration].name
    }

    pub(super) fn selection(&self) -> Result<Selection, PageError> {
        Ok(span::parse_ending_at(self.ask, self.snapshot.last_time())?.into())
    }

    pub(super) fn variant_id(&self, variant: &Variant) -> String {
        self.snapshot.variant_id(variant.declaration, variant.state, variant.digest)
    }

    pub(crate) fn since(&self, time: WallTime) -> Html {
        html! { span.dated.nowrap { (parts::time(time)) } " " span.nowrap { "(" (self.age(time)) ")" } }
    }

    pub(super) fn age(&self, time: WallTime) -> String {
        format!("{} ago", lasting(self.snapshot.now.0.saturating_sub(time.0)))
    }

    /// Says why the figures may be wrong or old.
    pub(crate) fn alerts(&self) -> Html {
        let status = self.status;
        let behind = status.step.end.0.saturating_sub(self.snapshot.position().0);
        html! {
            @if let Some(reason) = &status.bad_edit { p.alert { "The edited file cannot be used, so the former one judges: " (reason) } }
            @if let Some(error) = &status.error { p.alert { "New events are not judged: " (error) } }
            @else if behind > 0 { p.alert { "The newest " (grouped(behind)) " events are not judged yet." } }
            @for mistake in self.snapshot.mistakes() { p.alert { bdi { (mistake) } } }
            @for lost in self.snapshot.lost_variables() { p.alert { "Violations may be missed: " bdi { (lost) } } }
        }
    }

    /// Offers the replay of a simulated run that broke `invariant`, preferably one with the same steps as `id`.
    pub(crate) fn replay_offer(&self, invariant: &str, id: &str) -> Result<Html, PageError> {
        let Some(any) = self.campaigns.failures(invariant).next() else { return Ok(html! {}) };
        let dossier = self.snapshot.dossier(id)?.unwrap_or_default();
        // The workflow and the steps of each case of the id.
        let mut cases = Vec::new();
        for (declaration, record) in &dossier.records {
            cases.extend(record.cases.list().iter().map(|case| (self.name(*declaration), &case.path)));
        }
        let same = self.campaigns.failures(invariant).find(|run| cases.contains(&(run.workflow.as_str(), &run.path)));
        Ok(html! { div.remedy {
            span { @if same.is_some() { "A simulation has failed in the same way:" } @else { "A simulation has broken this rule by other steps:" } }
            (command(&same.unwrap_or(any).replay))
        } })
    }

    /// Whether a campaign has failed with these steps of a workflow.
    pub(crate) fn has_failed(&self, declaration: usize, path: &Path) -> bool {
        matches!(self.campaigns.judge_path(self.name(declaration), path, State::Violated), InCampaign::Failed(_))
    }

    pub(crate) fn simulation_card(&self, declaration: usize, path: &Path, state: State) -> Html {
        let workflow = self.name(declaration);
        // There is no card if the campaigns cannot tell, or if the case has not ended.
        html! { @match self.campaigns.judge_path(workflow, path, state) {
            InCampaign::Unknown | InCampaign::NotEnded => {}
            InCampaign::Failed(run) => div.card.bad.simulation {
                h3 { "Failed in simulation" }
                p { "In seed " (run.seed) ", a case with these steps broke " strong { (run.broken.as_deref().unwrap_or_default()) } ". This replays the bug:" }
                (command(&run.replay))
            },
            InCampaign::Reached(run) => div.card.simulation.good[!state.is_problem()] {
                h3 { "Reached in simulation" }
                p { "Seed " (run.seed) " has the same steps in the same order" @if state.is_problem() { ", but they broke nothing there" } "." }
                (command(&run.replay))
            },
            InCampaign::Never => div.card.warn.simulation {
                h3 { "Never simulated" }
                p { "No " (workflow) " went this way in " (count(self.campaigns.seeds, "seed", "seeds")) ". Add requests like these to the workload, or run more seeds. Or production runs other code than was simulated." }
            },
        } }
    }
}

pub(crate) fn id(context: &PageContext<'_>, id: &str) -> Html {
    html! { a.mono href=(id_link(context, id)) title=(id) { bdi { (shortened(id, 30)) } } }
}

pub(super) fn title(path: &Path, state: State) -> String {
    let words = match state {
        State::Satisfied => "Ended with",
        State::Stuck => "Stuck after",
        State::Open => "Open after",
        State::Waiting => "Waits after",
        State::Violated | State::Accepted | State::NotJudged => "Last step",
    };
    format!("{words} {}", path.last())
}

pub(crate) fn chip(state: State) -> Html {
    let (class, words) = match state {
        State::Violated => ("bad", "violated"),
        State::Stuck => ("bad", "stuck"),
        State::Open => ("warn", "open"),
        State::Waiting => ("quiet", "may wait"),
        State::Accepted => ("quiet", "accepted"),
        State::NotJudged => ("warn", "not judged"),
        State::Satisfied => return html! {},
    };
    html! { span .chip .(class) { (words) } }
}

/// Renders the steps in one line, with repeats counted. A path that was cut for its length lacks the steps before its last.
pub(crate) fn steps(path: &Path) -> Html {
    let whole = &path.steps[..path.steps.len() - usize::from(path.is_cut)];
    html! { ol.path {
        @for run in whole.chunk_by(PartialEq::eq) { li { (run[0]) @if run.len() > 1 { strong { " ×" (run.len()) } } } }
        @if path.is_cut { li { "…" } li { (path.last()) } }
    } }
}
