//! What a campaign tells a job of GitHub Actions.

use dacapo_core::finding::reworded;
use dacapo_harness::report::Plain;

use super::{
    campaign_page::CampaignPage,
    findings_text,
    groups::{self, Group},
    repeat,
};
use crate::{
    github::{Entry, JobReport, Level},
    terminal::Terminal,
};

/// A partition leaves this to the merge, so that no line is annotated twice.
pub(super) fn publish(terminal: &Terminal, page: &CampaignPage<'_>) -> anyhow::Result<()> {
    let CampaignPage { tally, found, info, .. } = *page;
    if !terminal.is_in_github() || info.is_replay || tally.is_part {
        return Ok(());
    }
    let mut entries = groups::of(found).iter().map(|group| entry(group, page)).collect::<anyhow::Result<Vec<_>>>()?;
    for (heading, diagnosis, story) in tally.tested.routes.diagnoses() {
        let (level, statement) = (Level::Warning, reworded(heading));
        Entry { level, diagnosis: diagnosis.clone(), statement, notes: Vec::new(), story }.add_to(&mut entries);
    }
    let mut notes = Vec::from_iter(info.cut.clone());
    notes.extend(info.review.quiet.iter().map(|it| format!("{}: {}: {}", it.state.word(), it.identity, it.reason)));
    notes.extend([&info.review.warnings[..], info.verdict.warnings()].concat());
    let (routes, (word, why)) = (Plain::default(), page.verdict());
    tally.tested.routes.print_table(&routes);
    JobReport { verdict: format!("{word}: {why}"), entries, notes, routes: routes.text() }.publish(terminal);
    Ok(())
}

fn entry(group: &Group<'_>, page: &CampaignPage<'_>) -> anyhow::Result<Entry> {
    let info = page.info;
    let (result, story) = (group.first.0, Plain::default());
    findings_text::write_briefly(&story, group, info, false)?;
    let story = story.text();
    let statement = match result.violated() {
        Some(violated) => Entry::statement_of(violated),
        None => story.lines().next().unwrap_or_default().to_owned(),
    };
    let level = if result.ends_campaign() { Level::Error } else { Level::Warning };
    let saved = group.first.1.iter().map(|it| format!("Saved as {} ({})", it.added.bug.id, it.state.word()));
    let mut notes: Vec<String> = saved.chain(group.facts().into_iter().map(|(_, fact)| fact)).collect();
    if let Some(saved) = group.first.1.as_ref().filter(|_| page.has_pages_of_seeds) {
        let command = repeat::command("replay", &saved.added.bug, info.subject);
        notes.push(format!("To repeat it on your machine, download this job's report, and run in it: {command}"));
    }
    Ok(Entry { level, diagnosis: group.diagnosis(), statement, notes, story })
}
