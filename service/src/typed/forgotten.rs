//! Reads data in which forgotten personal values were replaced by placeholders that their Rust types cannot hold.
//!
//! Only forgotten values change, and as little as possible. Each is tried in this order:
//!
//! 1. As its placeholder.
//! 2. As `null`, which an `Option` reads.
//! 3. If it was an object or a list, field by field. Each field that serde demands gets the first placeholder that it reads.
//!
//! Serde does not reveal the type of a field, so its errors guide the search. Each candidate for the data is a `Draft`.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
};

use dacapo_core::{Data, personal::STAND_IN};

use super::flaw::Flaw;

/// Ends a search that the errors cannot guide. A plain struct needs about three attempts for each field.
const ATTEMPTS_MAX: usize = 1_000;

/// Reads data whose forgotten fields are listed with commas between them.
pub(super) fn read<T>(data: &Data, fields: &str, attempt: impl Fn(&str) -> Result<T, Flaw>) -> Option<T> {
    let mut value = None;
    try_drafts(data, fields, &mut |json| attempt(json).map(|read| value = Some(read)));
    value
}

/// This is not generic, so the search is not compiled for each enum.
fn try_drafts(data: &Data, fields: &str, attempt: &mut dyn FnMut(&str) -> Result<(), Flaw>) {
    Draft::of(data, &fields.split(',').collect::<Vec<_>>()).search(attempt);
}

/// Returns the data as it will be once these fields are forgotten.
pub(super) fn with_placeholders(data: &Data, fields: &[&str]) -> Data {
    Data::from_text(Draft::of(data, fields).to_string()).expect("a draft is JSON")
}

/// Whether the type of a field accepts no placeholder at all. It needs no event, and returns false if it cannot tell.
pub(super) fn accepts_no_placeholder(field: &str, attempt: impl Fn(&str) -> Result<(), Flaw>) -> bool {
    let path: Vec<String> = field.split('.').map(str::to_owned).collect();
    let wrap = |inner, name: &String| Draft::Outer(vec![(name.clone(), inner)]);
    let alone = path.iter().rev().fold(Draft::blank(ALL_GUESSES), wrap);
    // Serde reports the other fields as missing only after it has read this one, so any other error means success.
    let read = alone.search(|json| match attempt(json) {
        Err(flaw) if flaw.path.starts_with(&path) && !flaw.is_unknown_field() => Err(flaw),
        _ => Ok(()),
    });
    read.is_none()
}

/// What to try for a forgotten value. `Fields` and `Items` are an object and a list that grow as serde demands.
#[derive(Debug, Clone, Copy)]
enum Guess {
    Text,
    Json(&'static str),
    Fields,
    Items,
}

const NULL: Guess = Guess::Json("null");
const ALL_GUESSES: &[Guess] = &[Guess::Text, Guess::Json("0"), Guess::Json("false"), NULL, Guess::Fields, Guess::Items];

/// The members of an object by their names, or the items of a list by their indices.
type Members = Vec<(String, Draft)>;

/// A candidate for the data, which the type may be able to read.
#[derive(Debug, Clone)]
enum Draft {
    Intact(Data),
    /// An object with a forgotten value in it.
    Outer(Members),
    /// A forgotten value: the guesses that are left, the current one first, and the members of the current one.
    Blank(&'static [Guess], Members),
}

impl Draft {
    /// Builds the first draft for these forgotten paths. As in the bus, a path ends at a non-object, and a name may contain a dot.
    fn of(value: &Data, paths: &[&str]) -> Self {
        if paths.is_empty() {
            return Self::Intact(value.clone());
        }
        // An empty path means that this value itself is forgotten.
        let members = match serde_json::from_str::<BTreeMap<String, Data>>(value.as_str()) {
            Ok(members) if !paths.contains(&"") => members,
            _ => return Self::forgotten(value),
        };
        let mut drafts = Vec::new();
        for (name, member) in members {
            let rests = paths.iter().filter_map(|path| path.strip_prefix(&name));
            // The paths that lead into this member, without its name.
            let within = rests.filter_map(|rest| if rest.is_empty() { Some(rest) } else { rest.strip_prefix('.') });
            let draft = Self::of(&member, &within.collect::<Vec<_>>());
            drafts.push((name, draft));
        }
        Self::Outer(drafts)
    }

    /// The guesses for a forgotten value, by the JSON type that its first byte shows. The last arm is for numbers.
    fn forgotten(value: &Data) -> Self {
        Self::blank(match value.as_str().as_bytes().first() {
            Some(b'n') => &[NULL],
            Some(b'"') => &[Guess::Text, NULL],
            Some(b't' | b'f') => &[Guess::Json("false"), NULL],
            Some(b'{') => &[Guess::Json("{}"), NULL, Guess::Fields],
            Some(b'[') => &[Guess::Json("[]"), NULL, Guess::Items],
            _ => &[Guess::Json("0"), NULL],
        })
    }

