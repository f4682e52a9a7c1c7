//! The sections of a run's page: what was violated, the states of nodes, the faults and the plan.

use dacapo_core::{
    Key,
    finding::{Diagnosis, reworded},
    trace::history::History,
    uri::encoded,
};
use maud::{Html, html};

use crate::{
    declared::Declared,
    detail::Detail,
    failure,
    frame::figure,
    run::{Knew, Known, Manifest, Run},
    story,
    words::{count, grouped, span},
};

/// Each node's state is shown for at most this many keys.
const KEYS_MAX: usize = 3;
/// At most this many changes of state are shown: the last ones before the selected step.
const CHANGES_MAX: usize = 40;

/// Renders the top of a run's page. If an id has failed, which `detail.breach` describes, it shows the suspect line and the
/// id's events, and collapses the story.
pub fn opening(run: &Run, detail: &Detail, declared: Option<&Declared>, base: Option<&str>) -> Html {
    let manifest = &run.manifest;
    let Some(violation) = &manifest.violation else {
        return html! { p.crumbs { "Run of " (manifest.scenario) } h1 { (manifest.name) " " span.faint { "passed" } } };
    };
    let (diagnosis, timeline) = (Diagnosis::of_run(&run.records, &detail.story), violation.timeline());
    let story = html! {
        (story::of_run(run, detail, None))
        // If a trial differs from calm runs, its story already says what was seen.
        @if violation.has_sentence() && !story::is_trial_difference(run) { p { (reworded(violation.seen())) } }
        @if !timeline.is_empty() { details.twin { summary { "Requests and faults as text" } ul.told { @for line in timeline { li { (line) } } } } }
        p.faint { "What leads to it is marked below." }
    };
    html! {
        p.crumbs { "Run of " (manifest.scenario) ", " (manifest.name) }
        h1 { @match &diagnosis.title {
            Some(title) => { (title) " " span.faint { (violation.property) } }
            None => { (violation.property) " " span.faint { "is violated" } }
        } }
        div.card.bad.verdict {
            @if violation.has_sentence() { p.sentence { "Promised: " (reworded(&violation.sentence)) } }
            @else if detail.breach.is_none() || diagnosis.title.as_deref() != Some(violation.seen()) { p.sentence { (reworded(violation.seen())) } }
            @if detail.breach.is_some() { (suspects(&diagnosis)) } @else { (story) }
            @for fault in manifest.faults.iter().filter(|fault| fault.needed == Some(true) && !run.is_trial()) {
                p.needed { "The run passes without fault #" (fault.id) ": " (fault.text) }
            }
            @if let Some(blamed) = &manifest.blamed { p.blame { "Decided " (blamed.text) "." } }
        }
        @if let Some(breach) = &detail.breach {
            (failure::section(run, breach, declared, base))
            (closed(true, "The story, and the code around its lines", &story))
        }
    }
}

fn suspects(diagnosis: &Diagnosis) -> Html {
    html! {
        @for (index, suspect) in diagnosis.suspects.iter().enumerate() { p.suspect {
            @if index == 0 { "Look at " } @else { "Or at " } strong { (suspect.source) } ", which " (suspect.role.words())
            @if suspect.source.text.is_empty() { "." } @else { ": " code { (suspect.source.text.trim()) } }
        } }
        @if let Some(pattern) = &diagnosis.pattern { p.faint { (story::with_code(&reworded(pattern))) } }
    }
}

/// Renders `part`, collapsed behind `title` if `is_closed`. An empty part gets no title.
pub fn closed(is_closed: bool, title: &str, part: &Html) -> Html {
    html! { @if is_closed && !crate::frame::is_blank(part) { details.closed { summary { (title) } (part) } } @else { (part) } }
}

