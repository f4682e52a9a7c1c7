//! The command lines of `sim` and `replay`, and the flags that describe a run, which `shrink` and `blame` take too.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use clap::{ArgGroup, Args};
use dacapo_campaign::{
    seed::Seed,
    subject::{
        Subject,
        profile::{self, ShapeArguments},
        programs::{CARRIED_IMAGES, ImageChoice, Pins, ProgramArguments, Programs},
        project,
    },
};
use dacapo_harness::campaigns::partition::Partition;
use dacapo_terminal::{Terminal, arguments::duration, exit::Usage};

use crate::{arguments::EngineName, diagnose::arguments::PlanArguments, past::recorded::FromArguments};

/// What a seed stands for: who is simulated, with which requests and faults.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("own").args(["services", "compose", "program"]).multiple(true))]
pub(crate) struct RunArguments {
    /// Simulate your own services: the Lua scripts in this directory
    #[arg(long, value_name = "DIR", requires = "asking")]
    services: Option<PathBuf>,
    /// The requests to send to your services or programs and the invariants to check, in Lua
    #[arg(long, value_name = "FILE.lua", requires = "own")]
    workload: Option<PathBuf>,
    /// Which faults to inject, and how many; see `dacapo list profiles` [default: swarm; for your services on a bus, most
    /// seeds are lighter]
    #[arg(long)]
    profile: Option<String>,
    /// What differs from the profile
    #[command(flatten)]
    shape: ShapeArguments,
    #[command(flatten)]
    recorded: FromArguments,
    /// Programs instead of services
    #[command(flatten)]
    programs: ProgramArguments,
}

impl RunArguments {
    /// Returns the name of the profile, with the modifiers that flags add to it.
    pub(crate) fn profile(&self) -> String {
        self.shape.profile_name(self.profile.as_deref().unwrap_or(profile::DEFAULT))
    }

    /// Returns the profile's name for this subject. What no flag sets comes from the workload, and from the compose files
    /// unless a profile is named.
    pub(crate) fn profile_of(&self, subject: &Subject) -> anyhow::Result<String> {
        let name = self.shaped_profile_of(subject)?;
        // Programs have `--without` in the name of their scenario, since it may apply to only one of them.
        if subject.is_programs() {
            return Ok(name);
        }
        // `--faults` lets a team try a kind that its workload leaves out.
        let of_workload = if profile::named_kinds(&name).is_empty() { project::excluded(subject) } else { Vec::new() };
        profile::with_exclusions(name, &[of_workload, self.programs.without.clone()].concat())
    }

    /// Returns the profile's name with the size and the faults of a run, but without the effect of `--without`.
    fn shaped_profile_of(&self, subject: &Subject) -> anyhow::Result<String> {
        let mut shape = self.shape.clone();
        // A profile's name may carry modifiers already, as in `swarm:operations=50`.
        let base = self.profile.as_deref().unwrap_or(profile::DEFAULT);
        if !base.contains(":operations=") {
            shape.operations = shape.operations.or(project::operations(subject)?);
        }
        if base != profile::DEFAULT {
            return Ok(shape.profile_name(base));
        }
        let composed = subject.compose_settings().shape;
        let faults = if shape.faults.is_empty() { composed.faults } else { shape.faults };
        let (operations, lasting) = (shape.operations.or(composed.operations), shape.lasting.or(composed.lasting));
        let name = ShapeArguments { customers: shape.customers, operations, lasting, faults }.profile_name(base);
        // Most seeds of the user's own services are lighter by default, but not if `--profile` names the default profile.
        let no_light_seeds = self.profile.is_some() && subject.has_own_services();
        Ok(if no_light_seeds { format!("{name}:{}", profile::NO_LIGHT_SEEDS) } else { name })
    }

    /// The scenario of `--services`, `--program` or `--compose`, if one of them is given.
    pub(crate) fn own_subject(&self) -> anyhow::Result<Option<Subject>> {
        match (&self.services, &self.workload) {
            (Some(services), workload) if self.programs.with_bus.is_some() => {
                let programs = ProgramArguments { services: Some(services.clone()), ..self.programs.clone() };
                Ok(Some(Programs::new(programs, workload.clone()).into()))
            }
            (Some(_), _) if self.programs.has_programs() => {
                Err(Usage::error("--services cannot be used with programs that have no bus; add --with-bus"))
            }
            (Some(services), workload) => Subject::scripts(services, workload.as_deref()).map(Some),
            (None, workload) => {
                Ok(self.programs.has_programs().then(|| Programs::new(self.programs.clone(), workload.clone()).into()))
            }
        }
    }

