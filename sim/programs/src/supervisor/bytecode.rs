//! Collects the bytecode in the run that compiles Python modules for all other runs.

use std::{io, path::Path};

use super::{Run, builds::real_path};
use crate::run_request::{Bytecode, Ending};

impl Run<'_> {
    /// Whether the bytecode of this host is kept at the end of the run.
    pub(super) fn compiles(&self, n: usize) -> bool {
        matches!(self.request.bytecode, Bytecode::Collect(_))
            && self.specs.get(n).is_some_and(|spec| spec.is_precompiled(&self.details.precompiled))
    }

    /// Saves the bytecode, if that is the purpose of this run.
    pub(super) fn collect_bytecode(&mut self, ending: Ending) -> io::Result<Ending> {
        let (Bytecode::Collect(result), Ending::Done) = (&self.request.bytecode, &ending) else { return Ok(ending) };
        for (n, spec) in self.specs.iter().enumerate() {
            let folder = result.join(spec.service.as_str());
            if self.compiles(n) && !folder.exists() {
                // Save only the bytecode of existing sources: code folders that a start creates itself must not exist before it.
                let is_given = |source: &Path| real_path(spec, source).is_some_and(|real| real.is_file());
                self.machines.disk(&spec.machine)?.save_bytecode(&folder, &is_given)?;
            }
        }
        self.preparing.inputs.save(result).map(|()| ending)
    }
}
