//! Prevents a failed seed from seeming to pass because its flags were forgotten.
//!
//! A seed names a run only together with the flags of its campaign. So a campaign records the flags of its failed seeds, and a
//! command that takes a seed compares its own flags with them. If it lacks some, it runs as given, and warns.
//!
//! The records outlast a fix, which is tried with the same flags. A campaign of another scenario replaces them.
//! They are only advice, so a file that cannot be used counts as empty.

use std::{collections::BTreeMap, fs};

use dacapo_harness::{Engine, Engines, campaigns::result::SeedResult};
use dacapo_terminal::{
    Terminal,
    shell::{program, quote},
    strong,
};
use serde::{Deserialize, Serialize};

use super::commands::{engine_flag, run_flags};
use crate::{running::CampaignInfo, subject::Subject};

const FILE: &str = ".dacapo/failed-seeds.json";

/// Far more failures than anyone replays by hand.
const SEEDS_MAX: usize = 1_000;

/// A seed, with all that decides which run it stands for.
pub struct SeedRun<'a> {
    pub seed: u64,
    pub subject: &'a Subject,
    pub profile: &'a str,
    pub engine: Engine,
    pub bug: Option<&'a str>,
}

impl<'a> SeedRun<'a> {
    pub(super) fn of(result: &SeedResult, info: &'a CampaignInfo<'_>) -> Self {
        Self { seed: result.seed, subject: info.subject, profile: info.profile, engine: result.engine, bug: info.bug }
    }

    /// The flags that are not the default, each with a space before it.
    pub(crate) fn flags(&self) -> Vec<String> {
        let mut flags = vec![engine_flag(self.subject, self.engine, Engines::Both.of(self.seed))];
        flags.extend(run_flags(self.subject, self.profile));
        flags.extend(self.bug.map(|bug| format!(" --bug {}", quote(bug))));
        flags.retain(|flag| !flag.is_empty());
        flags
    }

    /// Reports missing flags if this seed has failed here before.
    pub fn check(&self, terminal: &Terminal) {
        let (failed, seed) = (FailedSeeds::read(), self.seed);
        let Some(needed) = failed.flags.get(&seed) else { return };
        let own = self.flags();
        let missing: String = needed.iter().filter(|flag| !own.contains(flag)).map(String::as_str).collect();
        let command = format!("{} replay {seed}{}", program(), needed.concat());
        if !missing.is_empty() {
            let run = self.subject.run_noun();
            terminal.aside(format_args!(
                "{}: this is not the run in which {run} {seed} has failed here, since it lacks{missing}; to repeat that one:\n  {command}",
                strong("warning")
            ));
        }
    }
}

/// Records the failed seeds of a campaign, in addition to those of earlier campaigns of the same scenario.
pub(crate) fn record(results: &[SeedResult], info: &CampaignInfo<'_>) {
    let (earlier, scenario) = (FailedSeeds::read(), info.subject.to_string());
    let keeps_earlier = earlier.scenario == scenario && earlier.flags.len() + results.len() <= SEEDS_MAX;
    let mut flags = if keeps_earlier { earlier.flags } else { BTreeMap::new() };
    for result in results.iter().take(SEEDS_MAX) {
        flags.insert(result.seed, SeedRun::of(result, info).flags());
    }
    // Errors are ignored, since this is only advice, and the report has the command of each failure.
    if flags.is_empty() {
        let _ = fs::remove_file(FILE);
    } else if let Ok(json) = serde_json::to_vec(&FailedSeeds { scenario, flags }) {
        let _ = fs::write(FILE, json);
    }
}

#[derive(Default, Serialize, Deserialize)]
struct FailedSeeds {
    scenario: String,
    flags: BTreeMap<u64, Vec<String>>,
}

impl FailedSeeds {
    fn read() -> Self {
        fs::read(FILE).ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
    }
}
