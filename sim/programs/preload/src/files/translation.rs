//! Translates between a *name*, the path that programs know, and the path that the real kernel gets. Neither has links.

use core::{ffi::CStr, mem::MaybeUninit, ops::Deref, sync::atomic::Ordering::Relaxed};

use super::{
    lower, mounts,
    paths::{PATH_MAX, is_in, is_system, root},
    processes, provided,
};
use crate::{
    life::{life, own},
    process::decimal,
};

/// A path for the real kernel. The empty one leads to no file.
pub(crate) struct KernelPath {
    length: usize,
    /// The first `length` bytes are initialised, and a zero after them.
    bytes: [MaybeUninit<u8>; PATH_MAX],
}

impl KernelPath {
    /// Joins parts. The path is empty if they are too long.
    #[inline]
    pub(super) fn of(parts: &[&[u8]]) -> Self {
        let mut path = Self { length: 0, bytes: [const { MaybeUninit::uninit() }; PATH_MAX] };
        path.set(parts);
        path
    }

    fn set(&mut self, parts: &[&[u8]]) {
        self.length = 0;
        if parts.iter().map(|part| part.len()).sum::<usize>() < PATH_MAX {
            for part in parts {
                self.bytes[self.length..].iter_mut().zip(*part).for_each(|(to, from)| *to = MaybeUninit::new(*from));
                self.length += part.len();
            }
        }
        self.bytes[self.length].write(0);
    }

    /// Returns the path of the host's own file of this name, or that of the lower one.
    #[inline]
    pub(super) fn in_layer(name: &[u8], is_upper: bool) -> Self {
        let mut path = Self::of(&[]);
        if is_upper {
            path.set_upper(name);
        } else {
            path.set_lower(name);
        }
        path
    }

    fn set_upper(&mut self, name: &[u8]) {
        match mounts::at(name) {
            Some(mount) => self.set(&[root(), mount.source(), &name[mount.target().len()..]]),
            None => self.set(&[root(), name]),
        }
    }

    /// `/proc`, `/sys` and `/dev` are the kernel's under any root. The path stays empty if the lower layer does not show there.
    fn set_lower(&mut self, name: &[u8]) {
        let is_system = is_system(name);
        if is_system && provided::File::at(name).is_some() {
            self.set(&[provided::PLACEHOLDER]);
        } else if let Some((pid, rest)) = processes::split(name) {
            let real = life().member(pid).map_or(0, |process| process.os_pid.load(Relaxed));
            self.set(&[b"/proc/", decimal(real.into(), &mut [0; 20]), rest]);
        } else if is_system {
            self.set(&[name]);
        } else if mounts::options_at(name).shows_lower && (!lower::is_image() || lower::has_no_links(folder_of(name))) {
            self.set(&[lower::root(), name]);
        }
    }
}

impl Deref for KernelPath {
    type Target = CStr;

    fn deref(&self) -> &CStr {
        // SAFETY: `set` has written `length` bytes and one more.
        let bytes = unsafe { core::slice::from_raw_parts(self.bytes.as_ptr().cast(), self.length + 1) };
        CStr::from_bytes_until_nul(bytes).unwrap_or_default()
    }
}

/// Returns what precedes the last slash.
pub(super) fn folder_of(name: &[u8]) -> &[u8] {
    &name[..name.iter().rposition(|byte| *byte == b'/').unwrap_or(0)]
}

/// If a real path is in one of the host's layers, returns its name in two parts: the mount's target, and the rest.
pub(super) fn parts_of(real: &[u8], likely_mount: usize) -> Option<(&'static [u8], &[u8])> {
    let below = |root: &[u8]| (!root.is_empty() && is_in(real, root)).then(|| &real[root.len()..]);
    let parts = match below(root()) {
        Some(path) => {
            mounts::showing(path, likely_mount).map_or((&[][..], path), |it| (it.target(), &path[it.source().len()..]))
        }
        None => (&[][..], below(lower::root())?),
    };
    Some(if parts.0.is_empty() && parts.1.is_empty() { (b"/", &[]) } else { parts })
}

/// Replaces the real path in the first `length` bytes by its name, truncated if need be, and returns the new length.
/// In a path below `/proc`, the calling process gets the id 0.
pub(crate) fn to_name(text: &mut [u8], length: usize) -> usize {
    to_name_of(crate::abi::AT_FDCWD, text, length)
}

/// As [`to_name`], for the path of an open file. The kernel cannot say through which mount it was opened.
pub(super) fn to_name_of(fd: i32, text: &mut [u8], length: usize) -> usize {
    let mount = super::open::get(fd).map_or(own().mount.get(), super::open::Open::mount);
    let digits = &mut [0; 20];
    // The first `start` bytes and the last `rest` bytes stay, and `new` replaces what is between them.
    let (start, new, rest) = if let Some((real, rest)) = processes::split(&text[..length]) {
        let pid = Some(life().pid_of(real)).filter(|pid| *pid != own().number.get());
        ("/proc/".len(), decimal(pid.unwrap_or(0) as u64, digits), rest.len())
    } else if let Some((target, rest)) = parts_of(&text[..length], mount) {
        (0, target, rest.len())
    } else {
        return length;
    };
    let middle = (start + new.len()).min(text.len());
    let rest_length = rest.min(text.len() - middle);
    text.copy_within(length - rest..length - rest + rest_length, middle);
    text[start..middle].copy_from_slice(&new[..middle - start]);
    middle + rest_length
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_that_is_too_long_leads_to_no_file() {
        assert_eq!(&*KernelPath::of(&[b"/image", b"/etc/passwd"]), c"/image/etc/passwd");
        assert_eq!(&*KernelPath::of(&[&[b'/'; PATH_MAX - 4], b"/etc"]), c"");
    }
}
