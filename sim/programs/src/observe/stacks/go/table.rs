//! Reads the table that Go's runtime uses to print its own stacks, which every build therefore has. See `runtime/symtab.go`.

use std::ops::Range;

use crate::observe::stacks::{
    FRAMES_MAX, Frame,
    elf::Elf,
    memory::{Block, Memory},
};

/// The indices of fields among the words of `moduledata`. A slice takes three words: its start, length and capacity.
const NAMES: usize = 1;
const UNITS: usize = 4;
const FILES: usize = 7;
const VALUES: usize = 10;
const FUNCTIONS: usize = 13;
const INDEX: usize = 16;
const TEXT: usize = 22;
const BSS: usize = 28;
const MODULE_WORDS: usize = 41;

/// `pcHeader.funcnameOffset`
const HEADER_NAMES: u64 = 32;

/// Offsets in a `_func`.
const NAME: u64 = 4;
const FRAME_SIZES: u64 = 16;
const FILE_NUMBERS: u64 = 20;
const LINES: u64 = 24;
const TABLE_COUNT: u64 = 28;
const UNIT: u64 = 32;

/// `PCDATA_InlTreeIndex` and `FUNCDATA_InlTree`
const INLINED_INDICES: u64 = 2;
const INLINED_CALLS: u64 = 3;

/// What differs between versions.
struct Layout {
    magic: u32,
    /// The index of `moduledata.gofunc`.
    function_data: usize,
    /// The size of a `_func`.
    function_bytes: u64,
    /// The size of an `inlinedCall`, and the offsets of its name and of `parentPc`.
    inlined_bytes: u64,
    inlined_name: u64,
    inlined_caller: u64,
}

const V18: Layout = Layout {
    magic: 0xffff_fff0,
    function_data: 38,
    function_bytes: 40,
    inlined_bytes: 20,
    inlined_name: 12,
    inlined_caller: 16,
};
const V20: Layout = Layout {
    magic: 0xffff_fff1,
    function_data: 40,
    function_bytes: 44,
    inlined_bytes: 16,
    inlined_name: 4,
    inlined_caller: 8,
};

pub(super) struct Table {
    layout: &'static Layout,
    /// The words of `runtime.firstmoduledata`.
    module: Vec<u64>,
}

/// What the table says about the address of one instruction.
pub(super) struct Site {
    /// The calls that were inlined there, followed by the function that contains them.
    pub(super) frames: Vec<Frame>,
    /// How far above the stack pointer the return address is.
    pub(super) frame_bytes: u64,
}

/// A `_func`.
struct Function {
    address: u64,
    fields: Block,
}

impl Table {
    /// A stripped program has no symbol for its module data. That is recognised by its pointers to the table's header and names.
    pub(super) fn find(elf: &Elf, memory: &Memory, minor: u32) -> Option<Self> {
        let layout = if minor < 20 { &V18 } else { &V20 };
        let section = elf.sections.get(".go.module").or_else(|| elf.sections.get(".noptrdata"))?;
        let is_module = |words: &&[u64]| {
            let (header, names) = (words[0], words[NAMES].wrapping_sub(words[0]));
            (HEADER_NAMES..256).contains(&names)
                && words[NAMES + 1] == words[NAMES + 2]
                && memory.u32(header) == Some(layout.magic)
                && memory.word(header + HEADER_NAMES) == Some(names)
        };
        Some(Self { layout, module: memory.words(section.clone())?.windows(MODULE_WORDS).find(is_module)?.to_vec() })
    }

    /// Returns the address range of the zero-initialised global variables.
    pub(super) fn variables(&self) -> Range<u64> {
        self.module[BSS]..self.module[BSS + 1]
    }

