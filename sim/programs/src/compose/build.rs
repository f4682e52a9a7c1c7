//! Works out the image that a service asks for: its `image`, or its `build` translated into options of a container tool.
//!
//! A service with `build` is always built, as by `docker compose up --build`. A build may use the image of another service, by
//! `service:NAME` in `additional_contexts`, or by that service's `image` in its Dockerfile. That service is then built first, even
//! if it does not run.

use std::time::Duration;

use super::{
    ComposeError, Project,
    dockerfile::Stage,
    fields::{Field, Fields},
    image_settings,
    service::Service,
};
use crate::images::{
    ImageSpec, Pull,
    binds::Binds,
    name,
    tool::{Base, Build},
};

/// The limit on builds for one image. Builds that share their bases could double in number with each service.
const BUILDS_MAX: usize = 256;

/// Returns how to get a service's image. If another service builds the image that it names, it gets that build.
/// `all` holds the services that run, and `defined` also those that do not.
pub(super) fn image_spec(
    service: &Service,
    all: &[&Service],
    defined: &Fields,
    project: &mut Project,
) -> Result<ImageSpec, ComposeError> {
    let name = service.image.clone().unwrap_or_else(|| default_image(service.name.as_str(), project));
    let builders = all.iter().copied().filter(|it| is_built_as(it.name.as_str(), &it.field, &name, project));
    let running = [service].into_iter().chain(builders).find(|it| it.context.is_some());
    let builder = running.map(|it| (it.name.as_str(), &it.field)).or_else(|| idle_builder(&name, defined, project));
    let Some((builder, field)) = builder else {
        return Ok(ImageSpec { name, build: None, pull: pull_policy(service, project)? });
    };
    let mut builds = Builds { defined, project, waiting: Vec::new(), count: 0 };
    Ok(ImageSpec { name, build: Some(builds.read_with_bases(builder, field)?), pull: Pull::Never })
}

/// Finds a service that builds `image` although it is skipped or has no replicas. Compose builds nothing of an inactive profile.
fn idle_builder<'a>(image: &str, defined: &'a Fields, project: &Project) -> Option<(&'a str, &'a Field)> {
    defined.0.iter().find_map(|(service, field)| {
        let mut fields = field.fields().ok()?;
        let is_built = fields.take("build").is_some() && fields.take("profiles").is_none();
        (is_built && is_built_as(service, field, image, project)).then_some((service.as_str(), field))
    })
}

/// Whether Compose would give the build of a service this name: as its `image`, or among the `tags` of its `build`.
fn is_built_as(service: &str, field: &Field, image: &str, project: &Project) -> bool {
    let (settings, default) = (field.to_json(), default_image(service, project));
    let tags = settings["build"]["tags"].as_array().into_iter().flatten().filter_map(|tag| tag.as_str());
    tags.chain([settings["image"].as_str().unwrap_or(&default)]).any(|own| name::is_same(own, image))
}

/// Returns Compose's name for the build of a service that has no `image`.
fn default_image(service: &str, project: &Project) -> String {
    format!("{}-{service}", project.name).to_lowercase()
}

fn pull_policy(service: &Service, project: &mut Project) -> Result<Pull, ComposeError> {
    let mut fields = service.field.fields()?;
    let policy = fields.text("pull_policy")?.unwrap_or_default();
    let period = match policy.as_str() {
        "" | "missing" | "if_not_present" | "build" => return Ok(Pull::IfMissing),
        "never" => return Ok(Pull::Never),
        "always" => Some(Duration::ZERO),
        "daily" => parse_period("1d"),
        "weekly" => parse_period("1w"),
        "refresh" => parse_period(&fields.text("pull_refresh_after")?.unwrap_or_default()),
        other => other.strip_prefix("every_").and_then(parse_period),
    };
    if period.is_none() {
        project
            .notes
            .push(format!("the `pull_policy` {policy:?} of {} is unknown, and taken as `missing`", service.name));
    }
    Ok(period.map_or(Pull::IfMissing, Pull::After))
}

