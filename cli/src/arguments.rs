//! The command line: verbs first, few long flags. Help, man page and completions all come from these types; `help.rs`
//! puts the verbs into groups.

use std::{ffi::OsString, net::SocketAddr, path::PathBuf};

use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use dacapo_harness::{Engine, Engines};
use dacapo_service::lua::StateAt;
use dacapo_terminal::exit;

use crate::{
    administer::{RetryArguments, SkipArguments, TypesArguments},
    bench::BenchArguments,
    bugs::BugsArguments,
    client::ClientArguments,
    demo::DemoArguments,
    diagnose::arguments::{BlameArguments, ShrinkArguments},
    help,
    restore::RestoreArguments,
    service::serviced::{self, ServicedArguments},
    settings::SettingArguments,
    sim_command::arguments::{ReplayArguments, SimArguments},
    token::TokenArguments,
    verify::VerifyArguments,
};

/// What `--version` prints after the name.
pub(crate) const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("DACAPO_ORIGIN"), ")");

/// Dacapo is an event bus for event-sourced services, with a deterministic simulator that finds their bugs before
/// production does. You say once what must hold. Dacapo checks that under seeded crashes, lost messages and outages,
/// replays any failure from its seed, and checks the same rules on your production log. It also simulates Linux
/// programs as they are.
#[derive(Debug, Parser)]
#[command(name = "dacapo", version = VERSION, max_term_width = 80, after_help = exit::HELP, subcommand_required = true)]
#[command(arg_required_else_help = true)]
pub(crate) struct Arguments {
    /// Print only JSON Lines on stdout
    #[arg(long, global = true, display_order = help::LAST)]
    pub(crate) json: bool,
    /// The verb
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The verbs. `help::GROUPS` puts them into groups.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Test a compose file, a program or services under faults
    Sim(SimArguments),
    /// Run one seed, trial or saved bug again
    Replay(ReplayArguments),
    /// Find the smallest plan that still fails the same way
    Shrink(ShrinkArguments),
    /// Find the step at which the failure of a run became inevitable
    Blame(BlameArguments),
    /// List and rerun saved bugs, or keep them as regression tests
    Bugs(BugsArguments),
    /// Check the bus in every possible order of a few events and faults
    Search(SearchArguments),
    /// Test the bus's SQLite store under simulated power cuts
    Crash(crate::crash::CrashArguments),
    /// Run a demonstration bank: bus, services, customers, web page
    Demo(DemoArguments),
    /// Run the event bus on a SQLite file or on PostgreSQL
    Serve(ServeArguments),
    /// Let the buses go on after PostgreSQL has lost events
    AcceptLoss(crate::cluster::AcceptLossArguments),
    /// Judge a real log by your invariants, once or as a monitor
    Check(crate::check::CheckArguments),
    /// Check that a store is undamaged and that its log was not altered
    Verify(VerifyArguments),
    /// Create, list and revoke access tokens
    Token(TokenArguments),
    /// Run a service written in Lua, connected to a bus
    Service(ServiceArguments),
    /// Run a script of the old platform, with the flags of its host
    Serviced(ServicedArguments),
    /// Create a service or a program from a template, ready to simulate
    New(NewArguments),
    /// Publish one event, or the JSON Lines of a file
    Publish(crate::publish::PublishArguments),
    /// Send events to Kafka, or bring a topic into the log
    Bridge(crate::bridge::BridgeArguments),
    /// Measure the throughput and latency of a bus
    Bench(BenchArguments),
    /// Query the events of a store or of a running bus
    Events(EventsArguments),
    /// Show the state of a key at any moment
    State(crate::past::state::StateArguments),
    /// Run new code on a recorded log, and compare its decisions
    Rehearse(crate::past::rehearse::RehearseArguments),
    /// Show which events are waiting, why, and what to do
    Why(WhyArguments),
    /// List or change the types of events that a service takes
    Types(TypesArguments),
    /// Copy the log up to a moment into a new store
    Fork(crate::forks::ForkArguments),
    /// Merge two stores into a new one, or list their conflicts
    Join(crate::forks::JoinArguments),
    /// List who still reads some event types, with lag and last read
    Readers(crate::streams::ReadersArguments),
    /// Mark event types as deprecated, and refuse new readers
    Retire(crate::streams::RetireArguments),
    /// Deliver parked keys of a service again
    Retry(RetryArguments),
    /// Skip a parked key's event permanently, or give up a call
    Skip(SkipArguments),
    /// Stop the deliveries of a service or its calls, or resume them
    Pause(crate::administer::pause::PauseArguments),
    /// Back up a store, also while a bus is using it
    Backup(BackupArguments),
    /// Replace a store by a backup
    Restore(RestoreArguments),
    /// Declare which fields of events are personal, or list them
    Personal(crate::forget::PersonalArguments),
    /// Delete the personal values of a person
    Forget(crate::forget::ForgetArguments),
    /// Copy a store into a new one: a file, or a log on PostgreSQL
    Copy(crate::copy::CopyArguments),
    /// Browse the events of a store or a run, and what caused them
    View(ViewArguments),
    /// Write a recorded run or a selection of events to one file
    Export(ExportArguments),
    /// Show the first difference between two recorded runs
    Diff(DiffArguments),
    /// List scenarios, profiles, properties, faults, marks, planted bugs
    List(ListArguments),
    /// Check this machine, this build and the settings of a bus
    Doctor(DoctorArguments),
    /// Print a completion script for a shell
    Completions(CompletionsArguments),
    /// Print the manual page
    Man,
    /// A worker process of `sim`: reads its orders from stdin
    #[command(hide = true)]
    Worker,
}

