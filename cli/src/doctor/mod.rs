//! `dacapo doctor`: checks whether this machine, this build and these settings are fit for simulations and for a bus.
//!
//! It changes nothing. A bus may be running meanwhile. The verdict comes first. Without any setting of a bus, people see
//! only the checks of the simulator, and errors.

mod database;
mod disk;
mod reach;
mod simulator;
mod store;

use dacapo_backends::{clock::SystemClock, location, server::Room};
use dacapo_campaign::{
    output::provenance::Provenance,
    running::{CampaignConfig, run_seed},
    seed::Seed,
    subject::Subject,
};
use dacapo_core::{WallTime, hooks::Clock as _, planted};
use dacapo_harness::Tester;
use dacapo_picture::calendar;
use dacapo_terminal::{Terminal, bad, exit::Exit, faint, good, strong};
use serde::Serialize;

use crate::{
    arguments::{DoctorArguments, VERSION},
    settings::{self, Origin, SettingValue, Settings},
};

/// The year 2025: an earlier time means that the clock was never set.
const CLOCK_MIN: WallTime = WallTime(1_735_689_600_000_000);
/// The seed that is run twice, to compare fingerprints.
const SEED: Seed = Seed(1);
/// The checks that matter even without a bus.
const SIM_CHECKS: [&str; 6] = ["build", "space", "bugs", "determinism", "programs", "images"];

/// The result of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Health {
    Good,
    /// A warning: it will work, with the restriction that the finding's sentence names.
    Mind,
    /// It will not work.
    Bad,
}

#[derive(Debug, Serialize)]
struct Finding {
    check: &'static str,
    health: Health,
    sentence: String,
}

impl Finding {
    fn new(check: &'static str, health: Health, sentence: impl Into<String>) -> Self {
        Self { check, health, sentence: sentence.into() }
    }
}

#[derive(Serialize)]
struct Setting<'a> {
    name: &'a str,
    #[serde(flatten)]
    setting: &'a SettingValue,
}

/// Prints the verdict, the results of the checks, and the settings.
pub(crate) fn run(terminal: &Terminal, arguments: &DoctorArguments) -> anyhow::Result<Exit> {
    let settings = settings::read(&arguments.settings)?;
    for (name, setting) in &settings.shown {
        terminal.object("setting", &Setting { name, setting });
    }
    let address = settings.db.as_deref().map(location::address).transpose()?.flatten();
    let store_findings = match &address {
        Some(address) => database::findings(address, &settings)?,
        None => {
            [sqlite, store::store, store::permissions, disk::syncs, disk::space].map(|check| check(&settings)).into()
        }
    };
    let checks = [
        check_descriptors,
        check_clock,
        reach::check_exposure,
        reach::check_tokens,
        reach::check_port,
        reach::check_certificate,
        reach::check_origins,
        reach::check_collector,
        check_planted_bugs,
        check_determinism,
        simulator::check_programs,
        simulator::check_images,
    ];
    let mut findings = vec![check_build(&settings)];
    findings.extend(store_findings);
    findings.extend(store::check_backup(&settings));
    findings.extend(checks.iter().map(|check| check(&settings)));
    for finding in &findings {
        terminal.object("finding", finding);
    }
    let has_bus = settings.shown.values().any(|setting| setting.origin != Origin::Default);
    findings.retain(|finding| has_bus || finding.health == Health::Bad || SIM_CHECKS.contains(&finding.check));
    terminal.sentence(verdict(&findings, has_bus));
    terminal.line("");
    for finding in &findings {
        let word = match finding.health {
            Health::Good => good("ok   "),
            Health::Mind => strong("warn "),
            Health::Bad => bad("error"),
        };
        terminal.line(format_args!("{word}  {:<12} {}", finding.check, finding.sentence));
    }
    terminal.line("");
    if has_bus {
        for (name, SettingValue { value, origin }) in &settings.shown {
            terminal.line(format_args!("       {name:<36} {:<24} {}", value.to_string(), faint(origin)));
        }
    } else {
        terminal.sentence(faint("With --db or --config, this also shows the checks and settings of `dacapo serve`."));
    }
    Ok(if findings.iter().any(|finding| finding.health == Health::Bad) { Exit::Failed } else { Exit::Passed })
}

