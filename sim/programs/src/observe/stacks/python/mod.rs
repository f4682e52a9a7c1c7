//! Reads a thread's stack in Python 3.8 to 3.14. A greenlet has its own stack. A coroutine's includes those that await it.
//!
//! A stack ends where the outer frames did not request the work: at the outermost coroutine of a task, at a callback of asyncio,
//! and at a finalizer, which the garbage collector may run anywhere.

mod layout;
mod lines;
#[cfg(test)]
mod tests;
pub(super) mod uvloop;

use std::collections::BTreeMap;

use self::layout::{BYTES, Instruction, LENGTH, Layout, Lists, NEXT_THREAD, TEXT_STATE, TYPE};
use super::{
    FRAMES_MAX, Frame,
    elf::Elf,
    memory::{Block, Memory, NAME_BYTES_MAX},
};

const RUNTIME: &str = "_PyRuntime";
const VERSION: &str = "Py_Version";

/// Before 3.11, a version is recognised by a function that it added. The newest is first.
const ADDED: [(&str, u32); 3] =
    [("PyIter_Send", 0x030a_00f0), ("PyFrame_GetBack", 0x0309_00f0), ("PyCode_NewWithPosOnlyArgs", 0x0308_00f0)];

pub(super) const SYMBOLS: &[&str] = &[RUNTIME, VERSION, ADDED[0].0, ADDED[1].0, ADDED[2].0];

/// Longer lists are assumed to be cycles.
const INTERPRETERS_MAX: usize = 32;
const THREADS_MAX: usize = 1_024;

/// A `pthread_t` is the thread pointer on x86-64, and less than this below it on aarch64.
const PTHREAD_BYTES_MAX: u64 = 4_096;

/// A frame whose `_frameowner` is at least this belongs to the interpreter itself.
const OWNED_BY_INTERPRETER: u8 = 3;
/// Since 3.14, these bits of a frame's reference to its code say whether it is counted.
const TAG_BITS: u64 = 3;
/// `PyTypeObject.tp_name`
const TYPE_NAME: u64 = 24;

/// Flags of a code object.
const GENERATOR: u32 = 0x20;
const COROUTINE: u32 = 0x80;
const ASYNC_GENERATOR: u32 = 0x200;

pub(super) struct Python {
    layout: &'static Layout,
    /// The address of `_PyRuntime`.
    runtime: u64,
    /// The cached frame for each instruction. An instruction without a line has none.
    cache: BTreeMap<Site, Option<Frame>>,
}

/// Identifies an instruction. The address of its code object alone would not, since code objects are freed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Site {
    code: u64,
    offset: u64,
    path: u64,
    name: u64,
    lines: u64,
    first_line: u32,
    flags: u32,
}

impl Python {
    pub(super) fn is_in(elf: &Elf) -> bool {
        elf.symbols.contains_key(RUNTIME)
    }

    pub(super) fn load(elf: &Elf, memory: &Memory) -> Option<Self> {
        let version = match elf.symbols.get(VERSION) {
            Some(address) => memory.u32(*address)?,
            None => ADDED.iter().find(|(name, _)| elf.symbols.contains_key(name))?.1,
        };
        Some(Self { layout: Layout::of(version)?, runtime: *elf.symbols.get(RUNTIME)?, cache: BTreeMap::new() })
    }

    pub(super) fn stack(&mut self, memory: &Memory, thread_pointer: u64) -> Option<Vec<Frame>> {
        let (layout, mut address) = (self.layout.frame, self.innermost_frame(memory, thread_pointer)?);
        let (mut stack, mut is_in_task) = (Vec::new(), false);
        for _ in 0..FRAMES_MAX {
            if address == 0 {
                return Some(stack);
            }
            let raw = memory.block(address, layout.bytes)?;
            address = raw.word(layout.caller)?;
            if layout.owner.and_then(|at| raw.byte(at)) >= Some(OWNED_BY_INTERPRETER) {
                continue;
            }
            let site = self.site(memory, &raw)?;
            if is_in_task && site.flags & (GENERATOR | COROUTINE | ASYNC_GENERATOR) == 0 {
                return Some(stack);
            }
            is_in_task |= site.flags & COROUTINE != 0;
            self.cache_frame(memory, site)?;
            stack.extend(self.cache[&site].clone());
            if stack.last().is_some_and(is_outermost) {
                return Some(stack);
            }
        }
        None
    }

