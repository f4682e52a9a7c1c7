//! `dacapo personal` declares which fields are personal, and `dacapo forget` deletes a person's values in them.

mod target;

use clap::Args;
use dacapo_backends::personal::Outcome;
use dacapo_core::{
    EventType, Key,
    personal::{Change, Findings, Place, Rule},
};
use dacapo_picture::words::count;
use dacapo_terminal::{
    Terminal, bad,
    exit::{Exit, Usage},
    good,
    shell::quote,
    strong,
};
use serde_json::json;

use self::target::{Target, TargetArguments};

/// At most this many locations of values are printed for people. `--json` has all that the search returns.
const PLACES_SHOWN: usize = 40;

/// `personal`
#[derive(Debug, Args)]
pub(crate) struct PersonalArguments {
    /// The type of events; without it, the declarations are listed
    #[arg(value_name = "TYPE", requires = "fields", value_parser = |name: &str| EventType::new(name))]
    event_type: Option<EventType>,
    /// Its personal fields, such as email or address.street
    #[arg(value_name = "FIELD")]
    fields: Vec<String>,
    /// The field that names the person: with `user`, an event with "user": 7 is about user-7 [default, and in events
    /// without that field: the event's key]
    #[arg(long, value_name = "FIELD", requires = "event_type")]
    about: Option<String>,
    #[command(flatten)]
    target: TargetArguments,
}

/// `forget`
#[derive(Debug, Args)]
#[command(after_help = "It cannot be undone. It ends with 3 if a copy is known to stay, or a name is unknown.\n\
                  It reaches no exports, mails or other systems; see docs/guides/personal-data.md.")]
pub(crate) struct ForgetArguments {
    /// The persons, such as user-7
    #[arg(value_name = "PERSON", required = true, value_parser = |name: &str| Key::new(name))]
    persons: Vec<Key>,
    /// Only search: print how many values would be deleted, and where readable copies would stay
    #[arg(long, conflicts_with_all = ["no_search", "lift", "list"])]
    dry_run: bool,
    /// Do not search the whole log for copies of the values; such copies then stay. For a name that may be short, such as
    /// 7 for user-7, it searches anyway
    #[arg(long)]
    no_search: bool,
    /// Store new values of these persons again; the forgotten ones stay forgotten
    #[arg(long)]
    lift: bool,
    #[command(flatten)]
    target: TargetArguments,
}

/// Declares fields, or else lists the declarations.
pub(crate) fn personal(terminal: &Terminal, arguments: PersonalArguments) -> anyhow::Result<Exit> {
    let PersonalArguments { event_type, fields, about, target } = arguments;
    let mut target = Target::open(&target)?;
    let Some(event_type) = event_type else {
        let declared = target.read_rules()?;
        terminal.object("personal", &declared);
        let rules = declared.rules();
        if rules.is_empty() {
            terminal.line("no field is personal; declare some, as in `dacapo personal UserCreated name email`");
        } else {
            for rule in &rules {
                terminal.line(describe(rule));
            }
            terminal.line(format_args!("{} forgotten", count(declared.forgotten, "person is", "persons are")));
        }
        return Ok(Exit::Passed);
    };
    let mut rule = Rule::new(event_type, fields);
    rule.about = about;
    rule.check().map_err(Usage::error)?;
    terminal.object("declared", &target.commit(Change::Declared(rule.clone()))?);
    terminal.line(format_args!("{} {}", strong("personal"), describe(&rule)));
    terminal
        .line("This holds for new events. Earlier ones stay in clear until `dacapo fork --personal` moves them out.");
    Ok(Exit::Passed)
}

/// Searches, then forgets. The places are printed first, since they cannot be found again afterwards.
pub(crate) fn forget(terminal: &Terminal, arguments: &ForgetArguments) -> anyhow::Result<Exit> {
    let (mut target, persons) = (Target::open(&arguments.target)?, &arguments.persons);
    if arguments.lift {
        for person in persons {
            let outcome = target.commit(Change::Lifted(vec![person.clone()]))?;
            terminal.object("lifted", &outcome);
            let names = match outcome.entry.map(|entry| entry.change) {
                Some(Change::Lifted(names)) => names.iter().map(Key::as_str).collect::<Vec<_>>().join(", "),
                _ => person.to_string(),
            };
            terminal.line(format_args!("{} new values of {names} are stored again", strong("lifted")));
        }
        return Ok(Exit::Passed);
    }
    let rules = if arguments.no_search { target.read_rules()?.rules() } else { Vec::new() };
    // Only the search finds out who is meant by a short name.
    let is_searched = !arguments.no_search || persons.iter().any(|name| Rule::may_be_short(&rules, name));
    let found = is_searched.then(|| target.search(persons)).transpose()?;
    if let Some(found) = &found {
        if let Some(why) = found.ambiguity() {
            return Err(Usage::error(why));
        }
        print_findings(terminal, found);
    }
    if arguments.dry_run {
        return Ok(Exit::Passed);
    }
    let mut outcome = Outcome::default();
    for change in found.as_ref().unwrap_or(&Findings::default()).forgettings(persons) {
        outcome = target.commit(change)?;
    }
    terminal.object(
        "forgotten",
        &json!({"persons": persons, "position": outcome.position, "not_reached": outcome.not_reached}),
    );
    let who = if let [person] = &persons[..] { person.to_string() } else { format!("{} persons", persons.len()) };
    let caveat = match &found {
        Some(found) if found.places.iter().any(|place| !place.is_doubtful) => ", except in the places above",
        Some(found) if found.values == 0 && found.copies.is_empty() => ", but this log had no value to delete",
        _ => "",
    };
    terminal.line(format_args!("{} {who}{caveat}", good("forgotten  ")));
    for place in &outcome.not_reached {
        terminal.line(format_args!("{} {place}", strong("not reached")));
    }
    if !is_searched {
        print_unsearched(terminal, &rules);
    }
    let is_incomplete = outcome.leaves_a_store() || found.as_ref().is_some_and(Findings::leaves_values);
    Ok(if is_incomplete { Exit::Inconclusive } else { Exit::Passed })
}

