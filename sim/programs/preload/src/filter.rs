//! The seccomp filter. It lets this library's own calls and the harmless ones through to the kernel, and traps the others.

use crate::{
    abi::{
        self, errno,
        nr::{self, Treatment},
    },
    raw,
};

/// A BPF instruction: Linux's `sock_filter`. `if_true` and `if_false` are the numbers of instructions to skip.
#[repr(C)]
#[derive(Clone, Copy)]
struct Instruction {
    code: u16,
    if_true: u8,
    if_false: u8,
    value: u32,
}

/// Linux's `sock_fprog`.
#[repr(C)]
struct Program {
    length: u16,
    instructions: *const Instruction,
}

/// The operations of BPF. `EQUALS` and `HAS_BITS` test the word that was loaded last.
const LOAD: u16 = 0x20;
const EQUALS: u16 = 0x15;
const HAS_BITS: u16 = 0x45;
const RETURN: u16 = 0x06;
/// The results of a filter. `ERROR` has the `errno` in its low bits, so by itself it skips the call and returns 0.
const ALLOW: u32 = 0x7fff_0000;
const TRAP: u32 = 0x0003_0000;
const ERROR: u32 = 0x0005_0000;

/// Offsets in Linux's `seccomp_data`.
const NUMBER_AT: u32 = 0;
const ARCH_AT: u32 = 4;
const IP_AT: u32 = 8;
const SECOND_ARGUMENT_AT: u32 = 24;
const FOURTH_ARGUMENT_AT: u32 = 40;

/// The `AUDIT_ARCH_*` value. The filter rejects calls in a 32-bit convention, since they have other numbers.
const NATIVE_ARCH: u32 = if cfg!(target_arch = "x86_64") { 0xc000_003e } else { 0xc000_00b7 };

/// Every call in the table `nr` has a lower number than this.
const NUMBER_LIMIT: usize = 512;

const fn bpf(code: u16, if_true: u8, if_false: u8, value: u32) -> Instruction {
    Instruction { code, if_true, if_false, value }
}

/// Installs the filter. Returns whether the kernel has accepted it.
pub(crate) fn install() -> bool {
    const SET_NO_NEW_PRIVILEGES: usize = 38;
    const SET_FILTER: usize = 22;
    const MODE_FILTER: usize = 2;
    let mut all = [bpf(RETURN, 0, 0, TRAP); NUMBER_LIMIT];
    let length = all.iter_mut().zip(instructions(raw::place())).map(|(slot, instruction)| *slot = instruction).count();
    let program = Program { length: length as u16, instructions: all.as_ptr() };
    // SAFETY: the first `prctl` takes numbers. The second reads the local `program` and the first `length` of the local
    // `all`, and the kernel copies both.
    unsafe {
        raw::call(nr::PRCTL, [SET_NO_NEW_PRIVILEGES, 1, 0, 0, 0, 0]);
        raw::call(nr::PRCTL, [SET_FILTER, MODE_FILTER, &raw const program as usize, 0, 0, 0]) == 0
    }
}

/// Builds the filter. It allows every call that is made at `own_ip`, the address of this library's call instruction.
fn instructions(own_ip: usize) -> impl Iterator<Item = Instruction> {
    let absent = ERROR | errno::ENOSYS as u32;
    let prologue = [
        // Allows a call at `own_ip`, which is compared in two halves.
        bpf(LOAD, 0, 0, IP_AT),
        bpf(EQUALS, 0, 3, own_ip as u32),
        bpf(LOAD, 0, 0, IP_AT + 4),
        bpf(EQUALS, 0, 1, (own_ip as u64 >> 32) as u32),
        bpf(RETURN, 0, 0, ALLOW),
        // Rejects a call in a foreign convention.
        bpf(LOAD, 0, 0, ARCH_AT),
        bpf(EQUALS, 1, 0, NATIVE_ARCH),
        bpf(RETURN, 0, 0, absent),
        bpf(LOAD, 0, 0, NUMBER_AT),
        // Traps shared mappings, which a power cut must know of, and large file mappings, which need a fixed address.
        bpf(EQUALS, 0, 7, nr::MMAP as u32), // another call: skip the rest of the prologue
        bpf(LOAD, 0, 0, FOURTH_ARGUMENT_AT), // the flags
        bpf(HAS_BITS, 3, 0, abi::MAP_SHARED as u32), // trap
        bpf(HAS_BITS, 3, 0, (abi::MAP_ANONYMOUS | abi::MAP_FIXED) as u32), // allow
        bpf(LOAD, 0, 0, SECOND_ARGUMENT_AT), // the length
        bpf(HAS_BITS, 0, 1, !(crate::layout::HUGE_PAGE as u32 - 1)), // a huge page or more: trap
        bpf(RETURN, 0, 0, TRAP),
        bpf(RETURN, 0, 0, ALLOW),
    ];
    let untrapped = (0..NUMBER_LIMIT).filter_map(move |number| {
        let result = match nr::call(number)?.1 {
            Treatment::Harmless => ALLOW,
            Treatment::Ignored => ERROR,
            Treatment::Absent => absent,
            Treatment::Simulated | Treatment::Refused(_) => return None,
        };
        Some([bpf(EQUALS, 0, 1, number as u32), bpf(RETURN, 0, 0, result)])
    });
    prologue.into_iter().chain(untrapped.flatten()).chain([bpf(RETURN, 0, 0, TRAP)])
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: usize = 0x7f00_0000_1000;

    /// Runs the filter as the kernel does.
    fn decision(number: usize, processor: u32, place: usize) -> u32 {
        decision_with(number, processor, place, 0)
    }

    fn decision_with(number: usize, processor: u32, place: usize, fourth: u32) -> u32 {
        let words = [number as u32, processor, place as u32, (place >> 32) as u32, 0, 0, 0, 0, 0, 0, fourth];
        let (steps, mut at, mut held): (Vec<_>, _, _) = (instructions(OURS).take(NUMBER_LIMIT).collect(), 0, 0);
        loop {
            let Instruction { code, if_true, if_false, value } = steps[at];
            at += 1;
            match code {
                LOAD => held = words[value as usize / 4],
                EQUALS => at += usize::from(if held == value { if_true } else { if_false }),
                HAS_BITS => at += usize::from(if held & value == 0 { if_false } else { if_true }),
                _ => return value,
            }
        }
    }

    #[test]
    fn only_harmless_calls_and_our_own_reach_the_kernel() {
        let elsewhere = OURS ^ 1 << 32;
        for number in (0..2 * NUMBER_LIMIT).chain([0x4000_0000 | nr::LSEEK]) {
            let is_harmless = matches!(nr::call(number), Some((_, Treatment::Harmless)));
            assert_eq!(decision(number, NATIVE_ARCH, elsewhere) == ALLOW, is_harmless, "{number}");
            assert_eq!(decision(number, NATIVE_ARCH, OURS), ALLOW);
            assert_ne!(decision(number, 0x4000_0003, elsewhere), ALLOW);
        }
        assert_eq!(decision_with(nr::MMAP, NATIVE_ARCH, elsewhere, abi::MAP_SHARED as u32), TRAP);
    }
}
