//! Finds the methods by which a coroutine writes to a transport of uvloop, and the descriptor of such a transport.

use crate::observe::stacks::{elf, memory::Memory};

/// The offset of `UVHandle._handle`, which follows the object's header and Cython's table of methods.
const HANDLE: u64 = 24;
/// `type` and `io_watcher.fd` of a `uv_stream_t`. They are part of the binary interface of libuv 1.
const HANDLE_KIND: u64 = 16;
const HANDLE_FD: u64 = 184;
const UV_TCP: u32 = 12;

/// `METH_O`, and `METH_FASTCALL | METH_KEYWORDS`. Cython uses one of them for a method with one argument.
const CONVENTIONS: [u64; 2] = [0x08, 0x82];

/// Returns the address of `ml_meth` in each `PyMethodDef` that writes and still points into uvloop.
pub(in crate::observe::stacks) fn unwrapped_methods(process: u32, memory: &Memory) -> Option<Vec<u64>> {
    let elf = elf::mapped_by(process).into_iter().find(|file| file.path.contains("/uvloop/loop."))?.read(&[])?;
    let (data, code) = (elf.sections.get(".data")?, elf.sections.get(".text")?);
    let start = data.start.next_multiple_of(8);
    let mut methods = Vec::new();
    for (address, definition) in (start..).step_by(8).zip(memory.words(start..data.end)?.windows(3)) {
        if let &[name, function, convention] = definition
            && code.contains(&function)
            && CONVENTIONS.contains(&convention)
            && matches!(memory.c_string(name).as_deref(), Some("write" | "writelines"))
        {
            methods.push(address + 8);
        }
    }
    Some(methods)
}

/// Returns the descriptor of a TCP transport. A TLS transport has none, but writes to a TCP transport in the same call.
pub(in crate::observe::stacks) fn descriptor(memory: &Memory, transport: u64) -> Option<i32> {
    let handle = memory.block(memory.word(transport.checked_add(HANDLE)?)?, HANDLE_FD + 4)?;
    let points_back = handle.word(0)? == transport;
    (points_back && handle.u32(HANDLE_KIND)? == UV_TCP).then_some(handle.u32(HANDLE_FD)? as i32)
}
