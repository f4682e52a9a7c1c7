//! Tells a debugger where the threads are. The script for gdb reads these words in this order, through the gate.

use core::mem::offset_of;

use super::{RUNNING, THREADS, THREADS_MAX, Thread, USED};
use crate::{attended, turn_cell::TurnCell};

#[repr(C)]
pub(crate) struct Layout {
    threads: &'static [Thread; THREADS_MAX],
    used: &'static TurnCell<usize>,
    running: &'static TurnCell<usize>,
    crashes: extern "C" fn(),
    thread_bytes: usize,
    offsets: [usize; 7],
}

pub(crate) static LAYOUT: Layout = Layout {
    threads: &THREADS,
    used: &USED,
    running: &RUNNING,
    crashes: attended::crashes,
    thread_bytes: size_of::<Thread>(),
    offsets: [
        offset_of!(Thread, state),
        offset_of!(Thread, number),
        offset_of!(Thread, name),
        offset_of!(Thread, frame),
        offset_of!(Thread, fixup),
        offset_of!(Thread, saved),
        offset_of!(Thread, library_stack),
    ],
};
