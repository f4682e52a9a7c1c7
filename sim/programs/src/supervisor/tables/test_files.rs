//! Reports the files that a recorded test creates, and when it reads them. Fixtures do not contain these files.

use std::{collections::BTreeSet, io};

use dacapo_preload::observed::steps::{StepCall, StepKind};

use crate::{
    observe::access_set::is_ignored_path,
    run_request::{Line, StoreNews},
    supervisor::Run,
};

/// At most this many files are tracked. A compiler in the test's command writes thousands.
const FILES_MAX: usize = 100_000;

/// The files that the test has created.
#[derive(Debug, Default)]
pub(super) struct TestFiles(BTreeSet<String>);

impl Run<'_> {
    /// Tracks a file call of the test.
    pub(super) fn track_test_file(&mut self, call: &StepCall<'_>) -> io::Result<()> {
        let path = String::from_utf8_lossy(if call.kind == StepKind::Rename { call.data } else { call.path });
        let created = &mut self.tables.test_files.0;
        let news = match call.kind {
            _ if call.result < 0 => return Ok(()),
            StepKind::Create | StepKind::Rename if created.len() < FILES_MAX && !is_ignored_path(&path) => {
                created.insert(path.to_string());
                StoreNews::FileMade(path.into_owned())
            }
            StepKind::Read if created.contains(&*path) => StoreNews::FileRead(path.into_owned()),
            StepKind::Lock if created.remove(&*path) => StoreNews::FileIsDatabase(path.into_owned()),
            _ => return Ok(()),
        };
        self.report(&Line::Store(self.plan_us(), news))
    }
}
