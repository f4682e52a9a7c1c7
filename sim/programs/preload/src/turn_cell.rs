//! Cells for shared state without locks. Only the process or supervisor that has the turn to run may access them.

use core::{cell::UnsafeCell, ops::Deref};

/// A `Cell` for a static, or for memory that the processes of a host share.
///
/// A simulated process has one thread in the kernel, one process of a run works at a time, and passing the turn orders
/// their accesses. Nothing but the holder of the turn touches such a value.
#[repr(transparent)]
pub(crate) struct TurnCell<T>(UnsafeCell<T>);

// SAFETY: only the holder of the turn uses the value, as the type says, and no reference to it leaves a safe method.
// As in a mutex, the value passes from one holder to the next, which `Send` allows.
unsafe impl<T: Send> Sync for TurnCell<T> {}

impl<T: Copy> TurnCell<T> {
    pub(crate) const fn new(value: T) -> Self {
        Self(UnsafeCell::new(value))
    }

    pub(crate) fn get(&self) -> T {
        // SAFETY: nobody else has the turn, and there is no reference to the value.
        unsafe { *self.0.get() }
    }

    pub(crate) fn set(&self, value: T) {
        // SAFETY: nobody else has the turn, and there is no reference to the value.
        unsafe { *self.0.get() = value }
    }

    /// Returns the previous value.
    pub(crate) fn replace(&self, value: T) -> T {
        self.change(|_| value)
    }

    /// Applies a function to the value. Returns the previous value.
    pub(crate) fn change(&self, change: impl FnOnce(T) -> T) -> T {
        let before = self.get();
        self.set(change(before));
        before
    }
}

impl<T> TurnCell<Option<T>> {
    pub(crate) const fn none() -> Self {
        Self(UnsafeCell::new(None))
    }

    /// Returns the previous value.
    pub(crate) fn exchange(&self, value: Option<T>) -> Option<T> {
        // SAFETY: nobody else has the turn, and there is no reference to the value.
        unsafe { self.0.get().replace(value) }
    }
}

/// A path, or another short text, that only the holder of the turn accesses.
#[repr(C)]
pub(crate) struct TurnText<const N: usize> {
    length: TurnCell<usize>,
    bytes: TurnCell<[u8; N]>,
}

impl<const N: usize> TurnText<N> {
    pub(crate) const fn new() -> Self {
        Self { length: TurnCell::new(0), bytes: TurnCell::new([0; N]) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.length.get() == 0
    }

    /// Returns a copy of the text.
    pub(crate) fn get(&self) -> TextCopy<N> {
        // SAFETY: the borrow ends with the copy.
        TextCopy::of(unsafe { self.as_bytes() })
    }

    /// Borrows the text, for callers that cannot afford a copy.
    ///
    /// # Safety
    /// No process calls [`set`](Self::set) while the result is in use.
    pub(crate) unsafe fn as_bytes(&self) -> &[u8] {
        // SAFETY: the length is cut to that of the array, and the caller guarantees that the text stays as it is.
        unsafe { core::slice::from_raw_parts(self.bytes.0.get().cast(), self.length.get().min(N)) }
    }

    /// Stores as much of `text` as fits.
    pub(crate) fn set(&self, text: &[u8]) {
        self.length.set(text.len().min(N));
        // SAFETY: no more than the array's length is copied, and the two may overlap.
        unsafe { self.bytes.0.get().cast::<u8>().copy_from(text.as_ptr(), self.length.get()) };
    }
}

/// An owned text of at most `N` bytes.
pub(crate) struct TextCopy<const N: usize> {
    length: usize,
    bytes: [u8; N],
}

impl<const N: usize> TextCopy<N> {
    /// Copies as much of `text` as there is room for.
    pub(crate) fn of(text: &[u8]) -> Self {
        let mut copy = Self { length: text.len().min(N), bytes: [0; N] };
        copy.bytes[..copy.length].copy_from_slice(&text[..copy.length]);
        copy
    }
}

impl<const N: usize> Deref for TextCopy<N> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_that_was_read_does_not_change_when_another_is_set() {
        let held = TurnText::<4>::new();
        held.set(b"one");
        let first = held.get();
        held.set(b"another");
        assert_eq!([&*first, &*held.get()], [&b"one"[..], b"anot"]);
    }
}
