//! Reads what a service mounts: volumes, binds, tmpfs, secrets and configs.

use std::{
    collections::BTreeMap,
    ops::Deref,
    path::{Component, Path, PathBuf},
};

use super::{
    ComposeError, Project,
    fields::{Field, Fields},
    names,
    service::Service,
};
use crate::{
    program::ProgramSpec,
    root::{MountSource as Source, MountSpec},
};

/// A mount of a service, with its field for error messages.
#[derive(Debug, Clone)]
pub(super) struct Mount {
    pub(super) spec: MountSpec,
    /// Whether it is a secret or a config, of which each machine has a copy.
    pub(super) is_secret: bool,
    pub(super) field: Field,
}

impl Deref for Mount {
    type Target = MountSpec;

    fn deref(&self) -> &MountSpec {
        &self.spec
    }
}

/// The names of folders that a bind mount leaves out: they are large, and change between runs.
pub(super) const UNCOPIED: [&str; 3] = [".git", ".dacapo", crate::CARRIED_IMAGES];

/// The top-level keys that define files for services, each with the folder in which services get those files.
const FILE_KINDS: [(&str, &str); 2] = [("secrets", "/run/secrets"), ("configs", "/")];

/// Secrets and configs, by their key and their name. Each is read only if a service has it.
pub(super) type FileDefinitions = BTreeMap<(&'static str, String), Field>;

/// Takes the definitions of secrets and configs from the top level of a file.
pub(super) fn take_definitions(top: &mut Fields) -> Result<FileDefinitions, ComposeError> {
    let mut all = FileDefinitions::new();
    for (key, _) in FILE_KINDS {
        all.extend(top.map(key)?.0.into_iter().map(|(name, field)| ((key, name), field)));
    }
    Ok(all)
}

fn source_of(definition: &Field, project: &Project) -> Result<Source, ComposeError> {
    let mut fields = definition.fields()?;
    let source = match (fields.text("file")?, fields.text("content")?, fields.text("environment")?) {
        (Some(file), ..) => Some(project.bind_source(&file)).filter(|file| file.is_file()).map(Source::Bind),
        (_, Some(content), _) => Some(Source::Text(content)),
        (.., variable) => variable.and_then(|name| project.variables.get(&name).cloned()).map(Source::Text),
    };
    fields.discard(&["name", "labels"]);
    fields.finish()?;
    source.ok_or_else(|| definition.error("needs a `file` that exists, a variable that is set, or a `content`"))
}

impl Mount {
    /// Reads the mounts of a service, sorted so that outer ones come first. Of two with one target, the later wins.
    pub(super) fn read_all(service: &mut Fields, project: &Project) -> Result<Vec<Self>, ComposeError> {
        let mut all: Vec<_> = service.items("volumes")?.iter().map(|field| Self::read(field, project)).collect();
        all.extend(service.items("tmpfs")?.iter().map(Self::read_tmpfs));
        // These two keys are only checked and taken out here. `is_read_only` and `inherit` use them.
        service.read("read_only", Field::flag)?;
        service.items("volumes_from")?;
        for (key, folder) in FILE_KINDS {
            all.extend(service.items(key)?.iter().map(|field| Self::read_file(field, key, folder, project)));
        }
        let by_target = all.into_iter().map(|mount| mount.map(|mount| (mount.target.clone(), mount)));
        Ok(by_target.collect::<Result<BTreeMap<_, _>, _>>()?.into_values().collect())
    }

    /// Reads a secret or a config.
    fn read_file(field: &Field, key: &'static str, folder: &str, project: &Project) -> Result<Self, ComposeError> {
        let mut long =
            if field.is_text() { Fields(vec![("source".to_owned(), field.clone())]) } else { field.fields()? };
        let name = long.text("source")?.unwrap_or_default();
        let target = PathBuf::from(folder).join(long.text("target")?.unwrap_or_else(|| name.clone()));
        long.discard(&["uid", "gid", "mode"]);
        long.finish()?;
        let unknown = || field.error(format!("names {name:?}, which the file's `{key}` do not define"));
        let definition = project.defined.get(&(key, name.clone())).ok_or_else(unknown)?;
        let spec = MountSpec { is_read_only: true, ..MountSpec::new(target, source_of(definition, project)?) };
        Ok(Self { spec, is_secret: true, field: field.clone() })
    }

    fn read_tmpfs(field: &Field) -> Result<Self, ComposeError> {
        let text = field.text()?;
        let (target, options) = text.split_once(':').unwrap_or((text, ""));
        Self::checked(with_options(MountSpec::new(target, Source::Memory), options), field)
    }

    fn read(field: &Field, project: &Project) -> Result<Self, ComposeError> {
        if !field.is_text() {
            return Self::checked(long_form(field, project)?, field);
        }
        let spec = match field.text()?.split(':').collect::<Vec<_>>()[..] {
            [target] => MountSpec::new(target, Source::Anonymous),
            [source, target, ref options @ ..] if options.len() < 2 => {
                let is_bind = source.starts_with(['.', '/', '~']);
                let source = if is_bind { Source::Bind(project.bind_source(source)) } else { volume(source, "") };
                with_options(MountSpec::new(target, source), &options.concat())
            }
            _ => return Err(field.error("has too many colons; use SOURCE:TARGET")),
        };
        Self::checked(spec, field)
    }

    fn checked(mut spec: MountSpec, field: &Field) -> Result<Self, ComposeError> {
        // `/dev/null` is bound to hide a file, so an empty file has the same effect.
        if spec.source == Source::Bind("/dev/null".into()) {
            spec.source = Source::Text(String::new());
        }
        if let Source::Bind(path) = &spec.source
            && path.metadata().is_ok_and(|found| !found.is_file() && !found.is_dir())
        {
            return Err(field.error(format!(
                "binds {}, but no socket or device of this machine is in a simulation",
                path.display()
            )));
        }
        if let Source::Volume(path) = &spec.source
            && !path.components().all(|part| matches!(part, Component::Normal(_)))
        {
            return Err(field.error("leads out of its volume; use a relative `subpath` without `..`"));
        }
        spec.target = spec.target.components().collect();
        if !spec.target.has_root() || spec.target.parent().is_none() {
            return Err(field.error("needs a directory below / as its target, such as ./data:/data"));
        }
        Ok(Self { spec, is_secret: false, field: field.clone() })
    }
}

fn long_form(field: &Field, project: &Project) -> Result<MountSpec, ComposeError> {
    let mut long = field.fields()?;
    let kind = long.read("type", |kind| match kind.text()? {
        kind @ ("bind" | "volume" | "tmpfs") => Ok(kind.to_owned()),
        _ => Err(kind.error("cannot be honoured; use `bind`, `volume` or `tmpfs`")),
    })?;
    let mut options = long.map("volume")?;
    let source = match (kind.as_deref(), long.text("source")?) {
        (Some("tmpfs"), _) => Source::Memory,
        (_, None) => Source::Anonymous,
        (Some("bind"), Some(path)) => Source::Bind(project.bind_source(&path)),
        (_, Some(name)) => volume(&name, &options.text("subpath")?.unwrap_or_default()),
    };
    let spec = MountSpec {
        is_read_only: long.read("read_only", Field::flag)? == Some(true),
        copies_image: options.read("nocopy", Field::flag)? != Some(true),
        ..MountSpec::new(long.text("target")?.unwrap_or_default(), source)
    };
    options.discard(&["labels"]);
    options.finish()?;
    long.discard(&["bind", "tmpfs", "consistency"]);
    long.finish().map(|()| spec)
}

/// Applies the options `ro` and `nocopy`. The others concern the real machine: labels, caches, sizes.
fn with_options(spec: MountSpec, options: &str) -> MountSpec {
    let has = |wanted| options.split(',').any(|option| option == wanted);
    MountSpec { is_read_only: has("ro"), copies_image: !has("nocopy"), ..spec }
}

fn volume(name: &str, subpath: &str) -> Source {
    if name.is_empty() {
        return Source::Anonymous;
    }
    Source::Volume(Path::new(&name.replace('/', ":")).join(subpath).components().collect())
}

/// Whether a service has `read_only`.
pub(super) fn is_read_only(service: &Service) -> bool {
    matches!(service.field.fields().and_then(|mut all| all.read("read_only", Field::flag)), Ok(Some(true)))
}

/// Adds to each service the volumes and binds of those that its `volumes_from` names.
pub(super) fn inherit(services: &mut [Service], all: &Fields, project: &Project) -> Result<(), ComposeError> {
    for n in 0..services.len() {
        for field in services[n].field.fields()?.items("volumes_from")? {
            let text = field.text()?;
            // An item is `SERVICE[:MODE]` or `container:NAME[:MODE]`.
            let (name, mode) = match text.split(':').collect::<Vec<_>>()[..] {
                ["container", name, ref mode @ ..] if !matches!(name, "ro" | "rw") => (
                    names::service_of(name, all, project).unwrap_or_default(),
                    mode.first().copied().unwrap_or_default(),
                ),
                _ => text.split_once(':').unwrap_or((text, "")),
            };
            let other = services.iter_mut().find(|other| other.name.as_str() == name);
            let other = other.ok_or_else(|| field.error("names no service that runs; mount a named volume instead"))?;
            // An anonymous volume gets a name, so that both services share it.
            for mount in other.mounts.iter_mut().filter(|mount| mount.source == Source::Anonymous) {
                mount.spec.source = volume(&format!("{name}{}", mount.target.display()), "");
            }
            for mut mount in other.mounts.clone() {
                mount.spec.is_read_only |= mode == "ro";
                if let Err(index) = services[n].mounts.binary_search_by(|own| own.target.cmp(&mount.target))
                    && !mount.is_secret
                    && mount.source != Source::Memory
                {
                    services[n].mounts.insert(index, mount);
                }
            }
        }
    }
    Ok(())
}

/// Fills the mount table of a service that runs in an image. `volumes` are those that the image declares.
pub(super) fn set_for_container(service: &Service, volumes: &[PathBuf], spec: &mut ProgramSpec, project: &mut Project) {
    spec.uncopied.clone_from(&project.uncopied);
    spec.mounts = service.mounts.iter().map(|mount| mount.spec.clone()).collect();
    for mount in &spec.mounts {
        if let Source::Bind(path) = &mount.source
            && path.exists()
        {
            project.files.push(path.clone());
        }
    }
    for target in volumes.iter().map(|target| Path::new("/").join(target)).filter(|it| it.parent().is_some()) {
        if spec.mounts.iter().all(|mount| mount.target != target) {
            // Links may lead two targets to one location. The later mount wins there, so this one goes first.
            spec.mounts.insert(0, MountSpec::new(target, Source::Anonymous));
        }
    }
    if is_read_only(service) {
        spec.mounts.push(MountSpec { is_read_only: true, ..MountSpec::new("/", Source::Image) });
    }
}
