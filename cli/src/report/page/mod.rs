//! A campaign on one page, which opens without a server: its findings, its routes, and what it has not tested.
//!
//! Each part with `data-searched` is shown only while it contains what is searched for.

mod counters;
mod findings;
pub(super) mod no_result;
mod routes;

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use dacapo_core::finding::reworded;
use dacapo_harness::{
    campaign::{tally::Tally, verdict::Conclusion},
    secrets,
};
use dacapo_reporting::{export, page::parts::figure, story::with_code};
use maud::{Markup, html};

use super::{report::Found, summary::CampaignInfo, summary_text};
use crate::{
    provenance::Provenance,
    terminal::{count, grouped, span},
    view::record,
};

/// Its name in the report's directory.
pub(super) const FILE: &str = "index.html";

/// What the page is made of.
pub(super) struct CampaignPage<'a> {
    pub(super) tally: &'a Tally,
    pub(super) found: &'a [Found<'a>],
    pub(super) info: &'a CampaignInfo<'a>,
    /// What was learned of the test, each line behind its label.
    pub(super) learned: &'a [(String, String)],
    /// Whether each failed seed has a page beside it, as with `--report`.
    pub(super) has_pages_of_seeds: bool,
}

impl CampaignPage<'_> {
    /// Writes it into a directory that has the pages of its bugs.
    pub(super) fn write(&self, directory: &Path) -> anyhow::Result<PathBuf> {
        write_page(directory, &self.page()?)
    }

    /// Writes it where runs are recorded.
    pub(super) fn write_beside_runs(&self) -> anyhow::Result<PathBuf> {
        self.write(Path::new(record::DIRECTORY))
    }

    fn page(&self) -> anyhow::Result<String> {
        let Self { tally, info, .. } = *self;
        let (has_test, (word, why)) = (info.subject.has_test(), self.verdict());
        let findings = findings::section(self)?;
        let parts = [
            ("failures", "Findings", findings.is_some()),
            ("routes", "Routes", has_test),
            ("untested", "Not tested", has_test),
            ("properties", "Properties", true),
            ("faults", "Faults", !has_test),
            ("unreached", "Never reached", !has_test),
        ];
        let parts =
            parts.into_iter().filter_map(|(id, name, is_there)| is_there.then_some((id, name))).collect::<Vec<_>>();
        let body = html! { div.campaign {
            p.crumbs {
                @let subject = info.subject.to_string();
                "Campaign of " (secrets::masked_flags(&subject))
                @if !has_test { ", profile " (info.profile) }
                @if let Some(bug) = info.bug { ", planted bug " (bug) }
            }
            h1 { (word) ": " span.faint { (with_code(&why)) } }
            @if let Some(cut) = &info.cut { p { "The campaign " (cut) "." } }
            (origin(info.began, info.provenance))
            (self.figures(has_test))
            @if has_test || findings.is_some() { (findings::search(self)) }
            @if let Some(findings) = &findings { (findings) }
            @if has_test { (routes::table(self)) (routes::untested(self)) }
            (self.warnings())
            h2 #properties { "Properties" }
            (counters::properties(tally, info))
            @if !has_test { section.columns {
                div { h2 #faults { "Injected faults" } (counters::faults(tally)) }
                div { h2 #unreached { "Never reached" } (counters::unreached(tally, info)) }
            } }
            p.faint.small { (info.provenance) ", fingerprint " (tally.fingerprint) }
        } };
        Ok(export::html::alone(&format!("Campaign {word}"), &parts, &body))
    }

    /// The verdict in a word, and its reason.
    pub(super) fn verdict(&self) -> (&'static str, String) {
        let Self { tally, found, info, .. } = *self;
        if let Some(verdict) = summary_text::without_failure(tally, info) {
            return verdict;
        }
        let word = if info.verdict.conclusion == Conclusion::Inconclusive { "inconclusive" } else { "failed" };
        let seeds = info.subject.runs(tally.seeds);
        match super::groups::of(found).iter().filter(|group| group.first.0.violated().is_some()).count() {
            0 => (word, format!("{} of {seeds} did not pass", grouped(tally.seeds - tally.passed()))),
            findings => (word, count(findings as u64, "finding", "findings")),
        }
    }

    fn figures(&self, has_test: bool) -> Markup {
        let tally = self.tally;
        html! { dl.figures {
            (figure(if has_test { "Trials" } else { "Seeds" }, &grouped(tally.seeds)))
            (figure("Passed", &grouped(tally.passed())))
            @if has_test {
                @let routes = &tally.tested.routes;
                @let tested = routes.rows().filter(|row| row.untested().is_none()).count();
                (figure("Routes tested", &format!("{tested} of {}", routes.rows().count())))
            } @else {
                (figure("Operations", &grouped(tally.operations)))
                (figure("Faults", &grouped(tally.faults.values().sum())))
                (figure("Simulated", &span(tally.simulated_us as f64 / 1e6)))
            }
            (figure("Took", &span(self.info.wall_s)))
        } }
    }

    fn warnings(&self) -> Markup {
        let (tested, of_review) = (&self.tally.tested, &self.info.review.warnings);
        let (of_trials, parked, suspicious) =
            (tested.routes.warnings().collect::<Vec<_>>(), tested.parked(), tested.suspicious());
        html! {
            @if !of_trials.is_empty() || !of_review.is_empty() { section data-searched-part {
                h2 #warnings { "Warnings" }
                @for sentence in of_review { p.card.warn data-searched { (with_code(sentence)) } }
                @for (heading, sentences) in &of_trials { details.card.warn.warning data-searched {
                    summary { (reworded(heading)) }
                    @for sentence in sentences {
                        @let (first, story) = sentence.split_once('\n').unwrap_or((sentence, ""));
                        p data-line { (with_code(first)) }
                        @if !story.is_empty() { pre data-line { (story) } }
                    }
                } }
            } }
            @if !parked.is_empty() {
                h2 #parked { "Keys that production would have left parked" }
                ul { @for sentence in &parked { li { (sentence) } } }
            }
            @if !suspicious.is_empty() {
                h2 #suspicious { "Probable mistakes" }
                @for text in &suspicious { pre { (text) } }
            }
        }
    }
}

/// When a campaign began, and on which code. The date is in RFC 3339.
fn origin(began: Option<&str>, provenance: &Provenance) -> Markup {
    let in_words = |date: &str| date.split('.').next().unwrap_or(date).replace('T', " ");
    html! { p.faint {
        @if let Some(began) = began { time datetime=(began) { (in_words(began)) " UTC" } ", " }
        (provenance.short())
    } }
}

fn write_page(directory: &Path, page: &str) -> anyhow::Result<PathBuf> {
    let file = directory.join(FILE);
    let written = secrets::create_directory(directory).and_then(|()| fs::write(&file, page));
    written.with_context(|| format!("cannot write the page {}", file.display()))?;
    Ok(file)
}