impl Verb {
    /// Whether the verb may open a store itself, and starts no logging of its own.
    pub(crate) const fn opens_a_store_without_logging(&self) -> bool {
        matches!(
            self,
            Self::AcceptLoss(_)
                | Self::Token(_)
                | Self::Events(_)
                | Self::State(_)
                | Self::Rehearse(_)
                | Self::Why(_)
                | Self::Fork(_)
                | Self::Join(_)
                | Self::Copy(_)
                | Self::View(_)
                | Self::Export(_)
                | Self::Verify(_)
                | Self::Check(_)
                | Self::Doctor(_)
        )
    }
}

/// What runs a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum EngineName {
    /// Both the event loop and the full stack: seeds 10, 20, … run on `stack`, seeds 25, 125, … on `turmoil`, and all
    /// others on `event`
    Both,
    /// Bus and services in an event loop without sockets: fast, so it runs many seeds
    Event,
    /// The full stack on a simulated network: server, WebSocket, HTTP
    Stack,
    /// The full stack in the crate `turmoil`, with a runtime for each process: slow
    Turmoil,
}

impl EngineName {
    /// The engines of a campaign.
    pub(crate) const fn engines(self) -> Engines {
        match self {
            Self::Both => Engines::Both,
            Self::Event => Engines::Event,
            Self::Stack => Engines::Stack,
            Self::Turmoil => Engines::Turmoil,
        }
    }

    /// The engine that runs this seed.
    pub(crate) const fn for_seed(self, seed: u64) -> Engine {
        self.engines().of(seed)
    }
}

/// `search`
#[derive(Debug, Args)]
#[command(after_help = crate::search::HELP)]
pub(crate) struct SearchArguments {
    /// Events to publish
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub(crate) events: u8,
    /// Send this many requests to a real service, instead of publishing events to a simplified one
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with_all = ["events", "nacks", "late", "retries", "rebuilds"], value_parser = clap::value_parser!(u8).range(0..=4))]
    pub(crate) requests: u8,
    /// Keys of these events, used round-robin
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub(crate) keys: u8,
    /// Instances of the service
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=4))]
    pub(crate) instances: u8,
    /// Deliveries that each instance may have open
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub(crate) credit: u8,
    /// Crashes of the bus, at any point
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) crashes: u8,
    /// Failing handlers
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) nacks: u8,
    /// Timeouts
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) timeouts: u8,
    /// Lost connections or crashed instances
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) drops: u8,
    /// Events that are published twice
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) repeats: u8,
    /// Responses to deliveries that already have one, or were revoked
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) late: u8,
    /// Commits that fail in the store, with unknown outcome
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) failed_commits: u8,
    /// Retries or skips of parked lanes by an administrator
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) retries: u8,
    /// Instances that rebuild their state from the log, then follow it
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u8).range(0..=1))]
    pub(crate) rebuilds: u8,
    /// Give up after this many states; each takes about 100 bytes of memory
    #[arg(long, value_name = "N", default_value_t = 20_000_000)]
    pub(crate) states_max: u64,
    /// Plant this bug and see it found; needs a build with `--features planted-bugs`
    #[arg(long, value_name = "NAME")]
    pub(crate) bug: Option<String>,
}

