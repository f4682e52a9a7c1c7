//! Renders a campaign as one static HTML page: its findings, its routes, and what it has not tested.
//!
//! An element with `data-searched` is shown only if it contains the search text.

mod counters;
mod findings;
pub(crate) mod no_result;
mod routes;

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use dacapo_core::readable::readable;
use dacapo_harness::plans::secrets;
use dacapo_picture::{file, frame::figure, story::with_code};
use maud::{Html, html};

use super::{Entry, Level, Outcome, Report, campaign::Campaign, text::Form};
use crate::output::provenance::Provenance;

/// The page's file name in the report's directory.
pub(crate) const FILE: &str = "index.html";

/// Writes the page into `directory`, which holds the pages of the campaign's bugs.
pub(crate) fn write(directory: &Path, report: &Report) -> anyhow::Result<PathBuf> {
    write_page(directory, &document(report))
}

pub(super) fn document(report: &Report) -> String {
    let Report { outcome: Outcome { word, reason, .. }, campaign, entries } = report;
    let (mut found, mut warned, mut gaps) = (Vec::new(), Vec::new(), Vec::new());
    for entry in entries {
        match entry.level {
            Level::Violation | Level::Error | Level::Undecided | Level::Settled => found.push(entry),
            Level::Warning => warned.extend(entry.group()),
            Level::NotTested | Level::Gap => gaps.push(entry),
        }
    }
    let has_test = campaign.has_test();
    let has_gaps = has_test || !gaps.is_empty();
    let parts = [
        ("failures", "Findings", !found.is_empty()),
        ("warnings", "Warnings", !warned.is_empty()),
        ("routes", "Routes", has_test),
        ("untested", "Not tested", has_gaps),
        ("properties", "Properties", true),
        ("faults", "Faults", !has_test),
        ("unreached", "Never reached", !has_test),
    ];
    let parts: Vec<_> = parts.into_iter().filter_map(|(id, name, is_shown)| is_shown.then_some((id, name))).collect();
    let body = html! { div.campaign {
        p.crumbs {
            "Campaign of " (campaign.subject)
            @if !has_test { ", profile " (campaign.profile) }
            @if let Some(bug) = &campaign.planted_bug { ", planted bug " (bug) }
        }
        h1 { (word) ": " span.faint { (with_code(reason)) } }
        @if let Some(code) = &campaign.provenance { (origin(campaign.began.as_deref(), code)) }
        dl.figures { @for (name, value) in &campaign.figures { (figure(name, value)) } }
        @if has_test || !found.is_empty() { (findings::search(&found)) }
        @if !found.is_empty() { (findings::section(&found, campaign)) }
        @if !warned.is_empty() { (warnings(&warned)) }
        @if has_test { (routes::table(report)) }
        @if has_gaps { (untested(&gaps, campaign)) }
        h2 #properties { "Properties" }
        (counters::properties(campaign))
        @if !has_test { section.columns {
            div { h2 #faults { "Injected faults" } (counters::faults(campaign)) }
            div { h2 #unreached { "Never reached" } (counters::unreached(campaign)) }
        } }
        @let responses = campaign.responses.text();
        @if !responses.is_empty() { details.twin { summary { "Responses by route and status" } pre.payload { (responses) } } }
        @if let Some(code) = &campaign.provenance { p.faint.small { (code) ", fingerprint " (campaign.fingerprint) } }
    } };
    file::alone(&format!("Campaign {word}"), &parts, &body)
}

fn warnings(entries: &[&Entry]) -> Html {
    html! { section data-searched-part {
        h2 #warnings { "Warnings" }
        @for entry in entries { details.card.warn.warning data-searched {
            summary { @if let Some(about) = &entry.about { b.mono { (readable(about)) } " " } (with_code(&entry.summary)) }
            pre.payload data-line { (entry.text(Form::Full)) }
        } }
    } }
}

fn untested(entries: &[&Entry], campaign: &Campaign) -> Html {
    html! {
        h2 #untested { "Not tested, and why" }
        @if entries.is_empty() && campaign.ignored.is_empty() { p.empty { "Every route had its trials." } }
        dl.reasons {
            @for entry in entries {
                dt { @if entry.level == Level::Gap { "Warning" } @else { "Not tested" } }
                dd { (with_evidence(&entry.message())) @if let Some(advice) = entry.advice { p.faint { "To do: " (with_code(advice)) } } }
            }
            @for (heading, text) in &campaign.ignored { dt { (heading) } dd { (with_evidence(text)) } }
        }
        @if !campaign.learned.is_empty() { details.twin {
            summary { "What else was learned from the test" }
            dl.reasons { @for (label, text) in &campaign.learned { dt { (label) } dd { (with_evidence(text)) } } }
        } }
    }
}

/// Renders the first line of `text` as a sentence, and any further lines as preformatted text.
fn with_evidence(text: &str) -> Html {
    let Some((sentence, evidence)) = text.split_once('\n') else { return with_code(text) };
    html! { (with_code(sentence)) pre.payload { (evidence) } }
}

/// Renders when a campaign began, and on which code. `began` is in RFC 3339.
fn origin(began: Option<&str>, provenance: &Provenance) -> Html {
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
