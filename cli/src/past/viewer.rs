//! `dacapo view --services`: lets the viewer run the code of services, to compute states and to rehearse.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use dacapo_core::{Key, Position, moment::Moment, store::Reader};
use dacapo_engines::lua::{LuaScenarioError, scripts_in};
use dacapo_reporting::code::{Finding, Held, Rehearsal, ServiceCode, Services};
use dacapo_service::{
    lua::{LuaService, LuaSettings, ScriptError},
    past::{self, Accepted, Code, EachStep, Verdict, changes},
};
use serde_json::Value;

use super::usage;

/// The services of the demonstration bank.
pub(crate) fn bank() -> Services {
    super::bank_services().map(|code| -> Arc<dyn ServiceCode> { Arc::new(ViewerCode(code)) }).into()
}

/// Loads the services among the scripts in `directory`, or the bank's services if `directory` is `bank:`.
pub(crate) fn load_services(directory: &Path) -> anyhow::Result<Services> {
    if directory == Path::new("bank:") {
        return Ok(bank());
    }
    let mut services = Services::new();
    for script in scripts_in(directory, Path::new("")).map_err(usage)? {
        match LuaService::load(&script, &LuaSettings::default()) {
            // A script without a service name is a workload or a module.
            Err(ScriptError::Nameless(_)) => {}
            loaded => services.push(Arc::new(ViewerCode(loaded.map_err(usage)?.into_code()))),
        }
    }
    if services.is_empty() { Err(usage(LuaScenarioError::NoServices(directory.to_owned()))) } else { Ok(services) }
}

#[derive(Debug)]
struct ViewerCode(Code);

impl ServiceCode for ViewerCode {
    fn name(&self) -> &str {
        self.0.name().as_str()
    }

    /// Computes the state of `key` at `at`, and what each event in `shown` changed. With `gathers`, it reads other keys too.
    fn held(&self, log: &mut dyn Reader, key: &Key, at: Position, shown: &[Position], gathers: bool) -> Held {
        let code = if gathers { self.0.clone() } else { self.0.clone().own_events_only() };
        let (mut steps, mut changed) = (BTreeMap::new(), false);
        let on_step: &mut EachStep<'_, Arc<Value>> = &mut |event, before, after| {
            changed = changed || before != after;
            if shown.contains(&event.position) {
                let lines = changes(before, after).iter().map(ToString::to_string).collect();
                steps.insert(event.position, (lines, after.to_string()));
            }
        };
        let state = code.state(log, key, &Moment::Position(at), Some(on_step)).map_err(|error| error.to_string());
        Held { state: state.map(|held| (held.code, held.state.to_string())), changed, steps }
    }

    fn rehearse(&self, log: &mut dyn Reader, after: Position) -> Result<Rehearsal, String> {
        let report = self.0.rehearse(log, after, &Accepted::default()).map_err(|error| error.to_string())?;
        let to_viewer_finding = |past::Finding { verdict, what, example, count, positions, .. }| Finding {
            is_different: verdict == Verdict::Different,
            what: example.map(|example| format!("{what} ({example})")).unwrap_or(what),
            count,
            positions: positions.into_iter().collect(),
        };
        let findings = report.findings.into_iter().map(to_viewer_finding).collect();
        Ok(Rehearsal {
            decisions: report.decisions,
            different: report.different,
            cannot_tell: report.cannot_tell,
            findings,
        })
    }
}
