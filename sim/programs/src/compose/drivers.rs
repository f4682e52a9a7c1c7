//! Handles named volumes whose `driver_opts` make them a bind mount or a tmpfs.
//!
//! Such a volume is shared like any other. One that binds a folder begins with a copy of it; if there is nothing to copy, it begins
//! with the image's files, as in Docker. A tmpfs is emptied at each start if only one container mounts it. Any other volume, such
//! as one on NFS, is treated as an ordinary volume, with a note.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use super::{ComposeError, Project, fields::Fields, obstacles, service::Service};
use crate::{
    bound::bound_entries,
    program::{Program, ProgramSpec},
    root::{MountSource, MountSpec, below},
};

/// What backs each such volume, by its name.
pub(super) type Devices = BTreeMap<String, Device>;

#[derive(Debug, Clone)]
pub(super) enum Device {
    Folder(PathBuf),
    Memory,
}

/// Reads the `volumes` at the top of a file.
pub(super) fn read(volumes: Fields, project: &mut Project) -> Result<Devices, ComposeError> {
    let mut devices = Devices::new();
    for (name, field) in volumes.0 {
        let mut volume = field.fields()?;
        if let Some(device) = device_of(&field.to_json(), project) {
            volume.discard(&["driver", "driver_opts"]);
            devices.insert(name.clone(), device);
        }
        volume.ignore(&["driver", "driver_opts", "external", "labels", "name"], &name, &mut project.ignored);
        volume.finish()?;
    }
    Ok(devices)
}

fn device_of(volume: &serde_json::Value, project: &Project) -> Option<Device> {
    if !matches!(volume["driver"].as_str(), None | Some("" | "local")) {
        return None;
    }
    let option = |key: &str| volume["driver_opts"][key].as_str().filter(|text| !text.is_empty());
    if !option("o").unwrap_or_default().split(',').any(|flag| matches!(flag.trim(), "bind" | "rbind")) {
        return (option("type")? == "tmpfs").then_some(Device::Memory);
    }
    let folder = project.bind_source(option("device")?);
    obstacles::unbindable(&folder).is_none().then_some(Device::Folder(folder))
}

/// Rewrites the mounts of these volumes. The programs must already have their machines.
pub(super) fn apply(services: &[Service], programs: &mut [Program], project: &mut Project) {
    for (name, device) in project.devices.clone() {
        // Each mount of the volume, as (index of its service, mount, path within the volume).
        let mut mounts = Vec::new();
        for (n, service) in services.iter().enumerate() {
            mounts.extend(service.mounts.iter().filter_map(|mount| Some((n, &mount.spec, subpath(mount, &name)?))));
        }
        match (device, &mounts[..]) {
            (_, []) => {}
            (Device::Folder(folder), _) => {
                if bound_entries(&folder).is_ok_and(|entries| !entries.is_empty()) {
                    for (n, mount, subpath) in mounts {
                        bind(&mut programs[n].spec, mount, below(&folder, subpath));
                    }
                }
                project.files.push(folder);
            }
            (Device::Memory, &[(n, mount, _)]) if services[n].replicas == 1 && programs[n].spec.root.is_some() => {
                replace(&mut programs[n].spec, mount, MountSource::Memory);
            }
            (Device::Memory, _) => {
                project.ignored.entry("driver_opts".to_owned()).or_default().insert(name);
            }
        }
    }
}

/// Returns the path within `volume` that a mount shows, or `None` if it mounts something else.
fn subpath<'a>(mount: &'a MountSpec, volume: &str) -> Option<&'a Path> {
    let MountSource::Volume(path) = &mount.source else { return None };
    path.strip_prefix(volume).ok()
}

fn bind(spec: &mut ProgramSpec, mount: &MountSpec, folder: PathBuf) {
    // The first installed program that mounts a volume holds it for all others.
    if spec.root.is_none() && spec.volumes.contains(&mount.target) {
        // The folder must be copied before whatever is copied into it.
        let inner = spec.copies.iter().take_while(|(target, _)| !target.starts_with(&mount.target)).count();
        spec.copies.insert(inner, (mount.target.clone(), folder));
    } else {
        replace(spec, mount, MountSource::Bind(folder));
    }
}

fn replace(spec: &mut ProgramSpec, mount: &MountSpec, source: MountSource) {
    if let Some(own) = spec.mounts.iter_mut().find(|own| own.target == mount.target && own.source == mount.source) {
        own.source = source;
    }
}
