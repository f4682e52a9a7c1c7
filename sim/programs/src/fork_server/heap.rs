//! Gives a function of the test, which runs as a simulated program, a heap with reproducible addresses.
//!
//! Its process is a fork of the supervisor, whose heap depends on the real machine: on paths, process ids and the folders of
//! other runs. Threads would get blocks of that heap when they free one, or when they outnumber glibc's arenas.

/// Makes all later allocations come from new memory at a fixed address. The caller must have one thread, and free no older block.
#[cfg(target_env = "gnu")]
pub(crate) fn begin_anew() {
    /// The new memory begins at a multiple of this.
    const BOUNDARY: usize = 64 << 20;
    /// The inherited heap is smaller than this. A `malloc` that is not glibc's returns blocks that are further away.
    const INHERITED_MAX: usize = 64 << 30;
    /// The default of both thresholds. Unless they are set, glibc raises them when a large block is freed.
    const THRESHOLD: libc::c_int = 128 << 10;
    // Allocations of these sizes use up the inherited heap. The large ones only save time. The small ones are the sizes
    // of glibc's 64 per-thread caches: from 24 bytes, in steps of 16.
    let sizes = [64 << 10, 8 << 10].into_iter().chain((0..64).rev().map(|class| 24 + 16 * class));
    // SAFETY: all calls take numbers, and no block is used. The break only grows, which glibc allows others to do.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, THRESHOLD);
        libc::mallopt(libc::M_TRIM_THRESHOLD, THRESHOLD);
        let end = libc::sbrk(0).addr();
        if libc::brk(std::ptr::without_provenance_mut((end + 1).next_multiple_of(BOUNDARY))) != 0 {
            return;
        }
        let inherited = end.saturating_sub(INHERITED_MAX).max(1)..end;
        // This leaks blocks of each size until one comes from the new memory.
        for size in sizes {
            while inherited.contains(&std::hint::black_box(libc::malloc(size)).addr()) {}
        }
        // How much glibc has asked of the kernel depends on what was left.
        libc::malloc_trim(0);
    }
}

#[cfg(not(target_env = "gnu"))]
pub(crate) fn begin_anew() {}
