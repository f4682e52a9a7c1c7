//! The offsets of the fields that are read, for each version of Python, as `offsetof` gives them with its headers on 64 bits.
//! They do not change within a minor version. Builds without the global lock have other offsets, and fail the type checks.

use super::lines::Format;

/// `PyObject.ob_type`
pub(super) const TYPE: u64 = 8;
/// The length of `str` and `bytes`.
pub(super) const LENGTH: u64 = 16;
/// `PyBytesObject.ob_sval`
pub(super) const BYTES: u64 = 32;
/// `PyASCIIObject.state`
pub(super) const TEXT_STATE: u64 = 32;
/// `PyThreadState.next`
pub(super) const NEXT_THREAD: u64 = 8;

#[derive(Clone, Copy)]
pub(super) struct Layout {
    pub(super) lists: Lists,
    /// `PyThreadState.thread_id`
    pub(super) thread_id: u64,
    /// The pointers that lead from a `PyThreadState` to its innermost frame.
    pub(super) to_frame: &'static [u64],
    pub(super) frame: FrameLayout,
    pub(super) code: CodeLayout,
    /// The sizes of `PyASCIIObject` and `PyCompactUnicodeObject`. The characters follow these structures.
    pub(super) characters: [u64; 2],
}

/// The offsets of `_PyRuntimeState.interpreters.head`, and of `next` and `threads.head` in a `PyInterpreterState`.
#[derive(Clone, Copy)]
pub(super) enum Lists {
    Fixed([u64; 3]),
    /// The runtime publishes the offsets at these positions of its `_Py_DebugOffsets`.
    Published([u64; 3]),
}

/// `PyFrameObject`, and `_PyInterpreterFrame` since 3.11.
#[derive(Clone, Copy)]
pub(super) struct FrameLayout {
    pub(super) caller: u64,
    pub(super) code: u64,
    pub(super) instruction: Instruction,
    /// The interpreter has frames of its own since 3.12.
    pub(super) owner: Option<u64>,
    /// The end of the last of these fields.
    pub(super) bytes: u64,
}

#[derive(Clone, Copy)]
pub(super) enum Instruction {
    /// `f_lasti`, which counts in units of `unit` bytes.
    Index { at: u64, unit: u64 },
    /// A pointer into the code object, whose instructions begin at the offset `first`.
    Pointer { at: u64, first: u64 },
}

/// `PyCodeObject`
#[derive(Clone, Copy)]
pub(super) struct CodeLayout {
    pub(super) flags: u64,
    pub(super) first_line: u64,
    pub(super) path: u64,
    pub(super) name: u64,
    /// This is the last of these fields in the object.
    pub(super) lines: u64,
    pub(super) format: Format,
}

const V8: Layout = Layout {
    lists: Lists::Fixed([32, 0, 8]),
    thread_id: 176,
    to_frame: &[24],
    frame: FrameLayout {
        caller: 24,
        code: 32,
        instruction: Instruction::Index { at: 104, unit: 1 },
        owner: None,
        bytes: 108,
    },
    code: CodeLayout { flags: 36, first_line: 40, path: 104, name: 112, lines: 120, format: Format::Starts },
    characters: [48, 72],
};

const V10: Layout = Layout {
    frame: FrameLayout { instruction: Instruction::Index { at: 96, unit: 2 }, bytes: 100, ..V8.frame },
    code: CodeLayout { format: Format::Ranges, ..V8.code },
    ..V8
};

const V11: Layout = Layout {
    lists: Lists::Fixed([40, 0, 16]),
    thread_id: 152,
    to_frame: &[56, 8],
    frame: FrameLayout {
        caller: 48,
        code: 32,
        instruction: Instruction::Pointer { at: 56, first: 184 },
        owner: None,
        bytes: 64,
    },
    code: CodeLayout { flags: 48, first_line: 72, path: 112, name: 120, lines: 136, format: Format::Locations },
    ..V10
};

const V12: Layout = Layout {
    lists: Lists::Fixed([40, 0, 72]),
    thread_id: 136,
    to_frame: &[56, 0],
    frame: FrameLayout {
        caller: 8,
        code: 0,
        instruction: Instruction::Pointer { at: 56, first: 192 },
        owner: Some(70),
        bytes: 71,
    },
    code: CodeLayout { first_line: 68, ..V11.code },
    characters: [40, 56],
};

const V13: Layout = Layout {
    lists: Lists::Published([40, 64, 72]),
    thread_id: 152,
    to_frame: &[72],
    frame: FrameLayout { instruction: Instruction::Pointer { at: 56, first: 200 }, ..V12.frame },
    ..V12
};

const V14: Layout = Layout {
    frame: FrameLayout {
        instruction: Instruction::Pointer { at: 56, first: 208 },
        owner: Some(74),
        bytes: 75,
        ..V13.frame
    },
    ..V13
};

impl Layout {
    /// Returns the layout for a `PY_VERSION_HEX`. Only final releases are known.
    pub(super) const fn of(version: u32) -> Option<&'static Self> {
        let [3, minor, _, 0xf0] = version.to_be_bytes() else { return None };
        match minor {
            8 | 9 => Some(&V8),
            10 => Some(&V10),
            11 => Some(&V11),
            12 => Some(&V12),
            13 => Some(&V13),
            14 => Some(&V14),
            _ => None,
        }
    }
}
