//! Creates the named pipes of an image on each container's disk. In the image's own folder, all runs would share them.

use std::{fs, io, path::Path};

use dacapo_preload::abi::S_IFIFO;

use super::{Disk, owners::Owner, view::View};
use crate::root::{Attributes, MountSource, MountSpec, Pipe, Root};

impl View {
    /// Creates the pipes that no mount hides.
    pub(super) fn put_pipes(&self, disk: &mut Disk, image: &Root, mounts: &[MountSpec]) -> io::Result<()> {
        // Images that version 0.2 unpacked have no list of pipes.
        let Ok(list) = fs::read(image.pipes_file()) else { return Ok(()) };
        let mut hidden = vec!["/dev".into()];
        for mount in mounts.iter().filter(|mount| !shows_image(mount)) {
            hidden.push(self.resolve(disk, &mount.target)?);
        }
        for Pipe { path, attributes } in serde_json::from_slice::<Vec<Pipe>>(&list)? {
            let (path, Attributes { user, group, mode, modified }) = (Path::new(&path), attributes);
            if hidden.iter().any(|folder| path.starts_with(folder)) {
                continue;
            }
            self.ensure(disk, path.parent().unwrap_or(path), true)?;
            let owner = Owner { user, group, mode: S_IFIFO | mode, origin: 0 };
            disk.make_owned(&self.on_disk(path), (owner, modified.clamp(0, u32::MAX.into())), &[])?;
        }
        Ok(())
    }
}

fn shows_image(mount: &MountSpec) -> bool {
    mount.copies_image && matches!(mount.source, MountSource::Image | MountSource::Volume(_) | MountSource::Anonymous)
}
