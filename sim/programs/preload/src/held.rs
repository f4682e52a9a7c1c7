//! State that belongs to whoever has the turn.

use core::cell::UnsafeCell;

/// A value in a static, or in memory that the processes of a life share.
///
/// A simulated process has one thread in the kernel, one process of a run works at a time, and passing the turn orders
/// their accesses. Nothing but the holder of the turn touches such a value.
#[repr(transparent)]
pub(crate) struct Held<T>(UnsafeCell<T>);

// SAFETY: only the holder of the turn uses the value, as the type says, and no reference to it leaves a method.
unsafe impl<T> Sync for Held<T> {}

impl<T: Copy> Held<T> {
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

    /// Returns the value before.
    pub(crate) fn replace(&self, value: T) -> T {
        self.change(|_| value)
    }

    /// Returns the value before.
    pub(crate) fn change(&self, change: impl FnOnce(T) -> T) -> T {
        let before = self.get();
        self.set(change(before));
        before
    }
}

/// A path, or another short text, that is held in this way.
#[repr(C)]
pub(crate) struct HeldText<const N: usize> {
    length: Held<usize>,
    bytes: Held<[u8; N]>,
}

impl<const N: usize> HeldText<N> {
    pub(crate) const fn new() -> Self {
        Self { length: Held::new(0), bytes: Held::new([0; N]) }
    }

    /// The caller does not keep it while the text is set.
    pub(crate) fn get(&self) -> &[u8] {
        // SAFETY: the length is cut to that of the array, and nobody sets the text while it is borrowed.
        unsafe { core::slice::from_raw_parts(self.bytes.0.get().cast(), self.length.get().min(N)) }
    }

    /// As much as there is room for.
    pub(crate) fn set(&self, text: &[u8]) {
        self.length.set(text.len().min(N));
        // SAFETY: no more than the array's length is copied, and the two may overlap.
        unsafe { self.bytes.0.get().cast::<u8>().copy_from(text.as_ptr(), self.length.get()) };
    }
}
