//! Does for a program in an image what a container runtime would do.

use dacapo_preload::{
    life::Life,
    runtime::{Container, FirstProcess},
};

use super::Run;
use crate::{
    program::ProgramSpec,
    topology::{GATEWAY, Mode},
};

impl Run<'_> {
    /// Gives a new incarnation its limits and its gateway.
    pub(super) fn set_container(&self, n: usize) {
        let Some((spec, life)) = self.container(n) else { return };
        let mut container = Container::default();
        container.gateway = if spec.network.mode == Mode::None { 0 } else { GATEWAY.to_bits() };
        container.memory_bytes = spec.runtime.memory_bytes.unwrap_or(0);
        container.millicpus = spec.runtime.millicpus.unwrap_or(0);
        container.pids = spec.runtime.pids.unwrap_or(0);
        life.set_container(container);
    }

    /// Informs a new incarnation that it runs the container's own command.
    pub(super) fn set_first_process(&self, n: usize) {
        let Some((spec, life)) = self.container(n) else { return };
        let mut first = FirstProcess::default();
        // A test is run as by `docker exec`.
        first.is_init = !spec.runtime.has_init && !spec.is_test;
        first.has_terminal = spec.runtime.has_terminal;
        first.has_open_input = spec.runtime.has_open_input;
        life.set_first_process(first);
    }

    /// Sets `TERM` for a container with a terminal, unless it has that variable.
    pub(super) fn name_terminal(spec: &mut ProgramSpec) {
        let is_named = spec.variables.iter().any(|(name, _)| name == "TERM");
        if spec.runtime.has_terminal && !is_named {
            spec.variables.push(("TERM".to_owned(), "xterm".to_owned()));
        }
    }

    fn container(&self, n: usize) -> Option<(&ProgramSpec, &Life)> {
        let spec = self.specs.get(n).filter(|spec| spec.root.is_some())?;
        Some((&spec.program, self.hosts[n].process.as_ref()?.page.life()))
    }
}