/// Renders a run's figures, and the commands that repeat it.
pub fn facts(run: &Run, base: Option<&str>) -> Html {
    let manifest = &run.manifest;
    html! {
        dl.figures {
            (figure("Simulated", &span(manifest.simulated_us)))
            (figure("Records", &grouped(run.records.len() as u64)))
            (figure("Operations", &grouped((manifest.operations.len() + History::of(&run.records).operations.len()) as u64)))
            (figure("Faults", &grouped(manifest.faults.len() as u64)))
            @if run.has_bus() { (figure("Engine", &manifest.engine)) }
            (figure("Fingerprint", &manifest.fingerprint))
        }
        (commands(run))
        @if let Some(base) = base {
            p.actions {
                @if run.has_bus() {
                    a.button href=(format!("{base}/overview")) { "Log" }
                    a.button href=(format!("{base}/events")) { "Events" }
                }
                @for (what, id) in &manifest.beside { a.button href=(format!("/compare?a={}&b={}", encoded(&run.id), encoded(id))) { "Compare: " (what) } }
                a.button href=(format!("/run/{}?as=html", encoded(&run.id))) download { "Download as HTML" }
                a.button href=(format!("/run/{}?as=jsonl", encoded(&run.id))) download { "JSON Lines" }
            }
        }
        @if let Some(note) = &manifest.log_note { p.alert { (note) } }
    }
}

fn commands(run: &Run) -> Html {
    let manifest = &run.manifest;
    html! {
        div.commands {
            @for (index, (what, command)) in manifest.commands.iter().enumerate() {
                div.command-line {
                    span.faint { (what) }
                    code { (command) }
                    button type="button" data-copy=(command) data-what=(if index == 0 { "Replay command" } else { "Command" }) hidden { "Copy" }
                }
            }
            @if !manifest.provenance.is_empty() { p.faint.small { (manifest.provenance) @if !run.is_trial() { ", profile " (manifest.profile) }
                @if let Some(bug) = &manifest.bug { ", planted bug " (bug) } } }
        }
    }
}

/// What the signs of the space-time diagram mean.
pub(crate) fn legend() -> Html {
    html! {
        p.legend {
            span.line { svg width="26" height="12" aria-hidden="true" { path.message d="M1 6H20" {} path.head d="M25 6l-7 -4v8z" {} } "message" }
            span.line { svg width="26" height="12" aria-hidden="true" { path.message.lost d="M1 6H18" {} path.cross d="M14 1l10 10m0 -10l-10 10" {} } "lost" }
            span.line { svg width="26" height="12" aria-hidden="true" { path.again d="M1 6H25" {} path.message.again-core d="M1 6H25" {} } "redelivered" }
            span.line { svg width="26" height="12" aria-hidden="true" { g.row.commit { path.mark d="M2 6h22" {} } } "commit durable" }
            span.line { svg width="26" height="12" aria-hidden="true" { rect.open.commit x="9" y="0" width="7" height="12" {} } "commit in progress" }
            span.line { svg width="26" height="12" aria-hidden="true" { rect.open.delivery x="10" y="0" width="5" height="12" {} } "delivery in progress" }
            span.line { svg width="26" height="12" aria-hidden="true" { rect.open.rebuild x="10" y="0" width="5" height="12" {} } "rebuild" }
            span.line { svg width="26" height="12" aria-hidden="true" { rect.owner x="11" y="0" width="3" height="12" {} } "owner of the key" }
            span.line { svg width="26" height="12" aria-hidden="true" { path.cut d="M2 6H20m-6 -4l6 4l-6 4M11 1v10" {} } "connection cut" }
            span.line { svg width="26" height="12" aria-hidden="true" { g.fault { rect x="8" y="0" width="10" height="12" {} } } "fault" }
        }
    }
}

/// Renders each node's state of the `chosen` key over time, or else of the keys that the violation is about.
pub fn knowledge(
    run: &Run,
    declared: Option<&Declared>,
    step: u64,
    chosen: Option<Key>,
    link: &dyn Fn(&str) -> Option<String>,
) -> Html {
    let violation = run.manifest.violation.iter();
    let steps: Vec<u64> = violation.flat_map(|it| it.steps.iter().copied().chain([it.step])).collect();
    let is_chosen = chosen.is_some();
    let keys = chosen.map_or_else(|| Knew::keys_of(&run.records, &steps), |key| vec![key]);
    html! {
        @for key in keys.iter().take(KEYS_MAX) {
            @let knew = Knew::of(&run.records, key, declared);
            // A chosen key is shown up to `step`. The violation's keys are shown at least up to the violation.
            @let until = if is_chosen { step } else { step.max(run.point()) };
            @let end = knew.changes.partition_point(|change| change.step <= until);
            @let from = end.saturating_sub(CHANGES_MAX);
            section.knew {
                h2 { "State of each node for " @match link(key.as_str()) { Some(link) => a.mono href=(link) { (key) }, None => span.mono { (key) } } }
                @if from > 0 { p.faint { "The last " (CHANGES_MAX) " changes of " (grouped(end as u64)) "." } }
                @if end == 0 { p.faint { "No node had a state of it up to step " (until) "." } }
                div.scroll { table {
                    thead { tr {
                        th scope="col" .number { "Step" } th scope="col" .number { "Time" } th scope="col" .number { "In the log" }
                        @for node in &knew.nodes { th scope="col" .number { (node) } }
                    } }
                    tbody { @for change in &knew.changes[from..end] {
                        tr .story[steps.contains(&change.step)] data-step-row=(change.step) {
                            td.number.mono { (change.step) }
                            td.number.mono { (change.at) }
                            (known(&change.log, change.node.is_none(), declared))
                            @for node in &knew.nodes { @match change.nodes.get(node) {
                                Some(one) => (known(one, change.node.as_ref() == Some(node), declared)),
                                None => td.number.faint { "–" },
                            } }
                        }
                    } }
                } }
            }
        }
    }
}