/// Names what only a search would have found.
fn print_unsearched(terminal: &Terminal, rules: &[Rule]) {
    let copies = "copies in calls, kept responses and errors that only the search finds";
    terminal.line(format_args!("{} {copies}", strong("not reached")));
    for rule in rules.iter().filter(|rule| !rule.prefix().is_empty()) {
        let (event_type, prefix) = (&rule.event_type, rule.prefix());
        terminal.line(format_args!("{} {event_type} on keys that do not begin with {prefix}", strong("not reached")));
    }
}

fn describe(rule: &Rule) -> String {
    let about = rule.about.as_ref().map_or_else(String::new, |about| format!("its field {about}, or else "));
    let keys = match rule.prefix() {
        "" => String::new(),
        prefix => format!("; only on keys that begin with {prefix}"),
    };
    format!("{}: {}; the person is {about}its key{keys}", rule.event_type, rule.fields.join(", "))
}

/// The command that declares a rule for all keys.
fn command_for(rule: &Rule) -> String {
    let fields: Vec<String> = rule.fields.iter().map(quote).collect();
    let about = rule.about.as_ref().map_or_default(|about| format!(" --about {}", quote(about)));
    format!("dacapo personal {} {}{about}", quote(&rule.event_type), fields.join(" "))
}

fn print_findings(terminal: &Terminal, found: &Findings) {
    terminal.object("found", found);
    let places =
        found.places.iter().filter(|it| !it.is_doubtful).map(|it| 1 + it.more).sum::<u64>() + found.more_places;
    let (values, all) = (count(found.values, "value", "values"), count(places, "place", "places"));
    let copies = match found.copies.len() as u64 {
        0 => String::new(),
        copies => format!(" and {}", count(copies, "further copy", "further copies")),
    };
    terminal.line(format_args!("{} {values}{copies} to delete, and {all} in clear", strong("found      ")));
    for (label, names) in [("full name  ", &found.full_names), ("on the keys", &found.keys)] {
        let shown: Vec<&str> = names.iter().take(PLACES_SHOWN).map(Key::as_str).collect();
        let more = if names.len() > PLACES_SHOWN { ", and more" } else { "" };
        if !shown.is_empty() {
            terminal.line(format_args!("{} {}{more}", strong(label), shown.join(", ")));
        }
    }
    if let Some(id) = found.shared_ids.first() {
        let line = "counts only under its full name; in other fields it is taken for somebody else's";
        let others = if found.shared_ids.len() > 1 { ", like the other short ids," } else { "" };
        terminal.line(format_args!("{} {id}{others} {line}", strong("the id     ")));
    }
    for Place { position, more, is_doubtful, event_type, within, person, field, .. } in
        found.places.iter().take(PLACES_SHOWN)
    {
        let label = if *is_doubtful { strong("perhaps    ") } else { bad("in clear   ") };
        let more = if *more > 0 { format!(" and {more} more") } else { String::new() };
        terminal.line(format_args!("{label} {field} of {person}: {event_type} at {position}{more}, in {within}"));
    }
    if found.places.len() > PLACES_SHOWN {
        terminal
            .line(format_args!("            and {} more lines, which --json has", found.places.len() - PLACES_SHOWN));
    }
    for rule in &found.needed_on_all_keys {
        terminal.line(format_args!("{} declare it for all keys: `{}`", strong("to erase   "), command_for(rule)));
    }
    if !found.needed_on_all_keys.is_empty() {
        let fork = "dacapo fork STORE NEW --personal --redeliver --keep-tokens";
        terminal.line(format_args!("            then forget again, stop the bus, and replace its store: `{fork}`"));
    }
    for person in &found.unknown {
        terminal.line(format_args!("{} no personal field is about {person}; check the name", bad("unknown    ")));
    }
    if found.unsearched > 0 {
        terminal.line(format_args!("{} {} values; name fewer persons at once", bad("unsearched "), found.unsearched));
    }
}
