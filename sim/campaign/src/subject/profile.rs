//! Parses and builds the names of profiles: a built-in profile, followed by modifiers for its size and its kinds of faults
//! (`swarm:customers=8:faults=reset+pause`). So a plan records where it comes from, and a printed command repeats it.

use std::{ops::RangeInclusive, time::Duration};

use clap::Args;
use dacapo_core::duration;
use dacapo_harness::entry::simulation::Faults;
use dacapo_harness::{Family, Profile, campaigns::mix::Mix};
use dacapo_terminal::exit::Usage;

use crate::subject::Subject;

/// The default profile.
pub const DEFAULT: &str = "swarm";

/// The modifier which says that the user has named the default profile, so that every seed has all its faults.
pub const NO_LIGHT_SEEDS: &str = "light=no";

/// How long a run may last: from a second to 30 days.
const LASTING_US: RangeInclusive<u64> = 1_000_000..=30 * 86_400_000_000;

/// The size of a run, and its kinds of faults.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "The size of a run")]
pub struct ShapeArguments {
    /// How many simulated customers send the workload's requests [default: as the profile says; more for many
    /// requests of actions]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub customers: Option<u32>,
    /// About how many operations a run has [default: as the workload's line `-- sim:` or the profile says; more for a
    /// long list of actions]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..1_000_000))]
    pub operations: Option<u64>,
    /// How long faults may last, such as 30s [default: as the profile says]
    #[arg(long, value_name = "DURATION", value_parser = dacapo_terminal::arguments::duration)]
    pub lasting: Option<Duration>,
    /// Inject only these kinds of faults, such as `reset,pause`; see `dacapo list faults`. Without a test, every seed
    /// has each of them
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    pub faults: Vec<String>,
}

impl ShapeArguments {
    /// Returns the name `profile`, with a modifier for each of these flags.
    pub fn profile_name(&self, profile: &str) -> String {
        let modifier = |name: &str, value: Option<String>| value.map(|value| format!(":{name}={value}"));
        let faults = Some(self.faults.join("+")).filter(|faults| !faults.is_empty());
        let changes = [
            modifier("customers", self.customers.map(|count| count.to_string())),
            modifier("operations", self.operations.map(|count| count.to_string())),
            modifier("lasting", self.lasting.map(|lasting| format!("{}ms", lasting.as_millis()))),
            modifier("faults", faults),
        ];
        changes.into_iter().flatten().fold(profile.to_owned(), |name, change| name + &change)
    }
}

/// Parses the name of a profile, with its modifiers.
pub(crate) fn parse(name: &str) -> anyhow::Result<Profile> {
    let mut parts = name.split(':');
    let built_in = parts.next().unwrap_or_default();
    let mut profile = Profile::named(built_in).ok_or_else(|| {
        let known: Vec<String> = Profile::all().into_iter().map(|profile| profile.name).collect();
        Usage::error(format!("there is no profile {built_in:?}; use one of: {}", known.join(", ")))
    })?;
    let mut left_out = Vec::new();
    for part in parts.filter(|part| *part != NO_LIGHT_SEEDS) {
        let invalid = |why: &str| Usage::error(format!("the profile {name:?} has the part {part:?}: {why}"));
        let (what, value) = part.split_once('=').ok_or_else(|| invalid("use NAME=VALUE"))?;
        let no_number = || invalid("that is not a whole number");
        match what {
            "customers" => {
                (profile.customers, profile.adds_customers) = (value.parse().map_err(|_| no_number())?, false);
            }
            "operations" => profile.operations = value.parse().map_err(|_| no_number())?,
            "lasting" => {
                let lasting = duration::parse(value).ok_or_else(|| invalid("that is not a duration, such as 30s"))?;
                profile.duration_us = lasting.as_micros() as u64;
            }
            "faults" => {
                let kinds = value.split('+').map(parse_family).collect::<anyhow::Result<Vec<Family>>>()?;
                let cluster = profile.is_of_cluster().then_some(Family::Cluster);
                Faults::only(kinds.into_iter().chain(cluster)).apply(&mut profile);
            }
            "without" => left_out.push(parse_family(value)?),
            _ => return Err(invalid("use customers, operations, lasting, faults or without")),
        }
    }
    // `cluster` says what is simulated, and is no fault.
    let named = named_kinds(name);
    let is_left_out = |kind: &Family| {
        left_out.iter().any(|other| kind == other || (kind.is_form_of(*other) && !named.contains(kind)))
    };
    profile.families.retain(|kind, _| *kind == Family::Cluster || !is_left_out(kind));
    if !(1..=100).contains(&profile.customers)
        || !(1..1_000_000).contains(&profile.operations)
        || !LASTING_US.contains(&profile.duration_us)
    {
        return Err(Usage::error(format!(
            "there can be no run as in {name:?}; use 1 to 100 customers, 1 to 999999 operations, and 1 s to 30 days"
        )));
    }
    name.clone_into(&mut profile.name);
    Ok(profile)
}