    /// Whether the flags change the scenario of a saved plan.
    pub(crate) fn changes_scenario(&self) -> bool {
        let others = ProgramArguments { images: false, images_from: Vec::new(), ..self.programs.clone() };
        self.services.is_some() || others.has_programs() || others.are_additions()
    }

    /// Chooses the images for the saved plan in `file`, which has these pins. A report may carry the images beside the plan.
    pub(crate) fn images_for(&self, pins: Pins, file: &Path) -> anyhow::Result<ImageChoice> {
        let mut archives: Vec<PathBuf> = self.programs.images_from.iter().map(PathBuf::from).collect();
        if let Some(missing) = archives.iter().find(|path| !path.exists()) {
            return Err(Usage::error(format!("--images-from: {} does not exist; correct the path", missing.display())));
        }
        let carried = [file.with_file_name(CARRIED_IMAGES), file.with_file_name("repeat").join(CARRIED_IMAGES)];
        archives.extend(carried.into_iter().filter(|it| it.is_dir()));
        let renews_pins = self.programs.images;
        // With `--images`, a plan without pins gets images for all its services.
        let uses_all_images = renews_pins && pins.is_empty();
        Ok(ImageChoice { pins: (!uses_all_images).then_some(pins), renews_pins, archives, is_outline: false })
    }

    /// Returns the subject of a saved plan, whose scenario is named `saved`, as the flags change it.
    pub(crate) fn saved_subject(&self, terminal: &Terminal, saved: &str) -> anyhow::Result<Subject> {
        let subject = self.own_subject()?.map_or_else(|| Subject::parse(saved), Ok)?;
        if !subject.is_programs() && !self.programs.without.is_empty() {
            return Err(Usage::error(
                "--without applies to a seed, and a saved plan has its faults; use `replay --without-fault N`",
            ));
        }
        self.recorded.applied_to(terminal, subject.with_flags(&self.programs)?)
    }

    /// Chooses the subject of a seed: the first of the flags' own, the one that is `named`, the current folder's.
    /// Only a planted bug falls back to the example.
    pub(crate) fn subject(&self, terminal: &Terminal, named: Option<&str>, has_bug: bool) -> anyhow::Result<Subject> {
        const NO_SERVICES: &str = "--test needs services to ask, and no compose file is in this directory or above it; \
                                   add --compose FILE or --program NAME=COMMAND";
        let subject = match (self.own_subject()?, named) {
            (Some(own), _) => own,
            (None, Some(name)) => Subject::parse(name)?,
            (None, None) if self.programs.test.is_some() => {
                project::of_compose_files(&self.programs.env_file)?.ok_or_else(|| Usage::error(NO_SERVICES))?
            }
            (None, None) => {
                let project = project::detect(&self.programs.env_file)?;
                project.or_else(|| has_bug.then(Subject::example)).ok_or_else(project::missing)?
            }
        };
        let mut flags = self.programs.clone();
        if !subject.is_programs() {
            // For services, `--without` is part of the profile instead.
            flags.without.clear();
        }
        let subject = subject.with_flags(&flags)?;
        subject.print_intro(terminal)?;
        self.recorded.applied_to(terminal, subject)
    }
}

/// How many runs are made at the same time.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct Jobs {
    /// How many runs to make at the same time [default: the number of cores]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
}

impl Jobs {
    /// Returns the number of parallel runs.
    pub(crate) fn count(self) -> usize {
        self.jobs.map_or_else(|| thread::available_parallelism().map_or(1, usize::from), |jobs| jobs as usize)
    }
}

