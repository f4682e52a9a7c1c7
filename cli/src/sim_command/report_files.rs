//! The directory of `sim --report`.

use std::{collections::BTreeMap, fmt::Write as _, fs, path::Path};

use super::{campaign_page::CampaignPage, host_logs, picture, repeat};

/// The index; all counters; of each failed seed its plan, its recording and its picture; and of each bug what repeats it elsewhere.
pub(super) fn write(directory: &Path, index: &CampaignPage<'_>) -> anyhow::Result<()> {
    let CampaignPage { tally, found, info, .. } = *index;
    fs::create_dir_all(directory)?;
    let mut failures = String::new();
    for result in &tally.failed {
        writeln!(failures, "{}", serde_json::to_string(result)?)?;
        // The seed of a saved bug may stand for another plan today.
        if let Some(violated) = result.violated().filter(|_| !result.is_saved) {
            fs::write(directory.join(format!("plan-{}.json", result.seed)), &violated.plan)?;
            picture::of_report(directory, result, violated, info)?;
        }
    }
    fs::write(directory.join("failures.jsonl"), failures)?;
    if found.iter().any(|(_, saved)| saved.is_some()) {
        repeat::write(&directory.join("repeat"), found, info)?;
    }
    for saved in found.iter().filter_map(|(_, saved)| saved.as_ref()) {
        if let Some((page, _)) = &saved.picture {
            // Read first, since the report may be in the folder of the runs.
            fs::write(directory.join(format!("{}.html", saved.added.bug.id)), fs::read(page)?)?;
            for log in host_logs::beside(page) {
                fs::write(directory.join(log.file_name().unwrap_or_default()), fs::read(&log)?)?;
            }
        }
    }
    index.write(directory)?;
    let sums = serde_json::json!({
        "seeds": tally.seeds, "fingerprint": tally.fingerprint, "events": tally.events, "records": tally.records,
        "operations": tally.operations, "faults": tally.faults, "checks": tally.checks, "marks": tally.marks,
        "runs": tally.chances.runs().collect::<BTreeMap<_, _>>(),
    });
    Ok(fs::write(directory.join("covered.json"), format!("{sums:#}\n"))?)
}