/// Reads a duration such as `1d12h`.
fn parse_period(text: &str) -> Option<Duration> {
    const UNITS: [(char, u64); 5] = [('w', 604_800), ('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];
    let mut seconds = 0_u64;
    for part in text.split_inclusive(char::is_alphabetic) {
        let (count, unit) = UNITS.iter().find_map(|(letter, unit)| Some((part.strip_suffix(*letter)?, unit)))?;
        seconds = seconds.saturating_add(unit.saturating_mul(count.parse().ok()?));
    }
    Some(Duration::from_secs(seconds))
}

/// Reads the builds that one image needs.
struct Builds<'a> {
    defined: &'a Fields,
    project: &'a mut Project,
    /// The services whose builds wait for the one that is being read. This detects cycles.
    waiting: Vec<String>,
    count: usize,
}

impl<'a> Builds<'a> {
    fn read_with_bases(&mut self, service: &str, field: &Field) -> Result<Build, ComposeError> {
        if self.waiting.iter().any(|other| other == service) {
            let circle = self.waiting.join(", ");
            return Err(
                field.error(format!("waits for a circle of builds among {circle}; give one of them another base"))
            );
        }
        self.count += 1;
        if self.count > BUILDS_MAX {
            return Err(field.error(format!("is one of more than {BUILDS_MAX} builds for one image; use fewer bases")));
        }
        self.waiting.push(service.to_owned());
        let mut build = read_build(service, field, self.project)?;
        let stage = self.stage(field)?;
        build.binds = stage.binds;
        // The images that the Dockerfile uses. A context of the same name takes the place of one.
        let mut images = stage.sources;
        for (name, value) in pairs(&mut field.fields()?.map("build")?, "additional_contexts")? {
            images.retain(|image| !name::is_same(image, &name));
            let value = value.unwrap_or_default();
            if let Some((other, field)) = self.builder_of_context(&value, field)? {
                build.bases.push(Base { name, is_context: true, build: self.read_with_bases(other, field)? });
            } else {
                let value = if value.contains(':') { value } else { self.project.path(&value).display().to_string() };
                build.options.push(format!("--build-context={name}={value}"));
            }
        }
        for name in images {
            if let Some((other, field)) = self.builder_of_image(&name)? {
                build.bases.push(Base { name, is_context: false, build: self.read_with_bases(other, field)? });
            }
        }
        if build.pulls && !build.bases.is_empty() {
            // The base was just built locally, so no registry has it.
            build.pulls = false;
            self.project.ignored.entry("build.pull".to_owned()).or_default().insert(service.to_owned());
        }
        self.waiting.pop();
        Ok(build)
    }

    /// The service that builds a value of `additional_contexts`.
    fn builder_of_context(&mut self, value: &str, user: &Field) -> Result<Option<&'a (String, Field)>, ComposeError> {
        if let Some(image) = value.strip_prefix("docker-image://") {
            return self.builder_of_image(image);
        }
        let Some(service) = value.strip_prefix("service:") else { return Ok(None) };
        match self.builders().find(|(name, _)| name == service) {
            None => {
                Err(user
                    .error(format!("has the context {value:?}, and no such service has a `build`; name one that has")))
            }
            found => Ok(found),
        }
    }

    fn builder_of_image(&mut self, image: &str) -> Result<Option<&'a (String, Field)>, ComposeError> {
        // A digest names one exact image, which no build replaces.
        if image.contains('@') || !name::is_valid(image) {
            return Ok(None);
        }
        for builder @ (service, field) in self.builders() {
            // A build that starts `FROM` its own name extends a published image. The name then means the published one.
            if is_built_as(service, field, image, self.project)
                && !self.stage(field)?.sources.iter().any(|it| name::is_same(it, image))
            {
                return Ok(Some(builder));
            }
        }
        Ok(None)
    }

    fn builders(&self) -> impl Iterator<Item = &'a (String, Field)> + use<'a> {
        self.defined.0.iter().filter(|(_, field)| field.fields().is_ok_and(|mut it| it.take("build").is_some()))
    }

    /// Reads the Dockerfile of a service. Returns an empty stage if there is none.
    fn stage(&mut self, field: &Field) -> Result<Stage, ComposeError> {
        let folder = self.project.path(&field.fields()?.map("build")?.text("context")?.unwrap_or_default());
        Ok(image_settings::stage(field, &folder, self.project)?.unwrap_or_default())
    }
}

