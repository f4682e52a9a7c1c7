//! Chooses what each service runs: its image, or an installed program.
//!
//! A *stand-in* is an installed server that can replace a well-known image, such as `postgres`. A file that can run without
//! images does so, unless images are asked for. Once one service needs its image, the services with a stand-in run their images
//! too, if those are available. What runs instead of an unavailable image is a *substitute*, and no strict campaign passes with one.
//! When a saved plan is replayed, its *pins* name the exact image that each service ran.

use std::{fmt::Write as _, sync::Arc};

use dacapo_core::readable::readable;

use super::{
    ComposeError, ComposeOptions, Project, build, container,
    fields::{Field, Fields},
    first_start,
    images::StandIn,
    installed,
    service::Service,
};
use crate::{
    images::{self, ImageSpec, Lack, Locations, ResolvedImage, Sources, tool},
    program::{Program, ProgramSpec},
    system::CodeSpec,
};

/// What is reported about the choice afterwards.
#[derive(Debug, Clone, Default)]
pub(super) struct ChoiceReport {
    /// A line for each service, which says what it runs.
    pub(super) lines: Vec<String>,
    /// A sentence for each substitute.
    pub(super) substitutes: Vec<String>,
    pub(super) places: Locations,
}

/// What a service can run without an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fallback {
    Command,
    StandIn,
    /// The stand-in program with this name is not installed.
    NotInstalled(&'static str),
    Nothing,
}

impl Fallback {
    fn of(service: &Service, project: &Project) -> Self {
        if service.ours.command.is_some() || service.ours.entrypoint.is_some() || !has_image(service) {
            return Self::Command;
        }
        let image = service.image.as_deref().filter(|_| service.context.is_none());
        let stand_in = image.and_then(|image| StandIn::of(image, &project.search));
        match stand_in {
            Some(Ok(_)) => Self::StandIn,
            Some(Err(program)) => Self::NotInstalled(program),
            None => Self::Nothing,
        }
    }

    fn can_run(self) -> bool {
        matches!(self, Self::Command | Self::StandIn)
    }
}

fn has_image(service: &Service) -> bool {
    service.image.is_some() || service.context.is_some()
}

/// Makes a program of each service. `defined` and `ours` are the file's `services` and `x-dacapo`.
pub(super) fn programs(
    services: &[&Service],
    defined: &Fields,
    ours: &mut Fields,
    options: &ComposeOptions,
    project: &mut Project,
) -> Result<(Vec<Program>, ChoiceReport), ComposeError> {
    let wants_images = ours.read("images", Field::flag)? == Some(true) || options.images;
    let places = places(ours, options, project)?;
    let fallbacks: Vec<_> = services.iter().map(|it| Fallback::of(it, project)).collect();
    let needs_images = !places.archives.is_empty() || !fallbacks.iter().all(|it| it.can_run());
    let mut finder = Finder { options, places: &places, sources: None, known: Vec::new() };
    let (mut programs, mut lines, mut missing) = (Vec::new(), Vec::new(), Vec::new());
    let mut substitutes = Vec::new();
    for (&service, fallback) in services.iter().zip(fallbacks) {
        let is_wanted = match &options.pins {
            Some(pins) => pins.contains_key(service.name.as_str()) || !fallback.can_run(),
            None => (wants_images && has_image(service)) || (needs_images && fallback != Fallback::Command),
        };
        let image_spec = is_wanted.then(|| build::image_spec(service, services, defined, project)).transpose()?;
        // Other operating systems simulate nothing, so they need no image.
        if is_wanted && (options.is_outline || cfg!(not(target_os = "linux"))) {
            programs.push(container::outline(service, project));
            continue;
        }
        // The last two arms go on to the installed program.
        match image_spec.map(|image_spec| (finder.find(service, &image_spec), image_spec)) {
            Some((Ok(ResolvedImage { image, origin, failed_pull }), ImageSpec { name, .. })) => {
                if let Some(reason) = failed_pull {
                    substitutes.push(substitution(service, &format!("an earlier {name}"), &reason));
                }
                programs.push(container::program(service, Arc::clone(&image), project)?);
                lines.push(format!(
                    "{} runs the image {} ({:.12}), {origin}",
                    service.name,
                    image.pin.name,
                    images::key(&image.pin)
                ));
                continue;
            }
            Some((Err(Lack::Broken(reason)), _)) => {
                return Err(service.field.error(format!("has no usable image: {reason}")));
            }
            Some((Err(Lack::Missing(reason)), image_spec))
                if wants_images || options.pins.is_some() || !fallback.can_run() =>
            {
                missing.push(Missing { service, fallback, image_spec, why: reason });
                continue;
            }
            Some((Err(Lack::Missing(reason)), ImageSpec { name, .. })) => {
                substitutes.push(substitution(service, &format!("an installed program in place of {name}"), &reason));
            }
            None => {}
        }
        let program = installed::program(service, project)?;
        lines.push(installed_line(service, &program.spec, fallback));
        programs.push(program);
    }
    finder.sources.iter().for_each(Sources::trim);
    if !missing.is_empty() {
        let offered = finder.sources.as_ref().map_or_default(Sources::names);
        return Err(ComposeError(if options.pins.is_some() && !options.renews {
            missing_pins_error(&missing, options)
        } else {
            missing_images_error(&missing, &offered)
        }));
    }
    first_start::choose(services, &mut programs, project)?;
    project.notes.extend(substitutes.iter().cloned());
    Ok((programs, ChoiceReport { lines, substitutes, places }))
}