    /// A thread that sends has released the global interpreter lock, so it is searched for among all threads.
    fn innermost_frame(&self, memory: &Memory, thread_pointer: u64) -> Option<u64> {
        let [interpreters, next_interpreter, threads] = match self.layout.lists {
            Lists::Fixed(offsets) => offsets.map(Some),
            Lists::Published(offsets) => offsets.map(|at| memory.word(self.runtime + at)),
        };
        let mut frames = Vec::new();
        for interpreter in list(memory, self.runtime + interpreters?, next_interpreter?, INTERPRETERS_MAX)? {
            for thread in list(memory, interpreter + threads?, NEXT_THREAD, THREADS_MAX)? {
                if thread_pointer.wrapping_sub(memory.word(thread + self.layout.thread_id)?) < PTHREAD_BYTES_MAX {
                    frames.push(self.layout.to_frame.iter().try_fold(thread, |from, at| memory.word(from + at))?);
                }
            }
        }
        // A thread that has not started yet has the id of its parent, and no frame.
        frames.retain(|frame| *frame != 0);
        if let [only] = frames[..] { Some(only) } else { None }
    }

    fn site(&self, memory: &Memory, frame: &Block) -> Option<Site> {
        let code = frame.word(self.layout.frame.code)? & !TAG_BITS;
        let offset = match self.layout.frame.instruction {
            Instruction::Index { at, unit } => u64::try_from(frame.u32(at)? as i32).ok()? * unit,
            Instruction::Pointer { at, first } => frame.word(at)?.checked_sub(code + first)?,
        };
        let layout = self.layout.code;
        let raw = memory.block(code, layout.lines + 8)?;
        Some(Site {
            code,
            offset,
            path: raw.word(layout.path)?,
            name: raw.word(layout.name)?,
            lines: raw.word(layout.lines)?,
            first_line: raw.u32(layout.first_line)?,
            flags: raw.u32(layout.flags)?,
        })
    }

    /// Reads the frame of a site into the cache. Returns `None` if it cannot be read.
    fn cache_frame(&mut self, memory: &Memory, site: Site) -> Option<()> {
        if self.cache.contains_key(&site) {
            return Some(());
        }
        for (object, expected) in [(site.code, "code"), (site.path, "str"), (site.name, "str"), (site.lines, "bytes")] {
            if memory.c_string(memory.word(memory.word(object + TYPE)? + TYPE_NAME)?)? != expected {
                return None;
            }
        }
        let (path, function) = (self.text(memory, site.path)?, self.text(memory, site.name)?);
        let table = memory.block(site.lines + BYTES, memory.word(site.lines + LENGTH)?)?;
        let line = self.layout.code.format.line(&table.0, site.first_line, site.offset);
        self.cache.insert(site, line.map(|line| Frame { path, line, function }));
        Some(())
    }

    /// Reads a `str`. Its state has the bytes per character in bits 2 to 4, `compact` in bit 5, and `ascii` in bit 6.
    fn text(&self, memory: &Memory, address: u64) -> Option<String> {
        let (length, state) = (memory.word(address + LENGTH)?, memory.u32(address + TEXT_STATE)?);
        let (width, is_compact, is_ascii) = ((state >> 2) & 7, state & 32 != 0, state & 64 != 0);
        if !is_compact || !matches!(width, 1 | 2 | 4) || length > NAME_BYTES_MAX {
            return None;
        }
        let raw = memory.block(address + self.layout.characters[usize::from(!is_ascii)], length * u64::from(width))?;
        let character =
            |bytes: &[u8]| char::from_u32(bytes.iter().rfold(0, |code, byte| (code << 8) | u32::from(*byte)));
        raw.0.chunks(width as usize).map(character).collect()
    }
}

/// Returns the members of a linked list. `head` is the address of the pointer to the first.
fn list(memory: &Memory, head: u64, next: u64, length_max: usize) -> Option<Vec<u64>> {
    let (mut members, mut member) = (Vec::new(), memory.word(head)?);
    while member != 0 && members.len() < length_max {
        members.push(member);
        member = memory.word(member + next)?;
    }
    (member == 0).then_some(members)
}

fn is_outermost(frame: &Frame) -> bool {
    frame.function == "__del__" || (frame.function == "_run_once" && frame.path.ends_with("asyncio/base_events.py"))
}
