//! The programs and files that a run treats specially. The supervisor lists them, so this library hard-codes no names.

use crate::{
    life::{Life, life},
    turn_cell::TurnText,
};

/// Two lists of patterns, each separated by `/`. A `*` at one end of a pattern matches any text.
#[repr(C)]
pub(crate) struct Exceptions {
    not_as_root: TurnText<512>,
    scratch_files: TurnText<512>,
}

impl Life {
    /// Sets the names of the programs that refuse to run as root, and of the files and folders whose mapped pages mean nothing
    /// after a power cut. Each list has `/` between its patterns.
    pub fn set_exceptions(&self, not_as_root: &str, scratch_files: &str) {
        self.exceptions.not_as_root.set(not_as_root.as_bytes());
        self.exceptions.scratch_files.set(scratch_files.as_bytes());
    }
}

pub(crate) fn refuses_root(program: &[u8]) -> bool {
    is_listed(&life().exceptions.not_as_root.get(), program)
}

pub(crate) fn is_scratch(path: &[u8]) -> bool {
    let patterns = life().exceptions.scratch_files.get();
    path.split(|byte| *byte == b'/').any(|name| is_listed(&patterns, name))
}

fn is_listed(patterns: &[u8], name: &[u8]) -> bool {
    patterns.split(|byte| *byte == b'/').any(|pattern| match pattern {
        [] => false,
        [b'*', end @ ..] => name.ends_with(end),
        [begin @ .., b'*'] => name.starts_with(begin),
        _ => name == pattern,
    })
}
