//! Reads the stack of a goroutine that is in a system call or in C code, for Go 1.18 to 1.26 on x86-64.
//!
//! Some libraries hand their work to another goroutine. The stack then continues with that of the goroutine that waits for the
//! work, if there is exactly one.

mod table;

use std::{collections::BTreeMap, ops::RangeInclusive, rc::Rc};

use self::table::{Site, Table};
use super::{FRAMES_MAX, Frame, elf::Elf, memory::Memory};

const MINOR_VERSIONS: RangeInclusive<u32> = 18..=26;

/// The section that holds Go's version, and the offset of the version's length in it.
const BUILD_INFO: &str = ".go.buildinfo";
const VERSION: u64 = 32;

/// Offsets in a `g` (a goroutine): its `m` (thread), the stack pointer and address at which it is parked, and a pointer to itself.
const MACHINE: u64 = 48;
const PARKED: u64 = 56;
const ITSELF: u64 = 72;

/// `m.curg` lies within the first `MACHINE_BYTES`. A thread's `g` is at most `THREAD_LOCAL_BYTES` below its thread pointer.
const MACHINE_BYTES: u64 = 256;
const THREAD_LOCAL_BYTES: u64 = 256;

/// If there are more goroutines than this, the waiting one is not searched for.
const GOROUTINES_MAX: u64 = 4_096;

/// These two methods have the same receiver, which is the connection.
const HTTP_WRITER: &str = "net/http.(*persistConn).writeLoop";
const HTTP_CALLER: &str = "net/http.(*persistConn).roundTrip";

/// With a context that can be cancelled, a method of this driver runs a closure in a goroutine, and waits for it. The closure calls
/// another method of the same receiver.
const SQLITE_DRIVER: &str = "github.com/mattn/go-sqlite3.";

pub(super) struct Go {
    table: Table,
    /// The offset of `g.syscallsp`, which `syscallpc` follows.
    in_call: u64,
    /// The address of `runtime.allgs`, once it has been looked up.
    goroutines: Option<u64>,
    sites: BTreeMap<u64, Rc<Site>>,
}

/// A frame on the machine's stack.
struct Call {
    site: Rc<Site>,
    /// Where the function keeps its first argument, for as long as it needs it.
    arguments: u64,
}

/// Identifies a goroutine that waits for another: the function on its stack, and that function's receiver.
struct Waiter {
    function: String,
    receiver: u64,
}

impl Go {
    pub(super) fn is_in(elf: &Elf) -> bool {
        cfg!(target_arch = "x86_64") && elf.sections.contains_key(BUILD_INFO)
    }

    pub(super) fn load(elf: &Elf, memory: &Memory) -> Option<Self> {
        let at = elf.sections.get(BUILD_INFO)?.start.checked_add(VERSION)?;
        let length = memory.block(at, 1)?.byte(0)?;
        let minor = known_minor(str::from_utf8(&memory.block(at + 1, length.into())?.0).ok()?)?;
        let in_call = if minor < 25 { 112 } else { 104 };
        Some(Self { table: Table::find(elf, memory, minor)?, in_call, goroutines: None, sites: BTreeMap::new() })
    }

    pub(super) fn stack(&mut self, memory: &Memory, thread_pointer: u64) -> Option<Vec<Frame>> {
        let goroutine = self.calling_goroutine(memory, thread_pointer)?;
        let mut calls = self.unwind(memory, goroutine, self.in_call)?;
        if let Some(waiter) = Waiter::find(memory, &calls) {
            calls.extend(self.waiting_calls(memory, goroutine, &waiter)?);
        }
        Some(calls.iter().flat_map(|call| &call.site.frames).cloned().collect())
    }

    /// While it runs C, a thread's own `g` is that of the scheduler. So this goes through its `m`.
    fn calling_goroutine(&self, memory: &Memory, thread_pointer: u64) -> Option<u64> {
        let machine_of = |goroutine: u64| memory.word(goroutine + MACHINE);
        let mut locals = (1..=THREAD_LOCAL_BYTES / 8).filter_map(|n| memory.word(thread_pointer.checked_sub(8 * n)?));
        // An `m` begins with its scheduler's `g`, which points back to it. The caller is another `g` among its fields.
        let machine = locals.find_map(|local| {
            let machine = machine_of(local)?;
            let scheduler = memory.word(machine)?;
            (machine_of(scheduler)? == machine).then_some(machine)
        })?;
        let is_in_call = |goroutine: u64| memory.word(goroutine + self.in_call).is_some_and(|stack| stack != 0);
        let mut fields = memory.words(machine..machine + MACHINE_BYTES)?.into_iter();
        fields.find(|&field| is_goroutine(memory, field) && machine_of(field) == Some(machine) && is_in_call(field))
    }