    pub(super) fn site(&self, memory: &Memory, address: u64) -> Option<Site> {
        let (function, mut offset) = self.function(memory, address)?;
        let frame_bytes = self.value(memory, function.fields.u32(FRAME_SIZES)?, offset)?.try_into().ok()?;
        // After a `_func` come 4-byte offsets: those of its `table_count` tables of values, and then those of its data.
        let tables = function.address + self.layout.function_bytes;
        let table_count = u64::from(function.fields.u32(TABLE_COUNT)?);
        let indices = if table_count > INLINED_INDICES { memory.u32(tables + 4 * INLINED_INDICES)? } else { 0 };
        let mut frames = Vec::new();
        while let Ok(index) = u64::try_from(self.value(memory, indices, offset)?) {
            let calls = self.within(self.layout.function_data, memory.u32(tables + 4 * (table_count + INLINED_CALLS))?);
            let call = memory.block(calls + index * self.layout.inlined_bytes, self.layout.inlined_bytes)?;
            frames.push(self.frame(memory, &function, offset, call.u32(self.layout.inlined_name)?)?);
            offset = call.u32(self.layout.inlined_caller)?;
            if frames.len() > FRAMES_MAX {
                return None;
            }
        }
        frames.push(self.frame(memory, &function, offset, function.fields.u32(NAME)?)?);
        Some(Site { frames, frame_bytes })
    }

    /// Returns the function that contains an address, and the offset within it. The index has two offsets for each function (of
    /// its code and of its `_func`), and a last entry for the end.
    fn function(&self, memory: &Memory, address: u64) -> Option<(Function, u32)> {
        let wanted = u32::try_from(address.checked_sub(self.module[TEXT])?).ok()?;
        let start = |entry: u64| memory.u32(self.module[INDEX] + 8 * entry);
        let (mut low, mut high) = (0, self.module[INDEX + 1].checked_sub(1)?);
        if wanted >= start(high)? {
            return None;
        }
        while high - low > 1 {
            let middle = low.midpoint(high);
            (low, high) = if start(middle)? <= wanted { (middle, high) } else { (low, middle) };
        }
        let address = self.within(FUNCTIONS, memory.u32(self.module[INDEX] + 8 * low + 4)?);
        let fields = memory.block(address, self.layout.function_bytes)?;
        Some((Function { address, fields }, wanted.checked_sub(start(low)?)?))
    }

    fn frame(&self, memory: &Memory, function: &Function, offset: u32, name: u32) -> Option<Frame> {
        let value = |field| u32::try_from(self.value(memory, function.fields.u32(field)?, offset)?).ok();
        let file = u64::from(function.fields.u32(UNIT)?) + u64::from(value(FILE_NUMBERS)?);
        Some(Frame {
            path: memory.c_string(self.within(FILES, memory.u32(self.module[UNITS] + 4 * file)?))?,
            line: value(LINES)?,
            function: memory.c_string(self.within(NAMES, name))?,
        })
    }

    /// Looks up an offset in one of a function's tables. Where a function lacks the table, the value is -1.
    fn value(&self, memory: &Memory, table: u32, offset: u32) -> Option<i32> {
        if table == 0 { Some(-1) } else { value_at(memory.bytes_from(self.within(VALUES, table)), offset) }
    }

    fn within(&self, part: usize, offset: u32) -> u64 {
        self.module[part] + u64::from(offset)
    }
}

/// A table consists of pairs: the change of the value (sign in the lowest bit), and the number of code bytes that it applies to.
fn value_at(mut table: impl Iterator<Item = u8>, offset: u32) -> Option<i32> {
    let (mut value, mut end) = (-1_i32, 0_u32);
    while end <= offset {
        // A change of 0 ends the table, except in the first pair.
        let change = varint(&mut table).filter(|change| *change != 0 || end == 0)?;
        let size = (change >> 1) as i32;
        value = value.checked_add(if change & 1 == 0 { size } else { !size })?;
        end = end.checked_add(varint(&mut table)?).filter(|end| *end > 0)?;
    }
    Some(value)
}

/// Reads a varint: each byte holds seven bits, and has the eighth set if more follow.
fn varint(bytes: &mut impl Iterator<Item = u8>) -> Option<u32> {
    let mut number = 0;
    for (shift, byte) in (0..32).step_by(7).zip(bytes) {
        number |= u32::from(byte & 127) << shift;
        if byte < 128 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_has_values_up_to_its_end_and_garbage_has_none() {
        let values = [0, 3, 4, 5, 6].map(|offset| value_at([0, 3, 0x90, 3, 2, 3, 1, 0, 9].into_iter(), offset));
        assert_eq!(values, [Some(-1), Some(199), Some(199), Some(197), None]);
        assert_eq!([0, 0xff].map(|byte| value_at(std::iter::repeat(byte), 7)), [None, None]);
    }
}
