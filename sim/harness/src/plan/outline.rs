//! A summary of a plan's trial that is cheap to read. Parsing it skips the bodies and fixtures, which are most of a trial.

use std::collections::BTreeSet;

use dacapo_core::{details::Details, finding::TrialKind};
use serde::{Deserialize, Serialize};

use super::{Aim, Circumstance, Plan, Trial};

/// The fields of a [`Trial`] that reports and saved bugs ask for.
#[doc(hidden)]
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TrialOutline {
    pub revision: u32,
    pub route: String,
    pub tried: Vec<u32>,
    aim: Option<Aim>,
    pub state_tables: BTreeSet<String>,
    pub is_strict: bool,
    pub requests: Vec<RequestOutline>,
}

#[doc(hidden)]
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RequestOutline {
    pub id: u32,
    pub route: String,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct OutlinedDetails {
    trial: Option<TrialOutline>,
}

impl Details for OutlinedDetails {}

impl Plan {
    #[doc(hidden)]
    pub fn trial_outline(&self) -> Option<TrialOutline> {
        OutlinedDetails::read(&self.profile).trial
    }

    #[doc(hidden)]
    pub fn has_trial(&self) -> bool {
        self.trial_outline().is_some()
    }
}

impl TrialOutline {
    pub fn kind(&self) -> TrialKind {
        kind_of(self.aim.as_ref(), &self.tried)
    }

    pub const fn circumstance(&self) -> Option<&Circumstance> {
        if let Some(Aim::Circumstance(circumstance)) = &self.aim { Some(circumstance) } else { None }
    }

    /// The route of the second tried request.
    pub fn rival(&self) -> Option<&String> {
        let id = *self.tried.get(1)?;
        Some(&self.requests.iter().find(|request| request.id == id)?.route)
    }
}

impl Trial {
    pub fn kind(&self) -> TrialKind {
        kind_of(self.aim.as_ref(), &self.tried)
    }
}

/// Without an aim, two requests race by their timing, and a single one is struck by a fault of the plan.
fn kind_of(aim: Option<&Aim>, tried: &[u32]) -> TrialKind {
    let has_rival = tried.len() == 2;
    match aim {
        None if has_rival => TrialKind::Timing,
        None => TrialKind::Strike,
        Some(Aim::Hold(_)) if !has_rival => TrialKind::Delay,
        Some(Aim::Hold(hold)) if hold.lead_us > 0 => TrialKind::SlowCall,
        Some(Aim::Hold(_)) => TrialKind::Hold,
        Some(Aim::Unavailable(_)) => TrialKind::Unavailable,
        Some(Aim::Silence(_)) => TrialKind::Silence,
        Some(Aim::Twice { .. }) => TrialKind::Twice,
        Some(Aim::Swapped { .. }) => TrialKind::Swapped,
        Some(Aim::Circumstance(_)) => TrialKind::Circumstance,
    }
}