/// How the simulated disk behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum DiskName {
    /// Synced data survives; nothing may be lost
    Honest,
    /// Some syncs fail, and say so; nothing may be lost
    Failing,
    /// Some syncs do nothing, but report success; the store must detect what is lost
    Lying,
    /// Bits flip at rest; the store must detect it, and never serve damaged data
    Rot,
}

impl DiskName {
    /// Its name on the command line.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Honest => "honest",
            Self::Failing => "failing",
            Self::Lying => "lying",
            Self::Rot => "rot",
        }
    }
}

/// `serve`
#[derive(Debug, Args)]
pub(crate) struct ServeArguments {
    #[command(flatten)]
    pub(crate) settings: SettingArguments,
}

/// `service`
#[derive(Debug, Args)]
pub(crate) struct ServiceArguments {
    /// The script, see docs/guides/lua.md; or a service of the demonstration bank: bank:users, bank:accounts,
    /// bank:transactions
    #[arg(value_name = "FILE.lua")]
    pub(crate) script: PathBuf,
    /// The address of the bus, or several with commas; `DACAPO_BUS` sets the default
    #[arg(long, value_name = "URL", default_value_t = dacapo_terminal::arguments::default_bus("ws"))]
    pub(crate) bus: String,
    /// Serve the HTTP routes of the service at this address
    #[arg(long, value_name = "ADDR", value_parser = address)]
    pub(crate) listen: Option<SocketAddr>,
    /// The name of this instance, unique within the service [default: SERVICE-1]
    #[arg(long, value_name = "NAME")]
    pub(crate) instance: Option<String>,
    /// Where to keep the state: `memory`, `sqlite:FILE`, `redis://HOST:PORT`, or `rediss://HOST:PORT` with TLS
    /// [default: a SQLite file beside the script]
    #[arg(long, value_name = "PLACE")]
    pub(crate) state: Option<StateAt>,
    /// The script is one of the old platform; see docs/guides/migration.md
    #[arg(long)]
    pub(crate) old: bool,
    /// How many states to keep in memory; others are rebuilt when needed [default: 65536]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) states_max: Option<u32>,
    #[command(flatten)]
    pub(crate) outsides: crate::service::outsides::OutsideArguments,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// What `new` creates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum NewWhat {
    /// A service on the bus, with a workload and an invariant to simulate it with
    Service,
    /// A web service in Python that needs no bus, with a workload and a bug to switch on
    Program,
}

/// `new`
#[derive(Debug, Args)]
pub(crate) struct NewArguments {
    /// What to create
    #[arg(value_enum)]
    pub(crate) what: NewWhat,
    /// Its name, and the name of the new directory
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
    /// The language of a service [default: lua]
    #[arg(long, value_enum)]
    pub(crate) language: Option<crate::new::Language>,
}

/// `events`
#[derive(Debug, Args)]
#[command(after_help = dacapo_reporting::filter::HELP)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct EventsArguments {
    /// Conditions; an event must match all of them
    #[arg(value_name = "FILTER")]
    pub(crate) filter: Vec<String>,
    /// Read this store or recorded run directly; no bus is needed
    #[arg(
        long,
        visible_alias = "store",
        value_name = "FILE|URL",
        conflicts_with = "bus",
        required_unless_present = "bus"
    )]
    pub(crate) db: Option<PathBuf>,
    /// Ask this running bus, such as `http://127.0.0.1:7171`
    #[arg(long, value_name = "URL")]
    pub(crate) bus: Option<String>,
    /// Print a tree: each event below its cause
    #[arg(long, conflicts_with = "follow")]
    pub(crate) tree: bool,
    /// List every set of fields that the events were written with, with counts and first positions
    #[arg(long, conflicts_with_all = ["tree", "follow", "limit"])]
    pub(crate) forms: bool,
    /// Keep printing new events
    #[arg(long)]
    pub(crate) follow: bool,
    /// Also print the contents of recorded requests, which are otherwise left out unless a key or an id is named
    #[arg(long)]
    pub(crate) requests: bool,
    /// Print only the newest N events
    #[arg(short = 'n', long, value_name = "N")]
    pub(crate) limit: Option<u64>,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// `backup`
