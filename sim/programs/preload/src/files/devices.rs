//! The device number that a container sees for a file. `stat` and `fstat` must agree, since tools compare them to notice that a
//! file was replaced. Finding the path of an open file costs a call, so that is done only if nothing else decides the device.

use super::{
    inodes,
    marks::{DEVICE, VOLUME_DEVICE},
    mount_lists::device_at,
    mounts, open,
    paths::{self, PATH_MAX, Place},
    processes, provided,
    system::Status,
    translation,
};
use crate::{abi, descriptors::kind::terminal, runtime, threads::stack::on_library_stack};

/// The file whose status a program asks for.
#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    Path(&'a Place),
    Open(i32),
}

/// Where a file really is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layer {
    Own,
    Image,
    Kernel,
}

/// Adjusts the status that a container sees. Does nothing on other hosts.
pub(super) fn adjust(subject: Subject<'_>, layer: Layer, status: &mut Status) {
    if !runtime::is_on() {
        return;
    }
    match subject {
        Subject::Open(fd) => adjust_open(fd, layer, status),
        Subject::Path(place) => match processes::own_descriptor(place.name()) {
            Some(fd) if !status.is(abi::S_IFLNK) => adjust_open(fd, layer, status),
            _ => adjust_path(place.name(), status),
        },
    }
}

fn adjust_path(name: &[u8], status: &mut Status) {
    if paths::is_system(name) {
        provided::describe(name, status);
    } else {
        status.device = device_at(name);
    }
}

fn adjust_open(fd: i32, layer: Layer, status: &mut Status) {
    // In the empty arms the device is right already: for the host's main disk, and for a pipe, a socket or a real device.
    match (layer, open::get(fd)) {
        (Layer::Own, Some(open)) if inodes::is_in_volume(open.number()) => status.device = VOLUME_DEVICE,
        (Layer::Own, Some(_)) => {}
        (Layer::Image, _) if !mounts::has_image_in_volume() => status.device = DEVICE,
        (Layer::Kernel, _) if terminal::is_open_as(fd) => terminal::describe(status),
        (Layer::Kernel, _) if !status.is(abi::S_IFDIR) && status.mode() != provided::REGULAR => {}
        // SAFETY: the closure follows no pointer of the program.
        _ => _ = unsafe { on_library_stack(|| adjust_by_path(fd, status)) },
    }
}

#[inline(never)]
fn adjust_by_path(fd: i32, status: &mut Status) {
    let mut text = [0; PATH_MAX];
    let length = match fd {
        abi::AT_FDCWD => super::system::current_folder(&mut text) - 1,
        _ => paths::path_of(fd, &mut text),
    };
    let length = translation::to_name_of(fd, &mut text, length.max(0) as usize);
    let path = &text[..length];
    match path.strip_prefix(b"/memfd:").and_then(|rest| rest.strip_suffix(b" (deleted)")) {
        Some(name) => provided::describe(name, status),
        // In this path, the calling process has the id 0.
        None if path == b"/proc/0/net" => provided::describe(b"/proc/net", status),
        None => adjust_path(path, status),
    }
}
