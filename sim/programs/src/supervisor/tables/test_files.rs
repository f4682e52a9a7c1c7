//! Tells the files that a recorded test makes, and when it reads them. No fixture has them.

use std::{collections::BTreeSet, io};

use dacapo_preload::observed::steps::{StepCall, StepKind};

use crate::{
    observe::footprint::is_nobodys_data,
    run_request::{Line, StoreNews},
    supervisor::Run,
};

/// So many files are followed. A compiler in the test's command writes thousands.
const FILES_MAX: usize = 100_000;

/// The files that the test has made.
#[derive(Debug, Default)]
pub(super) struct TestFiles(BTreeSet<String>);

impl Run<'_> {
    /// Takes a call on a file that the test has made.
    pub(super) fn follow_file_of_test(&mut self, call: &StepCall<'_>) -> io::Result<()> {
        let path = String::from_utf8_lossy(if call.kind == StepKind::Rename { call.data } else { call.path });
        let made = &mut self.tables.test_files.0;
        let news = match call.kind {
            _ if call.result < 0 => return Ok(()),
            StepKind::Create | StepKind::Rename if made.len() < FILES_MAX && !is_nobodys_data(&path) => {
                made.insert(path.to_string());
                StoreNews::FileMade(path.into_owned())
            }
            StepKind::Read if made.contains(&*path) => StoreNews::FileRead(path.into_owned()),
            StepKind::Lock if made.remove(&*path) => StoreNews::FileIsDatabase(path.into_owned()),
            _ => return Ok(()),
        };
        self.report(&Line::Store(self.plan_us(), news))
    }
}