/// Says in one line what a service runs, and why. A container tool prints its reason last, after its progress.
fn substitution(service: &Service, what: &str, why: &str) -> String {
    let mut lines = why.lines().map(|line| line.trim_start_matches([' ', '|'])).filter(|line| !line.is_empty());
    let failure = lines.next().unwrap_or_default();
    let reason = lines.next_back().map_or_default(|reason| format!(" ({reason})"));
    format!(
        "{} runs {what}, since {failure}{reason}; let the container tool get the image, or name an archive that has it",
        service.name
    )
}

fn places(ours: &mut Fields, options: &ComposeOptions, project: &Project) -> Result<Locations, ComposeError> {
    let mut archives = options.archives.clone();
    for item in ours.items("images_from")? {
        archives.push(project.path(item.text()?));
    }
    // A plan may be replayed on a machine without the archives that it was found with.
    archives.retain(|path| options.pins.is_none() || path.exists());
    let value = |name: &str| project.variables.values.get(name).filter(|it| !it.is_empty()).cloned();
    Ok(Locations { archives, tool: value(tool::VARIABLE), path: value("PATH").unwrap_or_default() })
}

/// Fetches each image once.
struct Finder<'a> {
    options: &'a ComposeOptions,
    places: &'a Locations,
    sources: Option<Sources>,
    known: Vec<(ImageSpec, ResolvedImage)>,
}

impl Finder<'_> {
    fn find(&mut self, service: &Service, image_spec: &ImageSpec) -> Result<ResolvedImage, Lack> {
        let sources = match &mut self.sources {
            Some(sources) => sources,
            none => none.insert(Sources::new(self.places.clone()).map_err(|error| Lack::Broken(error.to_string()))?),
        };
        if let Some(pins) = self.options.pins.as_ref().filter(|_| !self.options.renews) {
            let unpinned = || Lack::Missing("the plan was found without it".to_owned());
            return sources.pinned(pins.get(service.name.as_str()).ok_or_else(unpinned)?);
        }
        if let Some((_, found)) = self.known.iter().find(|(other, _)| other == image_spec) {
            return Ok(found.clone());
        }
        sources.current(image_spec).inspect(|found| self.known.push((image_spec.clone(), found.clone())))
    }
}

/// Says which installed program a service runs. It names only the program, since its arguments may hold secrets.
fn installed_line(service: &Service, spec: &ProgramSpec, fallback: Fallback) -> String {
    let what = match (&service.image, &spec.code) {
        (Some(image), _) if fallback == Fallback::StandIn => format!("program in place of {image}"),
        (_, CodeSpec::Command(words)) => words.iter().find(|word| !word.contains('=')).cloned().unwrap_or_default(),
        (_, code) => code.to_string(),
    };
    format!("{} runs the installed {what}", service.name)
}

struct Missing<'a> {
    service: &'a Service,
    fallback: Fallback,
    image_spec: ImageSpec,
    why: String,
}

/// Formats the error for all unavailable images, with the ways to fix it. `offered` holds the names in the archives.
fn missing_images_error(missing: &[Missing<'_>], offered: &[String]) -> String {
    let mut reasons: Vec<&str> = missing.iter().map(|it| it.why.as_str()).collect();
    reasons.dedup();
    let (mut text, mut lines) = (format!("images are missing, and {}", reasons.join("\n")), String::new());
    for Missing { service, fallback, image_spec, .. } in missing {
        let what = if image_spec.build.is_some() { "is built as the image" } else { "has the image" };
        let _ = write!(text, "\n  {}", service.field.error(format!("{what} {}", image_spec.name)));
        let _ = match fallback {
            Fallback::NotInstalled(program) => write!(text, "; {program} could run in its place, but is not installed"),
            Fallback::Nothing => {
                write!(lines, "\n    {}:\n      x-dacapo:\n        {}", service.name, installed::suggest_line(service))
            }
            Fallback::Command | Fallback::StandIn => write!(text, "; it does without, unless images are asked for"),
        };
    }
    if !offered.is_empty() {
        let _ = write!(text, "\nThe archives have: {}", offered.join(", "));
    }
    text += "\nTo run the images, let docker, podman or buildah get them, or name a file of `docker save`: with --images-from FILE, \
             or as `images_from` under the file's `x-dacapo`.";
    if lines.is_empty() {
        return text;
    }
    format!(
        "{text}\nTo run installed programs instead, name them, there or in a second file:\n\n  services:{lines}\n\nWith `skip: true` \
         in that place, a service is left out."
    )
}

fn missing_pins_error(missing: &[Missing<'_>], options: &ComposeOptions) -> String {
    let line = |Missing { service, image_spec, why: reason, .. }: &Missing<'_>| {
        let pin = options.pins.as_ref().and_then(|pins| pins.get(service.name.as_str()));
        let image =
            pin.map_or(image_spec.name.clone(), |pin| format!("{} ({:.12})", readable(&pin.name), images::key(pin)));
        format!("{} needs {image}: {reason}", service.name)
    };
    format!(
        "the images of this plan are not here:\n  {}\nName an archive that has them with `replay --images-from FILE`; `sim --report DIR \
         --report-images` writes one. Or run the plan with today's images, by `replay --images`.",
        missing.iter().map(line).collect::<Vec<_>>().join("\n  ")
    )
}