#[derive(Debug, Args)]
pub(crate) struct BackupArguments {
    /// Back up this store; a bus may be using it
    #[arg(long, value_name = "FILE", conflicts_with = "bus", required_unless_present_any = ["bus", "follow"])]
    pub(crate) db: Option<PathBuf>,
    /// Back up the store of this running bus, such as `http://127.0.0.1:7171`, over the network
    #[arg(long, value_name = "URL")]
    pub(crate) bus: Option<String>,
    /// How to reach it
    #[command(flatten)]
    pub(crate) client: ClientArguments,
    /// The new backup file; an existing file is not overwritten
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: PathBuf,
    /// Keep the backup current until stopped, or go on with it; needs --bus
    #[arg(long, conflicts_with = "db", requires = "bus")]
    pub(crate) follow: bool,
    /// Write at most this many MiB per second, to leave the disk to the bus; 0 is no limit
    #[arg(long, value_name = "MIB", default_value_t = 64, value_parser = clap::value_parser!(u64).range(0..=1 << 20))]
    pub(crate) rate: u64,
}

/// `why`
#[derive(Debug, Args)]
pub(crate) struct WhyArguments {
    /// Only this service and its calls [default: all services]
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// Explain this key's lane, and list its timers [default: an overview]
    #[arg(long, value_name = "KEY", requires = "service")]
    pub(crate) key: Option<String>,
    /// Read this store directly; it does not know instances, open deliveries and the last status of calls
    #[arg(long, visible_alias = "store", value_name = "FILE|URL", conflicts_with = "bus")]
    pub(crate) db: Option<PathBuf>,
    /// The address of the bus, or several with commas; `DACAPO_BUS` sets the default
    #[arg(long, value_name = "URL", default_value_t = dacapo_terminal::arguments::default_bus("http"))]
    pub(crate) bus: String,
    /// How to reach it
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// `view`
#[derive(Debug, Args)]
#[command(after_help = crate::view::HELP)]
pub(crate) struct ViewArguments {
    /// A store (file or URL), a recorded run, or a directory of runs [default: dacapo.db or demo.db, and the runs in .dacapo/runs]
    #[arg(value_name = "DB|RUN|DIR")]
    pub(crate) what: Option<PathBuf>,
    /// The address to listen at
    #[arg(long, value_name = "ADDR", value_parser = address, default_value = "127.0.0.1:7878")]
    pub(crate) listen: SocketAddr,
    /// Accept requests for this host name, besides localhost and IP addresses; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) host: Vec<String>,
    /// Show pages only to those who sign in with a token of the store that may read all events
    #[arg(long)]
    pub(crate) auth: bool,
    /// Listen beyond this machine without --auth, since a proxy in front of the viewer admits only those who may read all events
    #[arg(long, conflicts_with = "auth")]
    pub(crate) behind_proxy: bool,
    /// Show the states of keys, computed by the Lua scripts in this directory; `bank:` for the demonstration bank
    #[arg(long, value_name = "DIR")]
    pub(crate) services: Option<PathBuf>,
    /// Which events move money, as JSON [default: those of the demonstration bank]
    #[arg(long, value_name = "FILE")]
    pub(crate) money: Option<PathBuf>,
    /// Show the workflows that this Lua file declares, and what breaks its invariants; or the verdicts in the cache of a monitor in Rust [default: invariants.lua, or else .dacapo/check/rust.db, if it exists]
    #[arg(long, value_name = "FILE")]
    pub(crate) invariants: Option<PathBuf>,
    /// Mark the variants of workflows that this campaign has reached; repeatable [default: .dacapo/variants.json, if it exists]
    #[arg(long, value_name = "FILE")]
    pub(crate) variants: Vec<PathBuf>,
    /// Ask the store's running bus for instances, readers and the last status of calls
    #[arg(long, value_name = "URL")]
    pub(crate) bus: Option<String>,
    /// How to reach it
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// How a picture is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ThemeName {
    /// Dark on light
    Light,
    /// Light on dark
    Dark,
}

/// `diff`
#[derive(Debug, Args)]
pub(crate) struct DiffArguments {
    /// The directory of a recorded run, or its name below .dacapo/runs
    #[arg(value_name = "A")]
    pub(crate) one: PathBuf,
    /// The run to compare it with
    #[arg(value_name = "B")]
    pub(crate) other: PathBuf,
}

/// `export`
#[derive(Debug, Args)]
#[command(after_help = dacapo_reporting::filter::HELP)]
pub(crate) struct ExportArguments {
    /// The directory of a recorded run, its name below .dacapo/runs, or a store (file or URL)
    #[arg(value_name = "RUN|DB")]
    pub(crate) what: PathBuf,
    /// Conditions; an event must match all of them. Without any, the whole run is exported
    #[arg(value_name = "FILTER")]
    pub(crate) filter: Vec<String>,
    /// The file to write; its ending selects the format: .html, .svg, .dot or .jsonl; .json for the variants of workflows; .pcapng for the connections of programs
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: PathBuf,
    /// Write the map of types in place of the events, as .html, .svg or .dot
    #[arg(long)]
    pub(crate) map: bool,
    /// Use the workflows and invariants that this Lua file declares [default: invariants.lua, if it exists]
    #[arg(long, value_name = "FILE")]
    pub(crate) invariants: Option<PathBuf>,
    /// For .json: mark the variants that this campaign has reached; repeatable [default: .dacapo/variants.json, if it exists]
    #[arg(long, value_name = "FILE")]
    pub(crate) variants: Vec<PathBuf>,
    /// For .svg: draw only the last N rows before the end of a run, or before its violation
    #[arg(long, value_name = "N")]
    pub(crate) rows: Option<usize>,
    /// For .svg: the colours [default: those that the reader's browser prefers]
    #[arg(long, value_enum)]
    pub(crate) theme: Option<ThemeName>,
    /// Which events move money, as JSON [default: those of the demonstration bank]
    #[arg(long, value_name = "FILE")]
    pub(crate) money: Option<PathBuf>,
}

/// What `list` lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ListSubject {
    /// What can be simulated
    Scenarios,
    /// Sets of faults with their strength
    Profiles,
    /// What must hold in every run
    Properties,
    /// What can go wrong in a run
    Faults,
    /// Coverage marks: situations that a campaign should reach
    Marks,
    /// Bugs that can be planted, to test the simulator itself
    Bugs,
}