/// `sim`
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub(crate) struct SimArguments {
    /// A built-in scenario; see `dacapo list scenarios` [default: this directory's project of `dacapo new`, or its
    /// compose file if there is a test]
    pub(super) scenario: Option<String>,
    /// How many seeds to run, or how many trials of a test [default: 100; all trials of a test; 1 with --seed; at most
    /// 10000 with --until-covered]
    ///
    /// The trials of changed routes come first, except with --strict, --seed or --partition.
    #[arg(short = 'n', long, value_name = "N", conflicts_with = "time", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) seeds: Option<u64>,
    /// The first seed: decimal, hexadecimal with 0x, or a commit hash. Alone, it runs only that seed.
    ///
    /// With a test, it is the number of a trial, and a commit hash has no effect.
    #[arg(long)]
    pub(super) seed: Option<Seed>,
    /// Run for this long, such as 90s, 15m or 2h, instead of a number of seeds or trials
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(super) time: Option<Duration>,
    /// Stop when every coverage mark was reached and the last SEEDS seeds (50 if left out) showed nothing new
    #[arg(long, value_name = "SEEDS", num_args = 0..=1, default_missing_value = "50", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) until_covered: Option<u64>,
    /// The engine that simulates the bus and its services; not for programs
    #[arg(long, value_enum, default_value = "both", conflicts_with = "hosts")]
    pub(super) engine: EngineName,
    #[command(flatten)]
    pub(super) jobs: Jobs,
    /// Continue after the first failure. The trials of a test always do
    #[arg(long)]
    pub(super) keep_going: bool,
    /// End as inconclusive (exit code 3) for a gap: something that should have been tested, and was not.
    ///
    /// With a test, that is a route that is untested or could not be raced, a finding that is in doubt, or what --seeds
    /// or --time left out. Without one, it is for example a handler or a route that is never called, or a program that
    /// is not ready in time. The line `-- sim: --strict` in a workload sets this flag.
    #[arg(long)]
    pub(super) strict: bool,
    /// Print the details too: each finding in full, faults by kind, checks by property, coverage marks
    #[arg(short, long = "stats")]
    pub(super) verbose: bool,
    /// Write the campaign as a page (index.html) into this directory, with all counters. Each failure comes with its plans,
    /// recording and picture, and the files needed to run it elsewhere
    #[arg(long, value_name = "DIR")]
    pub(super) report: Option<PathBuf>,
    /// Also put the container images of failures into the report, with any secrets that they contain
    #[arg(long, requires = "report")]
    pub(super) report_images: bool,
    /// Write the result as XML for CI servers, with a test case for each property
    #[arg(long, value_name = "FILE")]
    pub(super) junit: Option<PathBuf>,
    /// Run every plan twice, and fail if the two runs differ
    #[arg(long)]
    pub(super) verify: bool,
    /// Do not shrink the first failing plan
    #[arg(long)]
    pub(super) no_shrink: bool,
    /// Shrink every failing plan, not only the first, and small trials too
    #[arg(long, conflicts_with = "no_shrink")]
    pub(super) shrink_all: bool,
    /// The directory in which failures are saved
    #[arg(long, value_name = "DIR", default_value = dacapo_campaign::bugs::DIRECTORY)]
    pub(super) bugs: PathBuf,
    /// Plant this bug and see it found; needs a build with `--features planted-bugs`
    #[arg(long, value_name = "NAME")]
    pub(super) bug: Option<String>,
    /// Run only this share of the seeds or trials, such as 3/16. The report goes below --report or .dacapo/partitions,
    /// and `dacapo bugs merge` merges the reports
    #[arg(long, value_name = "K/N", conflicts_with = "until_covered")]
    pub(super) partition: Option<Partition>,
    #[command(flatten)]
    pub(super) run: RunArguments,
}

/// `replay`
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct ReplayArguments {
    /// Stop at this step, and print the last records before it
    #[arg(long, value_name = "STEP")]
    pub(super) until: Option<u64>,
    /// Hold the run to debug it: at the violation, a time (2.5s) or a step. You can then run a command inside a host,
    /// copy its disk or attach gdb
    #[arg(long, value_name = "WHEN", num_args = 0..=1, default_missing_value = "violation", conflicts_with_all = ["until", "verify"])]
    pub(super) hold: Option<String>,
    /// Leave out fault N of the plan; repeatable
    #[arg(long, value_name = "N")]
    pub(super) without_fault: Vec<u32>,
    /// Leave out operation N of the plan, and those that wait for it; repeatable
    #[arg(long, value_name = "N")]
    pub(super) without_operation: Vec<u64>,
    /// Run the original plan of a bug, not the smallest one
    #[arg(long)]
    pub(super) as_found: bool,
    /// Print every record of the run, or write them to FILE as JSON Lines
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    pub(super) trace: Option<String>,
    /// Run the plan twice, and fail if the two runs differ
    #[arg(long)]
    pub(super) verify: bool,
    /// Record the run and open it in the viewer
    #[arg(long, conflicts_with = "until")]
    pub(super) view: bool,
    /// The address of that viewer, on this machine's loopback [default: a free port]
    #[arg(long, value_name = "ADDR", value_parser = crate::arguments::address, requires = "view")]
    pub(super) listen: Option<SocketAddr>,
    /// Print all counters: faults by kind, checks by property, coverage marks
    #[arg(short, long = "stats")]
    pub(super) verbose: bool,
    #[command(flatten)]
    pub(super) plan: PlanArguments,
    /// With --hold, do this instead of asking: `exec HOST COMMAND`, `copy HOST DIR` or `gdb HOST`
    #[arg(last = true, requires = "hold", help_heading = None)]
    pub(super) action: Vec<String>,
}
