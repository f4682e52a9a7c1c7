//! What network traffic does not reveal about an access, and what SQL servers report when they are asked about it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::ServiceName;
use serde::{Deserialize, Serialize};

use super::Resource;

/// What an access may use beyond the resources that it names.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct HiddenUse {
    /// The database, cache or unknown service that receives the access.
    pub(crate) store: Option<ServiceName>,
    pub(crate) is_sql: bool,
    pub(crate) clarity: Clarity,
    /// The names in a statement that only the catalogue can resolve, such as those of functions.
    pub(crate) names: Vec<String>,
    pub(crate) is_in_transaction: bool,
    /// What the access may read and write, where nothing shows whether it does. Learning fills these in.
    #[serde(skip)]
    pub(crate) reads: Arc<BTreeSet<Resource>>,
    #[serde(skip)]
    pub(crate) writes: Arc<BTreeSet<Resource>>,
}

/// How much of a message is understood.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Clarity {
    #[default]
    Parsed,
    /// It only reads, but does not say what, like a `SCAN`.
    UnknownRead,
    /// Only its verb is known, as for a `CALL` or a script.
    Unknown,
    /// It is encrypted, or of an unknown protocol.
    Unreadable,
}

/// The name of a server, and that of one of its databases.
pub(crate) type DatabaseId = (String, String);

#[derive(Debug, Clone, Hash, Serialize, Deserialize)]
pub(crate) enum Question {
    Catalogue,
    Counters(BTreeSet<DatabaseId>),
}

/// The answer of all servers to a [`Question`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Report {
    Catalogue(Catalogue),
    Counters(Counters),
}

/// The names in all databases, in lower case and without their schemas.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Catalogue {
    pub(crate) databases: BTreeSet<DatabaseId>,
    /// Whether some database has not answered.
    pub(crate) has_gaps: bool,
    /// How far the counters of the slowest server may lag behind.
    pub(crate) lag_us: u64,
    pub(crate) tables: BTreeSet<String>,
    /// Names that lead to other tables: views, parents, partitions, tables with policies, and functions that cannot write.
    pub(crate) indirect: BTreeSet<String>,
    /// The functions that can write.
    pub(crate) functions: BTreeSet<String>,
    /// The tables on which a write runs code: a trigger, a rule, or the function of a default.
    pub(crate) triggering: BTreeSet<String>,
    /// The tables whose changes cascade through a foreign key.
    pub(crate) cascading: BTreeSet<String>,
    /// Pairs of a table and a table that it refers to.
    pub(crate) references: BTreeSet<(String, String)>,
}

/// The statistics of the servers at one time.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Counters {
    /// The counters, by an id that distinguishes databases, schemas and partitions.
    pub(crate) tables: BTreeMap<String, Counter>,
    /// The tables that were used since the last question, though perhaps without a count.
    pub(crate) opened: BTreeSet<String>,
    /// Why a server has not answered, if one has not.
    pub(crate) failure: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Counter {
    pub(crate) table: String,
    /// PostgreSQL counts scans, and `MySQL` the rows that they fetch.
    pub(crate) scans: u64,
    pub(crate) fetched: u64,
    /// Numbers of rows, including those of transactions that were rolled back. MariaDB counts all as updated.
    pub(crate) inserted: u64,
    pub(crate) updated: u64,
    pub(crate) deleted: u64,
}

impl HiddenUse {
    /// Adds what another access may use.
    pub(crate) fn add(&mut self, other: &Self) {
        Arc::make_mut(&mut self.reads).extend(other.reads.iter().cloned());
        Arc::make_mut(&mut self.writes).extend(other.writes.iter().cloned());
    }
}

impl Counter {
    pub(crate) const fn written(&self) -> u64 {
        self.inserted + self.updated + self.deleted
    }
}

impl Counters {
    /// By how much each counter has grown.
    pub(crate) fn since(&self, earlier: &Self) -> Vec<Counter> {
        let (mut growth, zero) = (Vec::new(), Counter::default());
        for (id, now) in &self.tables {
            let then = earlier.tables.get(id).unwrap_or(&zero);
            growth.push(Counter {
                table: now.table.clone(),
                scans: now.scans.abs_diff(then.scans),
                fetched: now.fetched.abs_diff(then.fetched),
                inserted: now.inserted.abs_diff(then.inserted),
                updated: now.updated.abs_diff(then.updated),
                deleted: now.deleted.abs_diff(then.deleted),
            });
        }
        growth
    }
}