/// `list`
#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// List only these
    #[arg(value_enum)]
    pub(crate) subject: Option<ListSubject>,
}

/// `doctor`
#[derive(Debug, Args)]
pub(crate) struct DoctorArguments {
    /// The settings that `serve` will have
    #[command(flatten)]
    pub(crate) settings: SettingArguments,
}

/// `completions`
#[derive(Debug, Args)]
pub(crate) struct CompletionsArguments {
    /// The shell
    #[arg(value_enum)]
    pub(crate) shell: Shell,
}

impl Arguments {
    /// Parses the command line of this process. A negated filter term (`-key:acc-7`, `-"rent"`) looks like a flag. It is
    /// recognised by its colon or quotation mark, and rewritten to the filter's other spelling (`!key:acc-7`).
    pub(crate) fn read() -> Self {
        let respell = |argument: OsString| match argument.to_str().and_then(|text| text.strip_prefix('-')) {
            Some(term) if is_filter_term(term) => OsString::from(format!("!{term}")),
            _ => argument,
        };
        let words: Vec<OsString> = serviced::command_line().map(respell).collect();
        let matches = help::with_layout(&words, Self::command()).try_get_matches_from(words);
        let matches = matches.unwrap_or_else(|error| crate::store::without_password(error).exit());
        Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

fn is_filter_term(text: &str) -> bool {
    let field = text.split(':').next().unwrap_or_default();
    text.starts_with('"') || (text.len() > field.len() && field.bytes().all(|byte| byte.is_ascii_lowercase()))
}

pub(crate) fn address(text: &str) -> Result<SocketAddr, String> {
    let refused = |_| format!("{text:?} is not an address; use an IP address and a port, such as 127.0.0.1:7171");
    text.parse().map_err(refused)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn a_negated_term_is_no_flag_and_a_flag_no_term() {
        for term in ["key:acc-7", "type:Pending*", "\"the rent\""] {
            assert!(is_filter_term(term), "{term}");
        }
        for flag in ["-tree", "n", "-db", "-bus=http://127.0.0.1:7171", "-set", ""] {
            assert!(!is_filter_term(flag), "{flag}");
        }
    }

    #[test]
    fn an_address_to_listen_at_is_an_ip_address_with_a_port() {
        assert_eq!(address("[::1]:7171").map(|at| at.port()), Ok(7171));
        for text in ["localhost:7171", "7171", "127.0.0.1", ""] {
            assert!(address(text).is_err_and(|message| message.contains("an IP address and a port")), "{text}");
        }
        let refused = Arguments::command().try_get_matches_from(["dacapo", "serve", "--listen", "localhost:7171"]);
        let message = refused.expect_err("is refused").to_string();
        assert!(message.contains("such as 127.0.0.1:7171"), "{message}");
    }
}