/// Reads everything of a build except its `additional_contexts`.
fn read_build(service: &str, field: &Field, project: &mut Project) -> Result<Build, ComposeError> {
    let mut fields = field.fields()?.map("build")?;
    fields.discard(&["additional_contexts", "tags"]);
    let context = fields.text("context")?.unwrap_or_default();
    let folder = project.path(&context);
    let url = Some(context).filter(|it| is_url(it));
    let (inline, file) = (fields.text("dockerfile_inline")?, fields.text("dockerfile")?);
    let mut options = Vec::new();
    if url.is_some() {
        options.extend(file.map(|file| format!("--file={file}")));
    } else if inline.is_none() {
        // Where there is a `Containerfile`, the tools do not agree on which file they take.
        let is_named = file.is_some() || folder.join("Containerfile").exists();
        options.extend(
            is_named.then(|| format!("--file={}", image_settings::dockerfile(&folder, file.as_deref()).display())),
        );
    }
    for key in ["target", "network"] {
        options.extend(fields.text(key)?.filter(|it| !it.is_empty()).map(|value| format!("--{key}={value}")));
    }
    for (name, value) in pairs(&mut fields, "args")? {
        let value = value.or_else(|| project.variables.get(&name).cloned());
        options.extend(value.map(|value| format!("--build-arg={name}={value}")));
    }
    if is_on(&mut fields, "no_cache")? {
        options.push("--no-cache".to_owned());
    }
    let pulls = is_on(&mut fields, "pull")?;
    for (name, key) in pairs(&mut fields, "ssh")? {
        options.push(format!("--ssh={name}{}", key.map_or_default(|key| format!("={}", project.path(&key).display()))));
    }
    let mut variables = Vec::new();
    for item in fields.items("secrets")? {
        options.push(secret_flag(&item, &mut variables, project)?);
    }
    // The other keys are about caches, labels and the builder's own limits.
    for (key, _) in fields.0.iter().filter(|(key, _)| !key.starts_with("x-")) {
        project.ignored.entry(format!("build.{key}")).or_default().insert(service.to_owned());
    }
    Ok(Build {
        context: url.unwrap_or_else(|| folder.display().to_string()),
        inline,
        options,
        variables,
        pulls,
        binds: Binds::default(),
        bases: Vec::new(),
    })
}

/// Reads a boolean key. An empty value, which an unset variable leaves, counts as false.
fn is_on(fields: &mut Fields, key: &str) -> Result<bool, ComposeError> {
    let given = fields.take(key).filter(|field| !field.text().is_ok_and(str::is_empty));
    given.map_or(Ok(false), |field| field.flag())
}

fn is_url(context: &str) -> bool {
    !context.starts_with('-') && (context.contains("://") || context.starts_with("git@"))
}

/// Takes a map, or a list of `NAME=VALUE`. A name may stand alone.
fn pairs(fields: &mut Fields, key: &str) -> Result<Vec<(String, Option<String>)>, ComposeError> {
    let Some(field) = fields.take(key) else { return Ok(Vec::new()) };
    if let Ok(map) = field.fields() {
        return Ok(map.0.into_iter().map(|(name, value)| (name, value.text().ok().map(str::to_owned))).collect());
    }
    let pair = |text: &str| {
        text.split_once('=').map_or((text.to_owned(), None), |(name, value)| (name.into(), Some(value.into())))
    };
    field.items()?.iter().map(|item| item.text().map(pair)).collect()
}

fn secret_flag(item: &Field, variables: &mut Vec<(String, String)>, project: &Project) -> Result<String, ComposeError> {
    let mut long_form = if item.is_text() { Fields(vec![("source".to_owned(), item.clone())]) } else { item.fields()? };
    let name = long_form.text("source")?.unwrap_or_default();
    let undefined =
        || item.error(format!("names {name:?}, for which the file's `secrets` have no `file` or `environment`"));
    let mut defined = project.defined.get(&("secrets", name.clone())).ok_or_else(undefined)?.fields()?;
    let source = if let Some(file) = defined.text("file")? {
        format!("src={}", project.path(&file).display())
    } else {
        let variable = defined.text("environment")?.ok_or_else(undefined)?;
        variables.extend(project.variables.values.get(&variable).map(|value| (variable.clone(), value.clone())));
        format!("env={variable}")
    };
    Ok(format!("--secret=id={},{source}", long_form.text("target")?.unwrap_or(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_may_have_several_units() {
        assert_eq!(["1w1d2m", "12", "h"].map(parse_period), [Some(Duration::from_mins(8 * 24 * 60 + 2)), None, None]);
    }

    #[test]
    fn a_mount_is_a_bind_unless_it_has_another_type() {
        let text = "FROM a\nRUN --mount=type=cache,target=/c \\\n --mount=source=/lock,target=/l make\n\
                    RUN --mount=type=bind,target=/all --mount=from=b,target=/b make --mount=nothing";
        let all = Stage::read(text, None, &[].into()).unwrap().binds.all;
        let found: Vec<_> = all.iter().map(|it| (it.offset, it.source.as_ref().and_then(|it| it.to_str()))).collect();
        let second = text.rfind("RUN").unwrap();
        assert_eq!(found, [(7, Some("lock")), (second, Some("")), (second, None)]);
    }

    #[test]
    fn a_build_needs_the_images_of_the_stages_that_it_uses() {
        let text = "ARG BASE=a\nFROM $BASE\nFROM b AS b\nFROM unused AS other\nFROM b\n\
                    COPY --from=0 / /\nRUN --mount=type=bind,from=c,target=/c cat --from=nothing";
        let sources = |target| Vec::from_iter(Stage::read(text, target, &[].into()).unwrap().sources);
        assert_eq!(sources(None), ["a", "b", "c"]);
        assert_eq!(sources(Some("other")), ["unused"]);
    }
}
