//! Puts the hook `node.cjs` on the hosts that run Node. `observe::story` reads what it tells.

use std::path::Path;

use dacapo_picture::detail::Action;

use super::{checkout::files_of_command, code, is_work, own_files::read};
use crate::{
    program::ProgramSpec,
    root::{MountSource, MountSpec},
    system::HostSpec,
};

const HOOK: &str = include_str!("node.cjs");

/// A prepared disk gets no further files. So an image mounts the hook, and an installed program has it in memory.
const IN_IMAGE: &str = "/.dacapo-stacks.cjs";
const IN_MEMORY: &str = "/dev/shm/dacapo-stacks.cjs";

const COMMANDS: [&str; 6] = ["node", "nodejs", "npm", "npx", "pnpm", "yarn"];

/// Whether a host has worked without stacks, and its command or a script that this names starts Node.
/// A wrong yes only costs a run.
pub(crate) fn needs_hook(host: &HostSpec, actions: &[Action]) -> bool {
    let work = || actions.iter().filter(|action| action.is_on(&host.name) && is_work(action));
    let has_stacks = work().any(|action| action.request.is_some() && !action.meaning.stack.is_empty());
    if work().next().is_none() || has_stacks || !host.network.public_names.is_empty() {
        return false;
    }
    let script =
        |file: &Path| read(file).filter(|text| text.starts_with("#!") || file.extension() == Some("sh".as_ref()));
    let scripts = files_of_command(host).into_iter().filter_map(|file| script(&file));
    scripts.chain([host.code.to_string()]).any(|text| code::words(&text).any(|word| COMMANDS.contains(&word)))
}

pub(crate) fn has_hook(host: &HostSpec) -> bool {
    host.mounts.iter().any(|mount| mount.target == Path::new(IN_IMAGE))
        || host.files.iter().any(|(path, _)| path == Path::new(IN_MEMORY))
}

/// Returns the option with which Node loads it.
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
