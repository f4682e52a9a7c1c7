//! Reads the stacks of threads that have stopped for that, within one incarnation of a host, and numbers the stacks from 1.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_preload::observed::stacks::{Answer, Occasion, Stop};

use super::{
    Frame, Stack, elf,
    go::Go,
    memory::Memory,
    python::{self, Python, uvloop},
    starters::Starters,
};

/// The limit for the frames of all stacks of an incarnation, about 60 MB. Further stacks are unknown.
const KEPT_FRAMES_MAX: usize = 300_000;

/// The number of a stack that is not known.
const UNKNOWN: u32 = 0;

/// Node exports this symbol for its addons, from its program or from its library.
const NODE_SYMBOL: &str = "node_module_register";

#[derive(Default)]
pub(crate) struct Reader {
    programs: Vec<Program>,
    /// The paths of mapped files that contain no known runtime.
    plain_files: BTreeSet<String>,
    /// How often each process has waited in `epoll`.
    loops: BTreeMap<u32, u64>,
    /// The stack that wrote the data which uvloop has not sent yet, by process and descriptor.
    unsent: BTreeMap<(u32, i32), u32>,
    stacks: Vec<Stack>,
    numbers: BTreeMap<Stack, u32>,
    kept_frames: usize,
    /// How many stacks [`Self::take_new`] has returned.
    taken: usize,
    has_found_node: bool,
}

/// What a process shares with the children that it forks.
struct Program {
    runtime: Runtime,
    starters: Starters,
}

enum Runtime {
    Python(Python),
    Go(Go),
}

impl Reader {
    /// Handles a thread that has stopped, and returns the reply for it. `process` is the real process id.
    pub(crate) fn handle_stop(&mut self, process: u32, stop: Stop) -> Answer {
        let mut answer = Answer::default();
        let memory = Memory::open(process);
        // The process remembers its `runtime` from an earlier answer: an index into `programs` plus 1, or 0 if it has none yet.
        let known = (stop.runtime as usize).checked_sub(1);
        let Some(index) = known.or_else(|| self.find_runtime(process, memory.as_ref())) else { return answer };
        let Some(memory) = memory else { return answer };
        let Some(Program { runtime, starters }) = self.programs.get_mut(index) else { return answer };
        answer.runtime = index as u32 + 1;
        answer.wants_loops = matches!(runtime, Runtime::Python(_));
        let frames = match runtime {
            Runtime::Python(python) => python.stack(&memory, stop.thread_pointer as u64),
            Runtime::Go(go) => go.stack(&memory, stop.thread_pointer as u64),
        };
        let mut frames = frames.unwrap_or_default();
        match stop.occasion {
            Occasion::Accept => starters.on_accept(frames),
            Occasion::Loop => {
                starters.on_wait(frames);
                for (slot, method) in answer.methods.iter_mut().zip(self.methods_to_wrap(process, &memory)) {
                    *slot = method as usize;
                }
            }
            occasion => {
                starters.drop_from(&mut frames);
                let stack = self.intern(frames);
                answer.stack = self.follow_writes(process, &memory, occasion, stack);
            }
        }
        answer
    }

    pub(crate) fn stack(&self, number: u32) -> Option<Stack> {
        self.stacks.get(number.checked_sub(1)? as usize).cloned()
    }

    /// Returns the stacks that are new since the last call, with their numbers.
    pub(crate) fn take_new(&mut self) -> Vec<(u32, Stack)> {
        let taken = std::mem::replace(&mut self.taken, self.stacks.len());
        (taken as u32 + 1..).zip(self.stacks[taken..].iter().cloned()).collect()
    }

    /// Returns whether Node was found since the last call. Only a hook can report its stacks.
    pub(crate) fn take_node(&mut self) -> bool {
        std::mem::take(&mut self.has_found_node)
    }

    /// Looks for a runtime in the process, and returns the index of the new entry in `programs`.
    fn find_runtime(&mut self, process: u32, memory: Option<&Memory>) -> Option<usize> {
        let symbols = [python::SYMBOLS, &[NODE_SYMBOL]].concat();
        for file in elf::mapped_by(process) {
            if self.plain_files.contains(&file.path) {
                continue;
            }
            let runtime = match file.read(&symbols) {
                Some(elf) if Python::is_in(&elf) => Python::load(&elf, memory?).map(Runtime::Python),
                Some(elf) if Go::is_in(&elf) => Go::load(&elf, memory?).map(Runtime::Go),
                other => {
                    self.has_found_node |= other.is_some_and(|elf| elf.symbols.contains_key(NODE_SYMBOL));
                    self.plain_files.insert(file.path);
                    None
                }
            };
            if let Some(runtime) = runtime {
                self.programs.push(Program { runtime, starters: Starters::default() });
                return Some(self.programs.len() - 1);
            }
        }
        None
    }

    /// A process may load uvloop after it has run another loop, so the search is repeated, at growing intervals.
    fn methods_to_wrap(&mut self, process: u32, memory: &Memory) -> Vec<u64> {
        let loops = self.loops.entry(process).or_default();
        *loops += 1;
        if loops.is_power_of_two() {
            uvloop::unwrapped_methods(process, memory).unwrap_or_default()
        } else {
            Vec::new()
        }
    }

    /// Returns the stack that is responsible for a call. Data that uvloop sends at once for several callers has none.
    fn follow_writes(&mut self, process: u32, memory: &Memory, occasion: Occasion, stack: u32) -> u32 {
        match occasion {
            Occasion::Write(transport) => {
                if let Some(fd) = uvloop::descriptor(memory, transport as u64) {
                    let writer = self.unsent.entry((process, fd)).or_insert(stack);
                    if *writer != stack {
                        *writer = UNKNOWN;
                    }
                }
            }
            Occasion::Send(fd) => return self.unsent.remove(&(process, fd)).unwrap_or(stack),
            Occasion::Connect(fd) => _ = self.unsent.remove(&(process, fd)),
            _ => {}
        }
        stack
    }

    fn intern(&mut self, frames: Vec<Frame>) -> u32 {
        if let Some(number) = self.numbers.get(&frames[..]) {
            return *number;
        }
        if frames.is_empty() || self.kept_frames + frames.len() > KEPT_FRAMES_MAX {
            return UNKNOWN;
        }
        self.kept_frames += frames.len();
        let stack = Stack::from(frames);
        self.stacks.push(Stack::clone(&stack));
        self.numbers.insert(stack, self.stacks.len() as u32);
        self.stacks.len() as u32
    }
}