    /// Follows a stack from the stack pointer and return address at this offset of its `g`, which begins with the stack's bounds.
    fn unwind(&mut self, memory: &Memory, goroutine: u64, saved: u64) -> Option<Vec<Call>> {
        let fields = memory.block(goroutine, saved + 16)?;
        let bounds = fields.word(0)?..fields.word(8)?;
        let (mut stack_pointer, mut address) = (fields.word(saved)?, fields.word(saved + 8)?);
        let mut calls = Vec::new();
        while bounds.contains(&stack_pointer) && calls.len() < FRAMES_MAX {
            let site = self.site(memory, address.checked_sub(1)?)?;
            stack_pointer += site.frame_bytes + 8;
            let call = Call { site, arguments: stack_pointer };
            if call.function() == "runtime.goexit" {
                return Some(calls);
            }
            address = memory.word(stack_pointer - 8)?;
            calls.push(call);
        }
        None
    }

    fn site(&mut self, memory: &Memory, address: u64) -> Option<Rc<Site>> {
        if let Some(site) = self.sites.get(&address) {
            return Some(Rc::clone(site));
        }
        let site = Rc::new(self.table.site(memory, address)?);
        self.sites.insert(address, Rc::clone(&site));
        Some(site)
    }

    fn waiting_calls(&mut self, memory: &Memory, worker: u64, waiter: &Waiter) -> Option<Vec<Call>> {
        let list = self.goroutines.or_else(|| self.find_goroutines(memory, worker))?;
        self.goroutines = Some(list);
        let all = goroutines_in(memory, &memory.words(list..list + 24)?)?;
        let stacks = all.into_iter().filter_map(|goroutine| self.unwind(memory, goroutine, PARKED));
        let mut waiting = stacks.filter(|calls| calls.iter().any(|call| waiter.is_at(memory, call)));
        let first = waiting.next()?;
        waiting.next().is_none().then_some(first)
    }

    /// A stripped program has no symbol for `allgs`. It is found as the global slice that contains the goroutine `known`.
    fn find_goroutines(&self, memory: &Memory, known: u64) -> Option<u64> {
        let variables = self.table.variables();
        let has_it = |slice: &[u64]| goroutines_in(memory, slice).is_some_and(|all| all.contains(&known));
        Some(variables.start + 8 * memory.words(variables.clone())?.windows(3).position(has_it)? as u64)
    }
}

impl Call {
    fn function(&self) -> &str {
        self.site.frames.last().map_or("", |frame| &frame.function)
    }
}

impl Waiter {
    /// Returns `None` if a goroutine with this stack does not work on behalf of another.
    fn find(memory: &Memory, calls: &[Call]) -> Option<Self> {
        if let Some(writer) = calls.iter().find(|call| call.function() == HTTP_WRITER) {
            return Some(Self { function: HTTP_CALLER.to_owned(), receiver: memory.word(writer.arguments)? });
        }
        let [.., work, closure] = calls else { return None };
        let (method, _) = closure.function().rsplit_once(".func").filter(|(it, _)| it.starts_with(SQLITE_DRIVER))?;
        Some(Self { function: method.to_owned(), receiver: memory.word(work.arguments)? })
    }

    fn is_at(&self, memory: &Memory, call: &Call) -> bool {
        call.function() == self.function && memory.word(call.arguments) == Some(self.receiver)
    }
}

fn is_goroutine(memory: &Memory, address: u64) -> bool {
    address != 0 && memory.word(address + ITSELF) == Some(address)
}

/// Returns the elements of a slice (three words: start, length and capacity), if it is one of goroutines.
fn goroutines_in(memory: &Memory, slice: &[u64]) -> Option<Vec<u64>> {
    let &[start, length @ 1..=GOROUTINES_MAX, capacity] = slice else { return None };
    if !(length..=4 * length).contains(&capacity) || !is_goroutine(memory, memory.word(start)?) {
        return None;
    }
    memory.words(start..start + 8 * length)
}

/// Returns the minor number of a version such as `go1.22.3`, if it is supported.
fn known_minor(version: &str) -> Option<u32> {
    let minor = version.strip_prefix("go1.")?.split(['.', ' ']).next()?;
    minor.parse().ok().filter(|minor| MINOR_VERSIONS.contains(minor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_versions_and_previews_are_unknown() {
        assert_eq!(["go1.19", "go1.26.3 X:jsonv2"].map(known_minor), [Some(19), Some(26)]);
        assert_eq!(["go1.17.9", "go1.27.0", "go1.26rc1", "devel go1.25-1f2e", ""].map(known_minor), [None; 5]);
    }
}
