//! The short help that `-h` shows. A verb whose whole help fits a screen shows all of it; any other needs a [`Summary`].

use std::fmt::Write as _;

use clap::{Arg, Command};

use super::{GROUPS, TEMPLATE_START, format_group};

/// Gives the command and all its verbs their short help.
pub(super) fn short_layout(command: Command) -> Command {
    let (header, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let (title, verbs) = GROUPS[0];
    let mut template = format!("{TEMPLATE_START}{}", format_group(&command, title, verbs).trim_start());
    writeln!(template, "\n{header}More commands{header:#} (`dacapo --help` describes them):").expect("texts take all");
    let width = GROUPS.iter().map(|(title, _)| title.len()).max().unwrap_or_default();
    for (title, verbs) in &GROUPS[1..] {
        writeln!(template, "  {title:<width$}  {literal}{}{literal:#}", verbs.join(", ")).expect("texts take all");
    }
    command.help_template(template).mut_subcommands(|verb| shortened(verb, ""))
}

/// Applies the summaries of a verb and its subcommands. `prefix` has the words between `dacapo` and the verb.
fn shortened(verb: Command, prefix: &str) -> Command {
    let path = format!("{prefix}{}", verb.get_name());
    let verb = verb.mut_subcommands(|below| shortened(below, &format!("{path} ")));
    let Some(summary) = SUMMARIES.iter().find(|summary| summary.verb == path) else { return verb };
    let example = format!("Example: {}", summary.example);
    // Clap points to `--help` only if there is some long text.
    verb.mut_args(|flag| summary.applied_to(flag)).after_help(example).after_long_help("")
}

/// The short help of a verb.
pub(super) struct Summary {
    pub(super) verb: &'static str,
    /// The flags that are shown, in their order. Positional arguments are always shown.
    pub(super) flags: &'static [Flag],
    pub(super) example: &'static str,
}

impl Summary {
    fn applied_to(&self, flag: Arg) -> Arg {
        match self.flags.iter().position(|(name, _)| flag.get_id() == name) {
            Some(index) => flag.help(self.flags[index].1).help_heading(None::<&str>).display_order(index),
            None if flag.is_positional() => flag,
            None => flag.hide_short_help(true),
        }
    }
}

/// A flag's field name, and its one-line help.
type Flag = (&'static str, &'static str);

const BUS: Flag = ("bus", "The bus");
const TOKEN: Flag = ("token_file", "The access token [default: DACAPO_TOKEN]");
const UNUSED_STORE: Flag = ("db", "Or a store that no bus is using");
const FILTER: Flag = ("filter", "Conditions, such as key:acc-7, type:Transfer* or corr:4f2a");
const PLAN: Flag = ("what", "A seed, a trial's number, a bug's id, or a plan's file");
const TEST: Flag = ("test", "The test, as given to `sim`");
const COMPOSE: Flag = ("compose", "The compose file, as given to `sim`");
const BUS_NAME: Flag = ("bus_name", "The name of this bus in all its bridges");
const BROKERS: Flag = ("brokers", "Kafka's brokers [default: 127.0.0.1:9092]");
const KAFKA_CONFIG: Flag = ("kafka_config", "Settings of librdkafka, such as TLS and SASL");
const MONITORING: Flag = ("listen", "Serve /health_check and /metrics there");

const SETTINGS: &[Flag] = &[
    ("db", "A SQLite file or a postgres:// URL"),
    ("listen", "The bus's address [default: 127.0.0.1:7171]"),
    ("config", "The configuration file, in TOML"),
    ("auth", "Require access tokens; see `dacapo token`"),
    ("tls_cert", "The TLS certificate chain, in PEM"),
    ("tls_key", "Its private key, in PEM"),
    ("set", "Set a limit, such as failures_max=5; repeatable"),
];

pub(super) const SUMMARIES: &[Summary] = &[
    Summary {
        verb: "sim",
        flags: &[
            ("scenario", "A built-in one [default: the project here]"),
            ("test", "Race and crash the requests of this test"),
            ("compose", "Simulate the services of a compose file"),
            ("program", "Simulate a Linux program; repeatable"),
            ("workload", "Requests and invariants in Lua"),
            ("faults", "Only these kinds, such as power-cut"),
            ("seeds", "How many runs [default: 100, or all trials]"),
            ("seed", "The first seed or trial; alone, only that one"),
            ("time", "Run for this long, such as 90s or 15m"),
            ("strict", "End as inconclusive if something was not tested"),
            ("report", "Write a page, plans and recordings there"),
            ("verbose", "Print the details too"),
        ],
        example: r#"dacapo sim --test "pytest e2e""#,
    },
    Summary {
        verb: "replay",
        flags: &[
            PLAN,
            ("view", "Open the run in the viewer"),
            ("trace", "Print every step, or write them to FILE"),
            ("until", "Stop at this step"),
            ("hold", "Hold the run to debug its programs"),
            ("without_fault", "Leave out this fault of the plan"),
            TEST,
            COMPOSE,
            ("action", "With --hold: exec HOST COMMAND, copy HOST DIR or gdb HOST"),
        ],
        example: r#"dacapo replay 17 --test "pytest e2e" --view"#,
    },
    Summary {
        verb: "shrink",
        flags: &[
            PLAN,
            ("time", "How long to try, such as 90s or 15m"),
            ("out", "Write the smallest plan to this file"),
            TEST,
            COMPOSE,
        ],
        example: "dacapo shrink 17 --out plan.json",
    },
    Summary {
        verb: "blame",
        flags: &[
            PLAN,
            ("time", "How long to try"),
            ("samples", "Random continuations from each step"),
            ("as_found", "Use a bug's original plan, not the smallest"),
        ],
        example: "dacapo blame plan.json",
    },
    Summary {
        verb: "bridge out",
        flags: &[
            BUS_NAME,
            ("types", "The types to send, with commas between them"),
            ("all", "Send all types, also future ones"),
            ("personal", "Send personal values too"),
            BROKERS,
            KAFKA_CONFIG,
            BUS,
            TOKEN,
            MONITORING,
        ],
        example: "dacapo bridge out orders --bus-name shop --types Placed,Paid",
    },
    Summary {
        verb: "bridge in",
        flags: &[
            BUS_NAME,
            ("dead_letters", "The topic for records that the bus refuses"),
            ("replay_into_new_log", "Replay the topic into a new log"),
            BROKERS,
            KAFKA_CONFIG,
            BUS,
            TOKEN,
            MONITORING,
        ],
        example: "dacapo bridge in payments --bus-name shop",
    },
    Summary {
        verb: "bridge fill",
        flags: &[
            ("bus_name", "The name of the bus that wrote the topic"),
            ("skip_gaps", "Go on where the topic lacks events"),
            BROKERS,
            KAFKA_CONFIG,
            BUS,
            TOKEN,
        ],
        example: "dacapo bridge fill shop-log --bus-name shop",
    },
    Summary {
        verb: "bugs merge",
        flags: &[
            ("report", "Write the whole campaign's report there"),
            ("junit", "Write the result as JUnit XML"),
            ("strict", "End as inconclusive if something was not tested"),
            ("verbose", "Print the details too"),
        ],
        example: "dacapo bugs merge reports --report merged",
    },
    Summary {
        verb: "bugs planted",
        flags: &[
            ("bug", "Plant only this bug; repeatable"),
            ("campaigns", "Campaigns per bug"),
            ("cap", "The most seeds of a campaign"),
            ("scenario", "The scenario to simulate"),
        ],
        example: "dacapo bugs planted --campaigns 5",
    },
    Summary {
        verb: "search",
        flags: &[
            ("events", "Events to publish"),
            ("keys", "Keys of these events"),
            ("instances", "Instances of the service"),
            ("crashes", "Crashes of the bus"),
            ("nacks", "Failing handlers"),
            ("timeouts", "Timeouts"),
            ("drops", "Lost connections or crashed instances"),
            ("states_max", "Give up after this many states"),
        ],
        example: "dacapo search --events 2 --drops 1",
    },
    Summary {
        verb: "demo",
        flags: &[
            ("db", "The event log"),
            ("page", "The bank's page"),
            ("viewer", "The viewer"),
            ("customers", "How many customers send payments"),
            ("chaos", "Inject faults, such as killed instances"),
            ("fraud", "Stage a theft, to be found in the viewer"),
            ("time", "Stop after this long, such as 90s or 15m"),
        ],
        example: "dacapo demo --chaos",
    },
    Summary { verb: "serve", flags: SETTINGS, example: "dacapo serve --db bus.db" },
    Summary { verb: "doctor", flags: SETTINGS, example: "dacapo doctor --db bus.db" },
    Summary {
        verb: "token new",
        flags: &[
            ("db", "The store, if no bus is using it"),
            ("bus", "Or the running bus"),
            TOKEN,
            ("publish", "Allow publishing, such as 'Deposited@acc-*'"),
            ("service", "Allow running these services"),
            ("read", "Allow reading"),
            ("administer", "Allow reading, retry, skip and token"),
            ("expires", "Such as 12h or 90d [default: never]"),
            ("output", "Write the secret to this new file"),
        ],
        example: "dacapo token new dashboard --read --db bus.db",
    },
    Summary {
        verb: "service",
        flags: &[
            ("script", "The Lua script"),
            BUS,
            TOKEN,
            ("listen", "Serve its HTTP routes at this address"),
            ("instance", "The name of this instance [default: SERVICE-1]"),
            ("state", "memory, sqlite:FILE or redis://HOST:PORT"),
            ("urls", "The address of an external service"),
        ],
        example: "dacapo service stock.lua --listen 127.0.0.1:8080",
    },
    Summary {
        verb: "serviced",
        flags: &[
            ("server", "The bus"),
            ("bind", "Serve HTTP here"),
            ("redis", "Keep a copy of the state in this Redis server"),
            ("log_level", "What is logged"),
            TOKEN,
        ],
        example: "dacapo serviced accounts.lua --bind 127.0.0.1:8080",
    },
    Summary {
        verb: "publish",
        flags: &[
            ("event_type", "Publish one event, of this type"),
            ("key", "Its key"),
            ("data", "Its data [default: null]"),
            ("id", "Its id, which makes a retry safe"),
            ("expect", "Only if its key is at this version"),
            ("bus", "The bus [default: DACAPO_BUS, or the local one]"),
            TOKEN,
        ],
        example: r#"dacapo publish --type Added --key shelf-a --data '{"count":3}'"#,
    },
    Summary {
        verb: "bench",
        flags: &[
            ("bus", "Measure this bus [default: a temporary one]"),
            ("store", "Also measure this PostgreSQL database"),
            ("publishers", "How many connections publish"),
            ("batch", "Events per publish"),
            ("payload", "The size of an event's data"),
            ("services", "Services that process each event"),
            ("time", "How long to measure"),
            ("chart", "Draw the results into this SVG file"),
        ],
        example: "dacapo bench --publishers 8 --time 30s",
    },
    Summary {
        verb: "events",
        flags: &[
            FILTER,
            ("db", "Read this store or run"),
            ("bus", "Or ask this running bus"),
            TOKEN,
            ("tree", "Print each event below its cause"),
            ("follow", "Keep printing new events"),
            ("limit", "Print only the newest N events"),
        ],
        example: "dacapo events --db bus.db key:acc-7 --tree",
    },
    Summary {
        verb: "state",
        flags: &[
            ("service", "The Lua script that computes its state"),
            ("db", "The store"),
            ("at", "A time, a position or a version"),
            ("changes", "Also print what each event changed"),
        ],
        example: "dacapo state shelf-a --service stock.lua --db bus.db --at v7",
    },
    Summary {
        verb: "rehearse",
        flags: &[
            ("db", "The store"),
            ("since", "Only after this time or position"),
            ("accept", "Intended differences; written if it is missing"),
        ],
        example: "dacapo rehearse stock.lua --db bus.db --since 2026-03-01T12:00Z",
    },
    Summary {
        verb: "check",
        flags: &[
            ("db", "A store or a backup"),
            ("bus", "A running bus"),
            ("now", "Count `within` until this time, or `last`"),
            ("follow", "Keep judging new events"),
            ("listen", "With --follow: the address of /metrics"),
            TOKEN,
        ],
        example: "dacapo check invariants.lua --db bus.db",
    },
    Summary {
        verb: "why",
        flags: &[
            ("service", "Only this service and its calls"),
            ("key", "Explain this key, and list its timers"),
            BUS,
            ("db", "Or read this store"),
            TOKEN,
        ],
        example: "dacapo why --service accounts --key acc-7",
    },
    Summary {
        verb: "types",
        flags: &[
            ("give_up", "Stop taking this type"),
            ("add", "Take this type"),
            ("from_beginning", "Deliver this type's earlier events too"),
            BUS,
            TOKEN,
        ],
        example: "dacapo types accounts --give-up AccountFrozen",
    },
    Summary {
        verb: "retire",
        flags: &[
            ("on", "The date from which they cannot be read"),
            ("migration", "A page that tells consumers what to do"),
            ("force", "Retire them although services take them"),
            ("cancel", "Cancel the retirement"),
            BUS,
            TOKEN,
        ],
        example: "dacapo retire 'orders.v1.*' --on 2027-03-01",
    },
    Summary {
        verb: "skip",
        flags: &[
            ("unreadable", "Skip the event at this position instead"),
            ("call", "Give up only the call at this position"),
            BUS,
            TOKEN,
        ],
        example: "dacapo skip accounts acc-7",
    },
    Summary {
        verb: "pause",
        flags: &[("resume", "End the pause"), BUS, TOKEN],
        example: "dacapo pause orders.payments",
    },
    Summary {
        verb: "restore",
        flags: &[
            ("db", "The store to replace; no bus may be using it"),
            ("lost", "Bring back later events from the former store"),
            ("personal", "Personal values [default: BACKUP.personal]"),
            ("forgotten", "A further list of forgotten persons"),
        ],
        example: "dacapo restore monday.db --db bus.db",
    },
    Summary {
        verb: "personal",
        flags: &[("about", "The field that names the person [default: the key]"), BUS, UNUSED_STORE, TOKEN],
        example: "dacapo personal UserRegistered email address.street",
    },
    Summary {
        verb: "forget",
        flags: &[
            ("persons", "The persons, such as user-7. Forgetting cannot be undone"),
            ("dry_run", "Only print what would be deleted"),
            ("list", "Also append to this list, for `dacapo restore`"),
            BUS,
            UNUSED_STORE,
            TOKEN,
        ],
        example: "dacapo forget user-7 --dry-run",
    },
    Summary {
        verb: "view",
        flags: &[
            ("listen", "The viewer's address"),
            ("services", "Show states, computed by these Lua scripts"),
            ("invariants", "The Lua file that declares workflows"),
            ("variants", "A campaign's variants.json, to compare with"),
            ("bus", "Ask the store's bus for instances and calls"),
            TOKEN,
        ],
        example: "dacapo view bus.db",
    },
    Summary {
        verb: "export",
        flags: &[
            FILTER,
            ("output", "A .html, .svg, .dot, .json, .jsonl or .pcapng file"),
            ("map", "The map of types, in place of the events"),
            ("rows", "For .svg: only the last N rows"),
            ("theme", "For .svg: the colours"),
        ],
        example: "dacapo export bus.db key:acc-7 --output account.html",
    },
];