/// Adds a `without` modifier to `name` for each kind in these values of `--without`, unless it has one already.
pub fn with_exclusions(mut name: String, values: &[String]) -> anyhow::Result<String> {
    for value in values {
        if value.contains(':') {
            return Err(Usage::error(format!("--without {value}: only programs can be named; give the kinds alone")));
        }
        for kind in value.split(',') {
            let part = format!("without={}", parse_family(kind)?);
            if named_kinds(&name).contains(&parse_family(kind)?) {
                return Err(Usage::error(format!("{kind} is in --faults and in --without; take it out of one")));
            }
            if !name.split(':').any(|known| known == part) {
                name = format!("{name}:{part}");
            }
        }
    }
    Ok(name)
}

/// Decides whether `subject` gets light seeds, which have fewer faults, under the profile `name`.
pub(crate) fn mix(subject: &Subject, name: &str) -> Mix {
    let has_part = |begin: &str| name.split(':').any(|part| part.starts_with(begin));
    let is_plain_default = has_part(DEFAULT) && !has_part("faults=") && !has_part(NO_LIGHT_SEEDS);
    if !subject.has_own_services() || !is_plain_default {
        Mix::Off
    } else if has_part("operations=") {
        Mix::SizedByUser
    } else {
        Mix::SizedByActions
    }
}

/// Returns the kinds of faults in the `faults` modifier of a profile's name.
pub fn named_kinds(name: &str) -> Vec<Family> {
    let kinds = name.rsplit(':').find_map(|part| part.strip_prefix("faults=")).into_iter().flat_map(|it| it.split('+'));
    kinds.filter_map(|kind| parse_family(kind).ok()).collect()
}

/// Looks up a kind of faults by its name.
pub(crate) fn parse_family(name: &str) -> anyhow::Result<Family> {
    let named = Family::ALL.iter().find(|family| family.name() == name.trim()).copied();
    named.ok_or_else(|| Usage::error(format!("there are no faults of the kind {name:?}; see `dacapo list faults`")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_holds_all_that_was_asked_for() {
        let shape = ShapeArguments {
            customers: Some(8),
            operations: None,
            lasting: Some(Duration::from_secs(5)),
            faults: vec!["reset".to_owned(), "pause".to_owned()],
        };
        let name = shape.profile_name("calm");
        assert_eq!(name, "calm:customers=8:lasting=5000ms:faults=reset+pause");
        let profile = parse(&name).expect("it was made so");
        assert_eq!((profile.customers, profile.duration_us, profile.name), (8, 5_000_000, name));
        assert!(profile.families.keys().eq([&Family::Reset, &Family::Pause]));
        assert_eq!(ShapeArguments::default().profile_name("swarm"), "swarm");
    }

    #[test]
    fn a_printed_name_stays_when_the_workload_leaves_out_its_kinds_again() {
        let without = ["reset,pause".to_owned()];
        let name = with_exclusions(DEFAULT.to_owned(), &without).expect("both are kinds");
        assert_eq!(name, "swarm:without=reset:without=pause");
        assert_eq!(with_exclusions(name.clone(), &without).expect("both are kinds"), name);
    }

    #[test]
    fn what_is_wrong_with_a_name_is_reported() {
        for (name, words) in [
            ("storm", "there is no profile \"storm\""),
            ("swarm:customers", "use NAME=VALUE"),
            ("swarm:customers=many", "not a whole number"),
            ("swarm:faults=rain", "no faults of the kind \"rain\""),
            ("swarm:lasting=1ms", "1 s to 30 days"),
            ("swarm:size=1", "use customers, operations, lasting, faults or without"),
        ] {
            assert!(parse(name).is_err_and(|error| error.to_string().contains(words)), "{name}");
        }
    }
}
