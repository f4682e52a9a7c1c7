//! A *regression*: the file of a fixed bug, which campaigns replay.

use dacapo_core::finding::Finding;
use dacapo_harness::{
    plans::plan::{
        Plan, PlanError,
        loading::{FileVersion, check_version, not_a_plan},
    },
    runs::engine::Engine,
};
use serde::{Deserialize, Serialize};

/// A bug that was promoted.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Regression {
    /// What went wrong.
    pub story: String,
    /// The version of Dacapo with which it was found to be fixed.
    #[serde(default)]
    pub fixed: String,
    /// The property that it broke.
    pub property: String,
    /// A coverage mark that the plan reaches. A trial has none.
    #[serde(default)]
    pub mark: String,
    /// The engine that runs the plan.
    #[serde(default, skip_serializing_if = "is_default")]
    pub engine: Engine,
    /// What its trial found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finding: Option<Finding>,
    /// The smallest plan that showed it.
    pub plan: Plan,
}

impl Regression {
    /// Reads a regression's JSON text. Returns `None` if the text has no member `plan`, as a bare plan has not.
    pub fn from_json(text: &str) -> Result<Option<Self>, PlanError> {
        #[derive(Deserialize)]
        struct Head {
            plan: Option<FileVersion>,
        }
        let Some(FileVersion { version }) = serde_json::from_str::<Head>(text).map_err(not_a_plan)?.plan else {
            return Ok(None);
        };
        check_version(version)?;
        let regression: Self = serde_json::from_str(text).map_err(not_a_plan)?;
        Ok(Some(Self { engine: regression.engine.named_in(version), ..regression }))
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands it over by reference")]
fn is_default(engine: &Engine) -> bool {
    *engine == Engine::default()
}