/// Says whether the machine is ready, and names the checks that need attention.
fn verdict(findings: &[Finding], has_bus: bool) -> String {
    let named = |health| findings.iter().filter(|it| it.health == health).map(|it| it.check).collect::<Vec<_>>();
    let (errors, warnings) = (named(Health::Bad), named(Health::Mind));
    if !errors.is_empty() {
        return format!("{}: see the errors of {}", bad("not ready"), errors.join(", "));
    }
    let ready = match (has_bus, warnings.contains(&"programs")) {
        (true, _) => format!("{}: this machine can run a bus with these settings", good("ready")),
        (false, false) => format!("{}: this machine can simulate programs", good("ready")),
        (false, true) => format!("{}: this machine cannot simulate every program", strong("partly ready")),
    };
    match warnings[..] {
        [] => ready,
        [check] => format!("{ready}; the check `{check}` below has a warning"),
        _ => format!("{ready}; the checks `{}` below have warnings", warnings.join("`, `")),
    }
}

fn check_build(_: &Settings) -> Finding {
    let kind = if cfg!(debug_assertions) { "with debug assertions" } else { "without debug assertions" };
    let sentence = format!("dacapo {VERSION} {kind}; this directory: {}", Provenance::here());
    Finding::new("build", Health::Good, sentence)
}

fn sqlite(_: &Settings) -> Finding {
    Finding::new("sqlite", Health::Good, format!("version {}, part of this binary", dacapo_backends::sqlite::version()))
}

fn check_descriptors(settings: &Settings) -> Finding {
    let wanted = settings.limits.connections_max;
    let room = Room::make(wanted);
    let (health, sentence) = match room.files {
        None => (Health::Good, "no limit on open files".to_owned()),
        Some(files) if room.connections < wanted => {
            let fit = room.connections;
            let sentence = format!(
                "a process may open {files} files, enough for {fit} connections, but connections_max is {wanted}; for more \
                 instances, raise the hard limit (`ulimit -Hn`, or LimitNOFILE of a systemd unit)"
            );
            (Health::Mind, sentence)
        }
        Some(files) => (Health::Good, format!("{files} open files, enough for {wanted} connections")),
    };
    Finding::new("descriptors", health, sentence)
}

fn check_clock(settings: &Settings) -> Finding {
    let wall = SystemClock::new().now().wall;
    let shown = calendar::show(wall);
    if wall < CLOCK_MIN {
        Finding::new("clock", Health::Mind, format!("{shown} is wrong, and events will have this time; set the clock"))
    } else if let Some(Ok(Some(address))) = settings.db.as_deref().map(location::address) {
        let (health, verdict) = match database::clock_skew(&address, settings) {
            Ok(None) => (Health::Good, "the database's clock agrees".to_owned()),
            Ok(Some(skew)) => (Health::Mind, skew.to_string()),
            Err(error) => (Health::Mind, format!("it was not compared with the database's clock: {error}")),
        };
        Finding::new("clock", health, format!("{shown}; {verdict}"))
    } else {
        Finding::new("clock", Health::Good, shown)
    }
}

fn check_planted_bugs(_: &Settings) -> Finding {
    if planted::BUILT_IN {
        let sentence = "this build has planted bugs for `sim --bug`. They are off otherwise, but deploy a bus only from a \
                        build without the feature `planted-bugs`";
        Finding::new("bugs", Health::Mind, sentence)
    } else {
        Finding::new("bugs", Health::Good, "this build contains no planted bugs")
    }
}

fn check_determinism(_: &Settings) -> Finding {
    let config = CampaignConfig::new(&Subject::example(), "swarm", None, false);
    let (config, runner) = match config.and_then(|config| Ok((config, Subject::example().runner()?))) {
        Ok(both) => both,
        Err(error) => return Finding::new("determinism", Health::Bad, error.to_string()),
    };
    let run = || run_seed(&config, &*runner, &Tester::of(runner.scenario()), SEED, &[], &|_| {});
    let (first, second) = (run(), run());
    if let Some(property) = first.failed() {
        let sentence = format!("seed {SEED} violates {property}; run `dacapo replay {SEED}`");
        Finding::new("determinism", Health::Bad, sentence)
    } else if first.fingerprint == second.fingerprint {
        let sentence = format!("two runs of seed {SEED} were equal (fingerprint {:016x})", first.fingerprint);
        Finding::new("determinism", Health::Good, sentence)
    } else {
        let sentence = format!("two runs of seed {SEED} differ; run `dacapo replay {SEED} --verify`");
        Finding::new("determinism", Health::Bad, sentence)
    }
}
