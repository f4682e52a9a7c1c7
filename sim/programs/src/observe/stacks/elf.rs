//! Finds the program and the libraries that a process has loaded. It relies on nothing that `strip` removes.

use std::{collections::BTreeMap, fs::File, ops::Range};

use object::{
    Endianness, Object as _, ObjectSection as _, ObjectSegment as _, ObjectSymbol as _, ReadCache, read::elf::ElfFile64,
};

/// A mapped file with code.
pub(super) struct CodeMapping {
    pub(super) path: String,
    process: u32,
    /// The address of its first byte.
    start: u64,
}

/// The addresses of the parts of such a file in its process.
pub(super) struct Elf {
    pub(super) sections: BTreeMap<String, Range<u64>>,
    /// The addresses of those wanted symbols that it exports.
    pub(super) symbols: BTreeMap<&'static str, u64>,
}

/// Returns the files with code that a process has mapped. Each begins at its mapping of offset 0, and has an executable one.
pub(super) fn mapped_by(process: u32) -> Vec<CodeMapping> {
    let maps = std::fs::read(format!("/proc/{process}/maps")).unwrap_or_default();
    let (mut all, mut last) = (Vec::new(), None);
    for line in String::from_utf8_lossy(&maps).lines() {
        let Some((head, path)) = line.find('/').map(|at| line.split_at(at)) else { continue };
        let [start, _, rights, offset, ..] = fields(head)[..] else { continue };
        let is_first = u64::from_str_radix(offset, 16) == Ok(0);
        // Two segments may begin in the first page of a file.
        if is_first && last.as_ref().is_none_or(|file: &CodeMapping| file.path != path) {
            last =
                u64::from_str_radix(start, 16).ok().map(|start| CodeMapping { path: path.to_owned(), process, start });
        }
        all.extend(last.take_if(|file| file.path == path && rights.contains('x')));
    }
    all
}

/// Splits a line of `maps`. The first two fields have a dash between them.
fn fields(line: &str) -> Vec<&str> {
    line.splitn(2, '-').flat_map(str::split_whitespace).collect()
}

impl CodeMapping {
    pub(super) fn read(&self, wanted: &[&'static str]) -> Option<Elf> {
        let data = ReadCache::new(File::open(format!("/proc/{}/root{}", self.process, self.path)).ok()?);
        let file = ElfFile64::<Endianness, _>::parse(&data).ok()?;
        let first = file.segments().next()?;
        // The distance between the addresses in the file and those in the process.
        let shift = self.start.checked_sub(first.address().checked_sub(first.file_range().0)?)?;
        let mut elf = Elf { sections: BTreeMap::new(), symbols: BTreeMap::new() };
        for section in file.sections() {
            let start = shift.checked_add(section.address())?;
            elf.sections.insert(section.name().ok()?.to_owned(), start..start.checked_add(section.size())?);
        }
        // The string table is read once, since reading each name separately would take a system call.
        let names = file.section_by_name(".dynstr").and_then(|section| section.data().ok()).unwrap_or_default();
        for symbol in file.dynamic_symbols().filter(|symbol| !symbol.is_undefined()) {
            let name = names.get(symbol.elf_symbol().st_name.get(file.endian()) as usize..)?;
            if let Some(name) =
                wanted.iter().find(|it| name.get(it.len()) == Some(&0) && name.starts_with(it.as_bytes()))
            {
                elf.symbols.insert(name, shift.checked_add(symbol.address())?);
            }
        }
        Some(elf)
    }
}
