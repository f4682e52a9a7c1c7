//! What a recording knows of a request besides its bytes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_harness::plan::TableRows;
use serde::{Deserialize, Serialize};

use super::stores::StoreUse;

/// The tables that a test has at one time. Equal tables share their memory.
pub(crate) type Rows = Vec<Arc<TableRows>>;

/// Tables by their names. That tells an insert, an update and a delete apart where no statement is seen.
pub(crate) type Resizes = BTreeMap<String, Resize>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Resize {
    Grown,
    Shrunk,
}

/// It is the default for a request of a test that speaks only HTTP. A saved recording has it under `_context`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Context {
    /// Its place in the whole recording, from 0, and those of the later reads of its poll.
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
    /// Its scene takes values from earlier ones, as [`scenes`](crate::trials::learn::scenes) describes.
    #[serde(skip)]
    pub(crate) borrows: bool,
    /// The test's wall clock, in microseconds since 1970.
    pub(crate) time_us: Option<u64>,
    /// Only if the test has served it itself, with a test client or a server of its own.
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
    /// The tables that it has changed, in small letters and without their schemas.
    pub(crate) written: BTreeSet<String>,
    /// Those of them that have another number of rows afterwards.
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
    /// The lower this is, the likelier the real service repeats the request.
    pub(crate) const fn obstacles(&self) -> (bool, usize) {
        (self.forced_authentication, self.mocks.len() + self.settings.len())
    }
}

impl Context {
    /// The tables that a hook has seen the request change.
    pub(crate) fn written(&self) -> BTreeSet<String> {
        self.client.as_ref().map(|client| client.written.clone()).unwrap_or_default()
    }
}
