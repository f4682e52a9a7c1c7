//! Handles files that end in many zeros, such as those that a database has preallocated. The zeros are not copied or written.

use std::{
    fs::{File, Metadata},
    io::{self, Write as _},
    os::unix::fs::FileExt as _,
    path::Path,
};

const PAGE: usize = 4_096;

/// This much of a file is read at once.
const PIECE: usize = 32 * PAGE;

static ZEROS: [u8; PAGE] = [0; PAGE];

/// Returns the bytes without the trailing pages that hold only zeros.
fn filled(bytes: &[u8]) -> &[u8] {
    let pages = bytes.chunks(PAGE).rposition(|page| *page != ZEROS[..page.len()]).map_or(0, |last| last + 1);
    &bytes[..bytes.len().min(pages * PAGE)]
}

/// Creates a real file with these bytes.
pub(super) fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let (mut file, filled) = (File::create(path)?, filled(bytes));
    file.write_all(filled)?;
    if filled.len() < bytes.len() { file.set_len(bytes.len() as u64) } else { Ok(()) }
}

/// Copies a real file into one that is empty or has only holes. Returns the metadata of the original.
pub(super) fn copy(original: &Path, to: &File) -> io::Result<Metadata> {
    let from = File::open(original)?;
    let found = from.metadata()?;
    let size = found.len() as usize;
    to.set_len(found.len())?;
    let (mut buffer, mut written) = (vec![0; PIECE.min(size)], 0);
    for at in (0..size).step_by(PIECE) {
        let piece = &mut buffer[..PIECE.min(size - at)];
        from.read_exact_at(piece, at as u64)?;
        if let bytes @ [_, ..] = filled(piece) {
            // Zeros before data are written out. Programs could detect a hole, whose position depends on the real file system.
            (written..at).step_by(PAGE).try_for_each(|page| to.write_all_at(&ZEROS, page as u64))?;
            to.write_all_at(bytes, at as u64)?;
            written = at + bytes.len();
        }
    }
    Ok(found)
}

/// Makes a real file hold these bytes, and writes only the pieces that differ.
pub(super) fn repair(file: &File, bytes: &[u8]) -> io::Result<()> {
    if file.metadata()?.len() != bytes.len() as u64 {
        file.set_len(bytes.len() as u64)?;
    }
    let mut buffer = vec![0; PIECE.min(bytes.len())];
    for (at, piece) in (0..).step_by(PIECE).zip(bytes.chunks(PIECE)) {
        let found = &mut buffer[..piece.len()];
        file.read_exact_at(found, at)?;
        if *found != *piece {
            file.write_all_at(piece, at)?;
        }
    }
    Ok(())
}

/// A copy of a file's bytes, stored without its trailing zeros.
pub(super) struct SparseCopy {
    filled: Vec<u8>,
    pub(super) size: usize,
}

impl SparseCopy {
    pub(super) fn of(bytes: &[u8]) -> Self {
        Self { filled: filled(bytes).to_vec(), size: bytes.len() }
    }

    /// Counts the differing bytes within the length that both have.
    pub(super) fn differing(&self, other: &[u8]) -> usize {
        let other = &other[..other.len().min(self.size)];
        let beyond = filled(other.get(self.filled.len()..).unwrap_or_default());
        self.filled.iter().zip(other).filter(|(one, other)| one != other).count()
            + beyond.iter().filter(|byte| **byte != 0).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_no_hole_before_its_last_data() {
        let scratch = dacapo_testkit::Scratch::new("holes");
        let bytes = [vec![1], vec![0; 2 * PIECE], vec![1], vec![0; PIECE]].concat();
        std::fs::write(scratch.join("original"), &bytes).unwrap();
        let to = File::create(scratch.join("copy")).unwrap();
        copy(&scratch.join("original"), &to).unwrap();
        assert!(std::fs::read(scratch.join("copy")).unwrap() == bytes);
        assert!(rustix::fs::seek(&to, rustix::fs::SeekFrom::Hole(0)).unwrap() > 2 * PIECE as u64);
    }

    #[test]
    fn zeros_that_are_left_out_still_count() {
        let scratch = dacapo_testkit::Scratch::new("sparse");
        let sizes = [0, 1, PAGE - 1, PAGE, PAGE + 1, 3 * PAGE];
        let files: Vec<Vec<u8>> =
            sizes.iter().flat_map(|ones| sizes.map(|zeros| [vec![1; *ones], vec![0; zeros]].concat())).collect();
        for one in &files {
            write(&scratch.join("file"), one).expect("can be written");
            assert!(std::fs::read(scratch.join("file")).expect("is there") == *one);
            for other in &files {
                assert_eq!(SparseCopy::of(one).differing(other), one.iter().zip(other).filter(|(a, b)| a != b).count());
            }
        }
    }
}
