//! Installs the hook `node.cjs` on the hosts that run Node. `observe::story` reads the stacks that it reports.

use std::path::Path;

use dacapo_picture::detail::Detail;

use super::is_work;
use crate::{
    program::ProgramSpec,
    root::{MountSource, MountSpec},
    system::HostSpec,
};

const HOOK: &str = include_str!("node.cjs");

/// No files can be added to a prepared disk. So an image mounts the hook, and an installed program has it in memory.
const IN_IMAGE: &str = "/.dacapo-stacks.cjs";
const IN_MEMORY: &str = "/dev/shm/dacapo-stacks.cjs";

/// Whether a host has loaded Node, and has done work for which no stacks are known.
pub(crate) fn needs_hook(host: &HostSpec, detail: &Detail) -> bool {
    let work = || detail.actions.iter().filter(|action| action.is_on(&host.name) && is_work(action));
    let has_stacks = work().any(|action| action.request.is_some() && !action.meaning.stack.is_empty());
    detail.node_hosts.contains(&host.name) && work().next().is_some() && !has_stacks
}

pub(crate) fn has_hook(host: &HostSpec) -> bool {
    host.mounts.iter().any(|mount| mount.target == Path::new(IN_IMAGE))
        || host.files.iter().any(|(path, _)| path == Path::new(IN_MEMORY))
}

/// Adds the hook to a program, and returns the option that makes Node load it.
pub(crate) fn add_hook(program: &mut ProgramSpec) -> String {
    let path = if program.root.is_some() {
        program.mounts.push(MountSpec::new(IN_IMAGE, MountSource::Text(HOOK.to_owned())));
        IN_IMAGE
    } else {
        program.files.push((IN_MEMORY.into(), HOOK.into()));
        IN_MEMORY
    };
    format!("--require={path}")
}
