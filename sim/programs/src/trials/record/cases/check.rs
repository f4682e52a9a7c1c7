//! Checks whether the real service repeats a recorded request.
//!
//! A request repeats if it gets the status and writes the tables that it did in the test. An access set lacks what cascades and
//! triggers write, so one of those tables is enough if the response has the recorded outline. So is a statement that, by the
//! catalogue, may write other tables than it names, as through a view or a function. Learning then measures what it writes.

use std::collections::BTreeSet;

use dacapo_picture::words::clipped;

use super::{
    Checker,
    keys::Variables,
    reasons::{Blame, Facts, Others, Reason},
    requests,
};
use crate::{
    script::{
        AccessSet, Answer, LoadFailure, Move, Part, REST_US, Resource, ScriptRun, baseline, databases::Question,
        output::OutputLine,
    },
    trials::{
        learn::{TestModel, replay::in_order, stores::Stores},
        record::{Exchange, InProcess, contrast, recording},
    },
};

/// At most this many characters of the evidence for a reason are shown, such as the error of a database.
const DETAIL_CHARS_MAX: usize = 200;

/// Describes a request that has not repeated.
#[derive(Debug, Clone)]
pub(super) struct Miss {
    pub(super) reason: Reason,
    /// The status that the service responded with.
    pub(super) status: u16,
    pub(super) how: String,
    /// The name of its case, if that is known.
    pub(super) case: String,
    /// The lines that show both responses, and what the services have printed.
    pub(super) contrast: String,
}

/// What the service has done with a request.
pub(super) struct Handling<'a> {
    pub(super) answer: &'a Answer,
    pub(super) writes: BTreeSet<&'a Resource>,
    /// Whether it may have written tables that its statements do not name.
    pub(super) writes_unnamed: bool,
    pub(super) reads: BTreeSet<&'a Resource>,
    pub(super) printed: &'a [OutputLine],
    /// The failure to load the fixture of its test case, if there was one.
    pub(super) unloaded: Option<&'a LoadFailure>,
}

impl Checker<'_> {
    /// Sends these requests in one baseline. Returns an entry for each, which is `None` if the request repeats.
    pub(super) fn check(&self, exchanges: &[Exchange]) -> Result<Vec<Option<Miss>>, String> {
        let (model, run) = self.send(exchanges)?;
        let (mut all, stores) = (Vec::new(), Stores::of(&run));
        let access_sets: Vec<_> = model.ids().map(|id| AccessSet::of(&run, Part::Before, id)).collect();
        for (id, access_set) in model.ids().zip(&access_sets) {
            let response = run.of(Part::Before).find(|response| response.id == id);
            let response = response.ok_or_else(|| failed(&format!("it has ended before request {id}")))?;
            all.push(Handling {
                answer: &response.answer,
                reads: access_set.reads(),
                writes_unnamed: access_set.accesses.iter().any(|access| stores.may_write_unnamed(access)),
                printed: run.output.of(response.operation),
                writes: access_set.writes(),
                unloaded: run.unloaded.get(model.test_case(id).start()),
            });
        }
        Ok(misses(exchanges, &all, &self.variables(exchanges), &self.runs.secrets(self.blank, &model.whole)))
    }

    /// The environment variables of the test and of the service. Those with which a saved recording was made are unknown.
    fn variables(&self, exchanges: &[Exchange]) -> Variables {
        let (test, hosts) = (&self.runs.test, &self.runs.hosts);
        let asked = hosts.iter().filter(|host| exchanges.iter().any(|it| it.service == host.service));
        let mut variables = Variables {
            of_test: if test.har().is_some() { Vec::new() } else { recording::host(test, hosts).program.variables },
            of_service: asked.flat_map(|host| host.variables.iter().cloned()).collect(),
        };
        variables.assign_as(&test.command);
        variables
    }

    /// What the service reads before it responds to these requests.
    pub(super) fn read_by(&self, exchanges: &[Exchange]) -> Result<BTreeSet<Resource>, String> {
        if exchanges.is_empty() {
            return Ok(BTreeSet::new());
        }
        let (model, run) = self.send(exchanges)?;
        let accesses = model.ids().flat_map(|id| AccessSet::of(&run, Part::Before, id).accesses);
        Ok(accesses.filter(|access| access.late_us.is_none()).flat_map(|access| access.reads).collect())
    }

    fn send(&self, exchanges: &[Exchange]) -> Result<(TestModel, ScriptRun), String> {
        self.runs.progress.set_stage(format!("checking {} against the service", requests(exchanges.len())));
        let model = TestModel::as_recorded(exchanges, &[])?;
        let mut script = in_order(model.ids()).traced();
        script.0.extend([Move::Rest(REST_US), Move::Ask(Question::Catalogue)]);
        let run = self.runs.play(&baseline(self.blank, &model.whole), script).map_err(|why| failed(&why))?;
        Ok((model, run))
    }
}

fn failed(why: &str) -> String {
    format!("a baseline run of the test has failed: {why}")
}

pub(super) fn misses(
    exchanges: &[Exchange],
    handling: &[Handling<'_>],
    variables: &Variables,
    secrets: &BTreeSet<String>,
) -> Vec<Option<Miss>> {
    let (others, from_outside) = (&Others::of(exchanges, handling), InProcess::default());
    let miss = |exchange: &Exchange, handling: &Handling<'_>| {
        let how = handling.difference(exchange)?;
        let client = exchange.context.client.as_ref().unwrap_or(&from_outside);
        let Blame { reason, evidence } = Facts { exchange, client, handling, others, variables }.blame();
        Some(Miss {
            reason,
            status: handling.answer.status,
            how: if evidence.is_empty() { how } else { format!("{how} ({})", clipped(&evidence, DETAIL_CHARS_MAX)) },
            case: exchange.context.case.clone(),
            contrast: contrast::lines(&Answer::of(&exchange.answer), handling.answer, handling.printed, secrets),
        })
    };
    exchanges.iter().zip(handling).map(|(exchange, handling)| miss(exchange, handling)).collect()
}

impl Handling<'_> {
    /// How the service's handling differs from the recording. `None` if the request repeats.
    pub(super) fn difference(&self, exchange: &Exchange) -> Option<String> {
        let recorded = Answer::of(&exchange.answer);
        if !self.answer.repeats(&recorded) {
            let got = match self.answer.status {
                0 => "no response".to_owned(),
                status if status == recorded.status => "another outcome".to_owned(),
                status => status.to_string(),
            };
            return Some(format!("it got {} in the test, and {got} from the service", recorded.status));
        }
        let written = &exchange.context.client.as_ref()?.written;
        let is_written = |table: &String| self.writes.contains(&Resource::Table(table.clone()));
        let missing = written.iter().find(|table| !is_written(table))?;
        let may_write = self.writes_unnamed
            || written.iter().any(is_written)
            || self.writes.iter().any(|it| matches!(it, Resource::Opaque(_)));
        let repeats = may_write && self.answer.outline() == recorded.outline();
        (!repeats).then(|| format!("it wrote `{missing}` only in the test"))
    }
}
