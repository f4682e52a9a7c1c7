//! Finds a symbol in the libraries that are loaded after this one, as `dlsym(RTLD_NEXT)` does. That function would tie the
//! library to glibc 2.34, and earlier versions of it allocate.

use core::ffi::{CStr, c_char, c_int, c_void};

use crate::image::{PT_DYNAMIC, PT_LOAD, Segment};

const DT_HASH: usize = 4;
const DT_STRTAB: usize = 5;
const DT_SYMTAB: usize = 6;
const DT_GNU_HASH: usize = 0x6fff_fef5;
const DT_VERSYM: usize = 0x6fff_fff0;

/// The beginning of a `dl_phdr_info`. Only the C library makes one.
#[repr(C)]
pub(crate) struct LoadedObject {
    pub(crate) address: usize,
    pub(crate) name: *const c_char,
    segments: *const Segment,
    count: u16,
}

/// `Elf64_Sym`
#[repr(C)]
struct Symbol {
    name: u32,
    kind_and_visibility: u16,
    section: u16,
    value: usize,
    bytes: usize,
}

#[link(name = "c")]
unsafe extern "C" {
    fn dl_iterate_phdr(visit: extern "C" fn(&LoadedObject, usize, *mut c_void) -> c_int, data: *mut c_void) -> c_int;
}

/// Calls `should_stop` with the program and then with each library, until it returns true.
pub(crate) fn each_loaded<F: FnMut(&LoadedObject) -> bool>(mut should_stop: F) {
    extern "C" fn visit<F: FnMut(&LoadedObject) -> bool>(loaded: &LoadedObject, _: usize, data: *mut c_void) -> c_int {
        // SAFETY: `data` is the address of the closure below, which nothing else uses meanwhile.
        unsafe { (*data.cast::<F>())(loaded).into() }
    }
    // SAFETY: `visit` has the callback's signature, and its data outlives the call.
    unsafe { dl_iterate_phdr(visit::<F>, (&raw mut should_stop).cast()) };
}

/// Returns the address of the next definition of a name.
pub(crate) fn next(name: &CStr) -> Option<usize> {
    let (mut is_after_us, mut found) = (false, None);
    each_loaded(|loaded| {
        if is_after_us {
            found = loaded.find(name);
        }
        is_after_us |= loaded.contains(next as *const () as usize);
        found.is_some()
    });
    found
}

impl LoadedObject {
    fn segments(&self, kind: u32) -> impl Iterator<Item = &Segment> {
        // SAFETY: the C library has given the address and the length of the table.
        unsafe { core::slice::from_raw_parts(self.segments, self.count.into()) }
            .iter()
            .filter(move |it| it.kind == kind)
    }

    fn contains(&self, address: usize) -> bool {
        self.segments(PT_LOAD).any(|it| address.wrapping_sub(self.address).wrapping_sub(it.address) < it.memory_bytes)
    }

    /// Returns the table that the dynamic section has under a tag. glibc has relocated most such addresses, and musl none.
    fn table<T>(&self, tag: usize) -> Option<*const T> {
        let section = self.address.wrapping_add(self.segments(PT_DYNAMIC).next()?.address) as *const [usize; 2];
        // SAFETY: the section is mapped, and is read only up to the tag 0, which ends it.
        let entries = (0..usize::MAX).map(|n| unsafe { *section.add(n) });
        let [_, value] = entries.take_while(|entry| entry[0] != 0).find(|entry| entry[0] == tag)?;
        Some(if self.contains(value) { value } else { self.address.wrapping_add(value) } as *const T)
    }

    fn find(&self, name: &CStr) -> Option<usize> {
        let (symbols, names) = (self.table::<Symbol>(DT_SYMTAB)?, self.table::<c_char>(DT_STRTAB)?);
        let versions = self.table::<u16>(DT_VERSYM);
        // SAFETY: the indices come from the library's own hash table, so its other tables have them.
        self.candidates(name)?.find_map(|n| unsafe {
            let symbol = &*symbols.add(n);
            // The highest bit of a version hides it. Section 0 means that the symbol is only imported.
            let is_default = versions.is_none_or(|all| *all.add(n) & 0x8000 == 0);
            (symbol.section != 0 && is_default && CStr::from_ptr(names.add(symbol.name as usize)) == name)
                .then(|| self.address.wrapping_add(symbol.value))
        })
    }

    /// Returns the indices of the symbols that may have this name, from the hash table.
    fn candidates(&self, name: &CStr) -> Option<core::ops::Range<usize>> {
        // SAFETY: the loader has used the same tables. The older kind has the count of symbols as its second word. GNU's has
        // four words, a filter, the buckets, and a word for each hashed symbol, which is odd for the last of a bucket.
        unsafe {
            let Some(table) = self.table::<u32>(DT_GNU_HASH) else {
                return Some(0..*self.table::<u32>(DT_HASH)?.add(1) as usize);
            };
            // The number of buckets, the index of the first hashed symbol, and the length of the Bloom filter.
            let [count, unhashed, bloom_words] = table.cast::<[u32; 3]>().read().map(|word| word as usize);
            let hash =
                name.to_bytes().iter().fold(5_381_u32, |sum, it| sum.wrapping_mul(33).wrapping_add((*it).into()));
            let buckets = table.add(4 + 2 * bloom_words);
            // A bucket holds the index of its first symbol, or 0. The words of the hashed symbols follow the last bucket.
            let first = Some(*buckets.add((hash as usize).checked_rem(count)?) as usize).filter(|first| *first != 0)?;
            let end = (first..usize::MAX).find(|n| *buckets.add(count + n - unhashed) & 1 != 0)? + 1;
            Some(first..end)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_symbol_is_found_where_dlsym_finds_it() {
        // The second has two versions, and the third is a variable.
        for name in [c"pthread_mutex_lock", c"pthread_cond_wait", c"__curbrk", c"no such name"] {
            // SAFETY: the name is a C string.
            let expected = unsafe { ::libc::dlsym(::libc::RTLD_NEXT, name.as_ptr()) };
            assert_eq!(next(name).unwrap_or(0), expected as usize, "{name:?}");
        }
    }
}