/// Renders a table cell with a key's version and balance.
pub fn known(known: &Known, changed: bool, declared: Option<&Declared>) -> Html {
    html! {
        td .number .mono .changed[changed] .bad[known.balance.is_some_and(|balance| balance < 0)] {
            "@" (known.version) @if let Some((balance, declared)) = known.balance.zip(declared) { span.balance { " " (declared.shown(balance)) } }
        }
    }
}

/// The faults of the plan.
pub fn faults(manifest: &Manifest) -> Html {
    // The run of a test has no replay command from which a fault could be left out: the test is repeated as a whole.
    let can_leave_out = !manifest.replay.is_empty();
    html! {
        @if !manifest.faults.is_empty() {
            section {
                h2 { "Faults" }
                div.scroll { table {
                    thead { tr { th scope="col" .number { "#" } th scope="col" { "Kind" } th scope="col" { "Description" } th scope="col" { "Without it" } @if can_leave_out { th scope="col" { "Try it" } } } }
                    tbody { @for fault in &manifest.faults { tr {
                        td.number.mono { (fault.id) }
                        td { (fault.family) }
                        td.breaks { (fault.text) }
                        td { @match fault.needed { Some(true) => span.chip.bad { "passes" }, Some(false) => span.chip.quiet { "fails too" }, None => span.faint { "not tried" } } }
                        @if can_leave_out { td.nowrap {
                            @let command = format!("{} --without-fault {}", manifest.replay, fault.id);
                            code.small { "--without-fault " (fault.id) } " "
                            button type="button" data-copy=(command) data-what="Command" hidden { "Copy" }
                        } }
                    } } }
                } }
            }
        }
    }
}

/// Renders the operations that customers were to send, and the properties that had to hold.
pub fn plan(run: &Run) -> Html {
    let manifest = &run.manifest;
    html! {
        section.columns {
            @if !manifest.operations.is_empty() {
                div {
                    h2 { "Plan" }
                    details {
                        summary { (count(manifest.operations.len() as u64, "operation", "operations")) }
                        div.scroll { table {
                            thead { tr { th scope="col" .number { "#" } th scope="col" .number { "Time" } th scope="col" { "Customer" } th scope="col" { "Request" } } }
                            tbody { @for operation in &manifest.operations { tr {
                                td.number.mono { (operation.id) } td.number.mono { (span(operation.at_us)) } td { (operation.customer) } td.mono.breaks { (operation.text) }
                            } } }
                        } }
                    }
                }
            }
            @if !manifest.properties.is_empty() {
                div {
                    h2 { "Properties" }
                    details {
                        summary { (manifest.properties.iter().filter(|(_, checks)| *checks > 0).count()) " of " (count(manifest.properties.len() as u64, "property", "properties")) " checked" }
                        table.totals { tbody { @for (name, checks) in &manifest.properties { tr {
                            th scope="row" { (name) }
                            td { @if manifest.violation.as_ref().is_some_and(|violation| violation.property == *name) { span.chip.bad { "violated" } } @else if *checks == 0 { span.chip.quiet { "not checked" } } @else { span.chip.good { "held" } } }
                            td.number.mono { (grouped(*checks)) }
                        } } } }
                    }
                }
            }
        }
    }
}
