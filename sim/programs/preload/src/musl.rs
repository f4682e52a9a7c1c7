//! Brings the [exports](crate::exports) into programs of musl, whose loader knows `LD_PRELOAD` but no `/etc/ld.so.preload`.
//!
//! `LD_PRELOAD` replaces another environment variable until the loader opens its first file. So the program never sees it,
//! and the stack keeps the layout by which runtimes find the auxiliary vector.

use core::ffi::CStr;

use crate::{files::system, turn_cell::TurnCell};

const NAME: &[u8] = b"LD_PRELOAD=";
/// Descriptor 1003 is this library. The space separates it from the libraries that `LD_PRELOAD` already names.
const LIBRARY: &[u8] = b"/proc/self/fd/1003 ";

/// The address of the replaced pointer in the environment, and its original value.
static REPLACED: TurnCell<Option<(usize, usize)>> = TurnCell::new(None);

/// Sets `LD_PRELOAD` if `interpreter` is musl's loader, and the environment has a variable that can be replaced.
///
/// # Safety
/// `variables` is a writable array of C strings that ends with null, and stays on the first stack.
pub(crate) unsafe fn preload(interpreter: &[u8], variables: *mut usize) {
    if !system::last_name(interpreter).starts_with(b"ld-musl") {
        return;
    }
    // SAFETY: the caller guarantees the array and its strings. The new text has a zero behind it, and is never unmapped.
    unsafe {
        let slots = (0..usize::MAX).map(|n| variables.add(n)).take_while(|slot| **slot != 0);
        let mut all = slots.map(|slot| (slot, CStr::from_ptr(*slot as *const _).to_bytes()));
        // The slot is that of an existing `LD_PRELOAD`, whose libraries are kept, or else of a variable that the loader ignores.
        let existing = all.clone().find_map(|(slot, text)| Some((slot, text.strip_prefix(NAME)?)));
        let replaceable = || all.find(|(_, text)| !text.starts_with(b"LD_")).map(|(slot, _)| (slot, &[][..]));
        let Some((slot, others)) = existing.or_else(replaceable) else { return };
        let Some(text) = system::memory(NAME.len() + LIBRARY.len() + others.len() + 1) else { return };
        let library = if others.is_empty() { LIBRARY.trim_ascii_end() } else { LIBRARY };
        text.iter_mut().zip([NAME, library, others].into_iter().flatten()).for_each(|(to, from)| *to = *from);
        let original = slot.replace(text.as_mut_ptr() as usize);
        REPLACED.set(Some((slot as usize, original)));
    }
}

/// Puts the program's variable back, if one was replaced.
pub(crate) fn restore_variable() {
    if let Some((slot, value)) = REPLACED.replace(None) {
        // SAFETY: the caller of `preload` has guaranteed that the slot stays writable.
        unsafe { (slot as *mut usize).write(value) };
    }
}
