//! The one control row of a log in a database. It says who may write the log, and how much of it readers may see.

use dacapo_core::{Position, Term, store::Commit};
use serde::{Deserialize, Serialize};

/// How far a log has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Extent {
    /// Commits of all terms. Some hold completions and no event.
    pub commits: u64,
    /// The position of the last event.
    pub position: Position,
}

/// One bus's period as the leader. A database that loses writes can hand out a term twice, so the term alone is not enough.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Tenure {
    /// The term.
    pub term: Term,
    /// Drawn at random by each process.
    pub holder: u64,
}

/// What a process knows to have been acknowledged by the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Acknowledged {
    /// [`Row::generation`] at the time.
    pub generation: u64,
    /// The tenure whose writes were acknowledged.
    pub tenure: Tenure,
    /// How far they were acknowledged.
    pub extent: Extent,
}

/// The one row of a log. Every write replaces it, on condition that it is still what the writer saw.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Row {
    /// The latest tenure.
    pub tenure: Tenure,
    /// Where clients reach the leader, such as `https://bus-1:7700`; none if the lead is free.
    pub leader: Option<String>,
    /// The number of commits and heartbeats in this tenure. It is 0 after the takeover.
    pub writes: u64,
    /// The end of the log. The write that brought it here may not be replicated yet.
    pub end: Extent,
    /// What had been acknowledged before this row was written. No failover of an honest database loses that.
    pub shown: Extent,
    /// What the database had acknowledged and does not have. Nobody leads until an operator accepts the loss.
    pub lost: Option<Acknowledged>,
    /// How many losses were accepted.
    pub generation: u64,
}

impl Row {
    /// The row after a takeover. It shows no more than before, because data that was only read is safe only once this
    /// write is acknowledged.
    #[must_use]
    pub fn taken_over(&self, holder: u64, address: &str) -> Self {
        let tenure = Tenure { term: self.tenure.term.next(), holder };
        Self { tenure, leader: Some(address.to_owned()), writes: 0, ..self.clone() }
    }

    /// The row after a heartbeat. The leader's write of `self` was acknowledged, so the log is shown up to its end.
    #[must_use]
    pub fn beaten(&self) -> Self {
        Self { writes: self.writes + 1, shown: self.end, ..self.clone() }
    }

    /// The row after a commit.
    #[must_use]
    pub fn committed(&self, commit: &Commit) -> Self {
        let position = Position(self.end.position.0 + commit.events.len() as u64);
        Self { end: Extent { commits: self.end.commits + 1, position }, ..self.beaten() }
    }

    /// The row after the leader has given up the lead.
    #[must_use]
    pub fn given_up(&self) -> Self {
        Self { leader: None, ..self.beaten() }
    }

    /// The row after an operator has accepted the loss; none if there is no loss. The lead is free, and terms go on
    /// above the lost one.
    pub fn loss_accepted(&self, holder: u64) -> Option<Self> {
        let lost = self.lost?;
        let tenure = Tenure { term: self.tenure.term.max(lost.tenure.term).next(), holder };
        let generation = self.generation.max(lost.generation) + 1;
        Some(Self { tenure, leader: None, writes: 0, lost: None, generation, ..self.clone() })
    }

    /// Whether this row is of the same tenure, and has come at least as far.
    pub fn covers(&self, known: &Acknowledged) -> bool {
        self.tenure == known.tenure && self.end.commits >= known.extent.commits
    }

    /// What the writer of this row knows, once the write is acknowledged.
    pub fn known_to_writer(&self) -> Acknowledged {
        Acknowledged { generation: self.generation, tenure: self.tenure, extent: self.end }
    }

    /// What a reader of this row knows to be acknowledged. `None` for a takeover that no write has followed.
    pub fn known_to_reader(&self) -> Option<Acknowledged> {
        (self.writes > 0).then_some(Acknowledged { extent: self.shown, ..self.known_to_writer() })
    }
}
