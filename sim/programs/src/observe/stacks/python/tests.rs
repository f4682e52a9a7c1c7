//! Stacks in made-up memory, whole and damaged.

use dacapo_preload::threads::mix;

use super::{lines::Format, *};

const THREAD_POINTER: u64 = 0x7000_0000;

/// The addresses and the words of Python 3.10, with one thread that is in `pay` at line 12 of `é.py`.
fn process() -> Vec<(u64, u64)> {
    let [interpreter, thread, frame, code, path, name, lines] = [1, 2, 3, 4, 5, 6, 7].map(|n| n * 256);
    let text = |bytes: &[u8]| bytes.iter().rfold(0, |word, byte| (word << 8) | u64::from(*byte));
    let mut words = vec![(32, interpreter), (interpreter, 0), (interpreter + 8, thread)];
    words.extend([(thread + 8, 0), (thread + 176, THREAD_POINTER), (thread + 24, frame)]);
    words.extend([(frame + 24, 0), (frame + 32, code), (frame + 96, 3)]);
    words.extend([(code + 40, 10), (code + 104, path), (code + 112, name), (code + 120, lines)]);
    words.extend([(path + 16, 4), (path + 32, 0x24), (path + 72, text(b"\xe9.py"))]);
    words.extend([(name + 16, 3), (name + 32, 0x64), (name + 48, text(b"pay"))]);
    words.extend([(lines + 16, 4), (lines + 32, text(&[6, 1, 2, 1]))]);
    for (object, kind) in [(code, "code"), (path, "str"), (name, "str"), (lines, "bytes")] {
        words.extend([(object + 8, object + 200), (object + 224, object + 232), (object + 232, text(kind.as_bytes()))]);
    }
    words
}

fn read(process: &[(u64, u64)]) -> Option<Vec<Frame>> {
    let mut words = [0; 256];
    for (address, word) in process {
        words[*address as usize / 8] = *word;
    }
    let mut python = Python { layout: Layout::of(0x030a_00f0)?, runtime: 0, cache: BTreeMap::new() };
    python.stack(&Memory::of_words(&words), THREAD_POINTER)
}

#[test]
fn a_bad_pointer_or_a_cycle_gives_no_frame() {
    let right = read(&process()).unwrap();
    assert_eq!(right, [Frame { path: "é.py".to_owned(), line: 12, function: "pay".to_owned() }]);
    for (place, (address, word)) in process().into_iter().enumerate() {
        let is_pointer = word == 0 || (256..2_048).contains(&word);
        for bad in [u64::MAX, (1 << 56) - 1, 2_047, address & !255, mix(address)] {
            let mut damaged = process();
            damaged[place].1 = bad;
            let stack = read(&damaged);
            assert!(!is_pointer || stack.is_none(), "{bad:#x} at {address} gives {stack:?}");
        }
    }
}

#[test]
fn other_versions_and_previews_are_unknown() {
    for version in [0x0207_12f0, 0x0307_10f0, 0x030f_00f0, 0x030e_00b1, 0x0408_00f0] {
        assert!(Layout::of(version).is_none(), "{version:#x}");
    }
}

#[test]
fn lines_may_leap_go_back_and_be_missing() {
    let lines = |format: Format, table: &[u8]| [0, 2, 4, 6].map(|offset| format.line(table, 10, offset).unwrap_or(0));
    assert_eq!(lines(Format::Starts, &[0, 1, 2, 127, 0, 73, 4, 0xff]), [11, 211, 211, 210]);
    assert_eq!(lines(Format::Ranges, &[2, 1, 0, 127, 2, 73, 2, 0x80, 2, 0xff]), [11, 211, 0, 210]);
    assert_eq!(lines(Format::Locations, &[0xd8, 4, 9, 0xe8, 0x50, 6, 0xf8, 0xf0, 3, 0, 1, 1]), [11, 211, 0, 210]);
}
