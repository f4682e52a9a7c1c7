//! What a recording knows of a request besides its bytes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_harness::plans::plan::TableRows;
use serde::{Deserialize, Serialize};

use super::stores::StoreUse;

/// The tables that a test has at one time. Equal tables share their memory.
pub(crate) type Rows = Vec<Arc<TableRows>>;

/// The tables whose row count has changed, by name. That distinguishes insert, update and delete where no statement is seen.
pub(crate) type Resizes = BTreeMap<String, Resize>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Resize {
    Grown,
    Shrunk,
}

/// The context of a request. It is the default if the test only uses HTTP. A saved recording has it under `_context`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Context {
    /// Its index in the whole recording, from 0. If it polls, `polls` has the indices of its later repetitions.
    #[serde(skip)]
    pub(crate) number: usize,
    #[serde(skip)]
    pub(crate) polls: Vec<usize>,
    /// The name of its test case, if that is known.
    pub(crate) case: String,
    pub(crate) case_has_failed: bool,
    /// The rows before it, unless they are what the previous request of its case has left.
    #[serde(skip)]
    pub(crate) fixture: Option<Rows>,
    /// Its test case takes values from earlier ones, as [`test_cases`](crate::trials::learn::test_cases) describes.
    #[serde(skip)]
    pub(crate) borrows: bool,
    /// The test's wall clock, in microseconds since 1970.
    pub(crate) time_us: Option<u64>,
    /// Set only if the test has served the request itself, with a test client or a server of its own.
    pub(crate) client: Option<InProcess>,
    #[serde(skip)]
    pub(crate) unproven: Option<UnprovenServer>,
    /// The stores outside of fixtures in which it may have found data of the test.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) stores: Vec<StoreUse>,
}

/// A server of the test that may be the application, or something else.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct UnprovenServer {
    pub(crate) listener: usize,
    /// Whether the application seems to call it.
    pub(crate) is_called: bool,
}

/// What a hook has seen of a request.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct InProcess {
    /// The framework's pattern for its path, if that is known.
    pub(crate) route: String,
    /// The tables that the request has changed, in lower case and without their schemas.
    pub(crate) written: BTreeSet<String>,
    /// The changed tables that have a different number of rows afterwards.
    pub(crate) resized: Resizes,
    pub(crate) mocks: Vec<String>,
    /// The settings that its case overrides.
    pub(crate) settings: Vec<String>,
    pub(crate) forced_authentication: bool,
    /// The rows before it.
    #[serde(skip)]
    pub(crate) rows: Rows,
}

impl InProcess {
    /// A sort key. The lower it is, the likelier the real service responds to the request as the test did.
    pub(crate) const fn obstacles(&self) -> (bool, usize) {
        (self.forced_authentication, self.mocks.len() + self.settings.len())
    }
}

impl Context {
    /// The tables that a hook has seen the request change.
    pub(crate) fn written(&self) -> BTreeSet<String> {
        self.client.as_ref().map_or_default(|client| client.written.clone())
    }
}
