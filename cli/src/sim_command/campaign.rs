//! `dacapo sim`: turns its flags into the options of a campaign, and runs that.

use dacapo_campaign::{
    bugs::base::saver::Shrinking,
    running::{Options, campaign},
};
use dacapo_terminal::{Terminal, exit::Exit};

use super::arguments::SimArguments;
use crate::arguments::VERSION;

/// Runs the verb.
pub(crate) fn run(terminal: &Terminal, arguments: &SimArguments) -> anyhow::Result<Exit> {
    let options = Options {
        seeds: arguments.seeds,
        seed: arguments.seed,
        time: arguments.time,
        until_covered: arguments.until_covered,
        partition: arguments.partition,
        engines: arguments.engine.engines(),
        bug: arguments.bug.clone(),
        jobs: arguments.jobs.count(),
        keep_going: arguments.keep_going,
        strict: arguments.strict,
        verify: arguments.verify,
        shrinking: Shrinking::of(arguments.no_shrink, arguments.shrink_all),
        bugs: arguments.bugs.clone(),
        verbose: arguments.verbose,
        report: arguments.report.clone(),
        report_images: arguments.report_images,
        junit: arguments.junit.clone(),
        version: VERSION,
    };
    campaign::run(terminal, &options, &|| {
        let subject = arguments.run.subject(terminal, arguments.scenario.as_deref(), arguments.bug.is_some())?;
        let profile = arguments.run.profile_of(&subject)?;
        Ok((subject, profile))
    })
}