    fn blank(guesses: &'static [Guess]) -> Self {
        Self::Blank(guesses, Vec::new())
    }

    /// Tries the drafts with the fewest changes first.
    fn search<T>(self, mut attempt: impl FnMut(&str) -> Result<T, Flaw>) -> Option<T> {
        let (mut queue, mut seen) = (VecDeque::from([self]), BTreeSet::new());
        for _ in 0..ATTEMPTS_MAX {
            let draft = queue.pop_front()?;
            let flaw = match attempt(&draft.to_string()) {
                Ok(value) => return Some(value),
                Err(flaw) => flaw,
            };
            for fixed in draft.fixes(&flaw, &flaw.path) {
                if seen.insert(fixed.signature()) {
                    queue.push_back(fixed);
                }
            }
        }
        None
    }

    /// Identifies a draft among those of the same data. Its JSON would not do: two drafts may differ only in the guesses left.
    fn signature(&self) -> String {
        let (left, members) = match self {
            Self::Intact(_) => return String::new(),
            Self::Outer(members) => (0, members),
            Self::Blank(guesses, members) => (guesses.len(), members),
        };
        let members: Vec<String> = members.iter().map(|(name, member)| name.clone() + &member.signature()).collect();
        format!("({left} {})", members.join(" "))
    }

    /// The drafts with one change that may remove a flaw at this path.
    fn fixes(&self, flaw: &Flaw, path: &[String]) -> Vec<Self> {
        let (guesses, members) = match self {
            Self::Intact(_) => return Vec::new(),
            Self::Outer(members) => return fix_members(members, flaw, path).into_iter().map(Self::Outer).collect(),
            Self::Blank(guesses, members) => (*guesses, members),
        };
        let has = |wanted: &String| members.iter().any(|(name, _)| name == wanted);
        let is_in_member = path.first().is_some_and(has);
        // The field or item that serde misses in the current guess. It is added.
        let lacking = match guesses[0] {
            _ if is_in_member => None,
            Guess::Fields => flaw.missing_field().filter(|field| !has(field)),
            Guess::Items => flaw.lacks_items().then(|| members.len().to_string()),
            Guess::Text | Guess::Json(_) => None,
        };
        if let Some(name) = lacking {
            let mut members = members.clone();
            members.push((name, Self::blank(ALL_GUESSES)));
            return vec![Self::Blank(guesses, members)];
        }
        // Otherwise a member changes, or the guess as a whole gives way to the next.
        let fixed = fix_members(members, flaw, path).into_iter().map(|members| Self::Blank(guesses, members));
        let next_guess = (!is_in_member && guesses.len() > 1).then(|| Self::blank(&guesses[1..]));
        fixed.chain(next_guess).collect()
    }
}

/// Returns the lists of members with one change that may remove the flaw. If the path is empty, any member may have the flaw.
fn fix_members(members: &Members, flaw: &Flaw, path: &[String]) -> Vec<Members> {
    let mut all = Vec::new();
    for (index, (name, member)) in members.iter().enumerate() {
        let rest = match path {
            [first, rest @ ..] if first == name => rest,
            [] => path,
            _ => continue,
        };
        for fixed in member.fixes(flaw, rest) {
            let mut members = members.clone();
            members[index].1 = fixed;
            all.push(members);
        }
    }
    all
}

impl fmt::Display for Draft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Intact(value) => f.write_str(value.as_str()),
            Self::Blank([Guess::Text, ..], _) => write!(f, "\"{STAND_IN}\""),
            Self::Blank([Guess::Json(json), ..], _) => f.write_str(json),
            Self::Blank([Guess::Items, ..], items) => {
                let items: Vec<String> = items.iter().map(|(_, item)| item.to_string()).collect();
                write!(f, "[{}]", items.join(","))
            }
            Self::Outer(members) | Self::Blank(_, members) => {
                let member = |(name, value): &(String, Self)| format!("{}:{value}", Data::of(name).as_str());
                write!(f, "{{{}}}", members.iter().map(member).collect::<Vec<_>>().join(","))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn a_search_that_errors_cannot_lead_ends_at_its_limit() {
        let fields: Vec<String> = (0..12).map(|number| format!("field{number}")).collect();
        let data = Data::of(&fields.iter().map(|field| (field, STAND_IN)).collect::<BTreeMap<_, _>>());
        let attempts = Cell::new(0);
        let found = read(&data, &fields.join(","), |json| {
            attempts.set(attempts.get() + 1);
            Flaw::read::<u8>(json)
        });
        assert_eq!((found, attempts.get()), (None, ATTEMPTS_MAX));
    }
}
