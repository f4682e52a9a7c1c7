//! Stores the parts of a CloudEvent for which an event of the log has no field.
//!
//! They form a JSON object in the attribute `cloudevent`: names with their values, `null` for absent ones, and under
//! `data` the [`Form`] of its data. Most events need no extras, and then there is no such attribute.
//!
//! Released versions of Dacapo take at most 16 attributes, with names of 20 letters and values of 1,024 bytes; an
//! instance or a store of such a version could not read an event with others. So extensions beyond that go into the
//! object as well, which is cut into pieces of that size. What is too large even for that is an attribute of its own,
//! and those versions refuse it.

use std::{collections::BTreeMap, fmt::Write as _};

use dacapo_core::attributes::{AttributeError, Attributes, TRACEPARENT};

use super::payload::Form;

/// The attribute's name, and the prefix of those that hold further pieces: `cloudevent2`, `cloudevent3`, …
const NAME: &str = "cloudevent";
/// The member that holds the form of the data.
const DATA: &str = "data";

/// The limits on attributes in released versions.
const RELEASED_MAX: usize = 16;
const RELEASED_NAME_BYTES_MAX: usize = 20;
pub(super) const RELEASED_VALUE_BYTES_MAX: usize = 1_024;
/// The attributes that do not count towards `RELEASED_MAX`.
const UNCOUNTED: [&str; 3] = ["datacontenttype", "time", TRACEPARENT];

/// The parts of one CloudEvent that need storing in the attribute `cloudevent`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Extras {
    /// The values by name. `None` records that the CloudEvent lacked an attribute.
    pub(super) members: BTreeMap<String, Option<String>>,
    pub(super) form: Form,
}

impl Extras {
    /// Stores the value of an attribute.
    pub(super) fn keep(&mut self, name: &str, text: impl Into<String>) {
        self.members.insert(name.to_owned(), Some(text.into()));
    }

    /// Records that an attribute was absent.
    pub(super) fn keep_absence(&mut self, name: &str) {
        self.members.insert(name.to_owned(), None);
    }

    /// The stored value of an attribute.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.members.get(name)?.as_deref()
    }

    /// Builds an event's attributes from `extensions` and these extras, within the released limits if possible.
    pub(super) fn with(mut self, extensions: BTreeMap<String, String>) -> Result<Attributes, AttributeError> {
        let (mut counted, mut plain, mut beyond) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        // What cannot be an attribute at all goes into the object at once.
        for (name, value) in extensions {
            if is_piece_name(&name) || value.chars().any(char::is_control) || is_taken(&name) {
                self.members.insert(name, Some(value));
            } else if name.len() > RELEASED_NAME_BYTES_MAX || value.len() > RELEASED_VALUE_BYTES_MAX {
                beyond.insert(name, value);
            } else if UNCOUNTED.contains(&name.as_str()) {
                plain.insert(name, value);
            } else {
                counted.insert(name, value);
            }
        }
        // Pack what is too long into the object, and then counted extensions, until the rest and the pieces are few enough.
        let (mut packed, mut left) = (self.clone(), counted.clone());
        packed.absorb(beyond.clone());
        while left.len() > RELEASED_MAX {
            packed.absorb(left.pop_last());
        }
        let mut pieces = packed.pieces();
        while left.len() + pieces.len() > RELEASED_MAX && !left.is_empty() {
            packed.absorb(left.pop_last());
            pieces = packed.pieces();
        }
        // Nothing fits the released limits, so the packing is undone.
        if pieces.len() > RELEASED_MAX {
            pieces = self.pieces();
            left = counted;
            left.extend(beyond);
        }
        plain.extend(left);
        plain.extend(pieces);
        Attributes::of(plain)
    }

    fn absorb(&mut self, extensions: impl IntoIterator<Item = (String, String)>) {
        self.members.extend(extensions.into_iter().map(|(name, value)| (name, Some(value))));
    }

    /// Encodes the extras as JSON, split into attributes.
    fn pieces(&self) -> BTreeMap<String, String> {
        let mut members: BTreeMap<&str, Option<&str>> =
            self.members.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
        if self.form != Form::Plain {
            members.insert(DATA, Some(self.form.word()));
        }
        if members.is_empty() {
            return BTreeMap::new();
        }
        let json = serde_json::to_string(&members).unwrap_or_else(|error| unreachable!("texts are JSON: {error}"));
        // Attributes have no control characters, and JSON escapes only some of them.
        let text = json.chars().fold(String::with_capacity(json.len()), |mut text, character| {
            if character.is_control() {
                // Writing to a `String` cannot fail.
                let _ = write!(text, "\\u{:04x}", u32::from(character));
            } else {
                text.push(character);
            }
            text
        });
        let (mut pieces, mut rest) = (BTreeMap::new(), text.as_str());
        while !rest.is_empty() {
            let (piece, after) = rest.split_at(super::truncate(rest, RELEASED_VALUE_BYTES_MAX).len());
            pieces.insert(piece_name(pieces.len()), piece.to_owned());
            rest = after;
        }
        pieces
    }

    /// Splits an event's attributes into its extras and the others.
    pub(super) fn of(attributes: &Attributes) -> (Self, BTreeMap<&str, &str>) {
        let all: BTreeMap<&str, &str> = attributes.iter().collect();
        let pieces: Vec<&str> = (0..).map_while(|index| all.get(piece_name(index).as_str()).copied()).collect();
        let Some(extras) = read(&pieces.concat()) else { return (Self::default(), all) };
        let is_piece = |name: &str| (0..pieces.len()).any(|index| name == piece_name(index));
        (extras, all.into_iter().filter(|(name, _)| !is_piece(name)).collect())
    }
}

/// Parses extras. Events that were not published as CloudEvents may have an unrelated `cloudevent`, which gives `None`.
fn read(text: &str) -> Option<Extras> {
    let mut members: BTreeMap<String, Option<String>> = serde_json::from_str(text).ok()?;
    let form = match members.remove(DATA) {
        Some(word) => Form::of_word(&word?)?,
        None => Form::Plain,
    };
    let letters =
        |name: &String| !name.is_empty() && name.bytes().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit());
    let is_fixed = |name: &String| ["specversion", "type"].contains(&name.as_str());
    members.keys().all(|name| letters(name) && !is_fixed(name)).then_some(Extras { members, form })
}

fn piece_name(piece: usize) -> String {
    if piece == 0 { NAME.to_owned() } else { format!("{NAME}{}", piece + 1) }
}

fn is_piece_name(name: &str) -> bool {
    let number = name.strip_prefix(NAME);
    number.is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Whether an event has a field of this name.
fn is_taken(name: &str) -> bool {
    matches!(Attributes::default().with(name, ""), Err(AttributeError::Taken(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extensions(count: usize, value: &str) -> BTreeMap<String, String> {
        (0..count).map(|number| (format!("ext{number}"), value.to_owned())).collect()
    }

    /// As a released version reads attributes.
    fn is_released(attributes: &Attributes) -> bool {
        let counted = attributes.iter().filter(|(name, _)| !UNCOUNTED.contains(name)).count();
        counted <= 16 && attributes.iter().all(|(name, value)| name.len() <= 20 && value.len() <= 1_024)
    }

    fn there_and_back(extras: &Extras, given: &BTreeMap<String, String>) -> Attributes {
        let attributes = extras.clone().with(given.clone()).expect("fits");
        let (again, others) = Extras::of(&attributes);
        let mut all = again.members;
        all.extend(others.into_iter().map(|(name, value)| (name.to_owned(), Some(value.to_owned()))));
        let mut expected = extras.members.clone();
        expected.extend(given.iter().map(|(name, value)| (name.clone(), Some(value.clone()))));
        assert_eq!((all, again.form), (expected, extras.form));
        attributes
    }

    #[test]
    fn nothing_to_keep_takes_no_attribute() {
        let attributes = there_and_back(&Extras::default(), &extensions(16, "1"));
        assert_eq!(attributes.iter().count(), 16);
    }

    #[test]
    fn what_released_versions_would_refuse_is_packed_such_that_they_take_it() {
        let mut extras = Extras { form: Form::Absent, ..Extras::default() };
        extras.keep_absence("subject");
        extras.keep("sequence", "0007");
        let long = BTreeMap::from([("iodebeziumtxtotalorder".to_owned(), "é".repeat(2_000))]);
        for given in [extensions(17, "1"), extensions(100, "é"), extensions(15, "1"), long, extensions(12, "\u{85}\"")]
        {
            assert!(is_released(&there_and_back(&extras, &given)), "{given:?}");
        }
        let large = there_and_back(&extras, &extensions(60, &"x".repeat(1_000)));
        assert!(!is_released(&large) && large.get("ext59").is_some(), "there is no room for it elsewhere");
    }

    #[test]
    fn an_attribute_of_that_name_that_is_something_else_is_one_like_any_other() {
        for other in ["yes", "{}x", r#"{"type":"Forged"}"#, r#"{"data":"new"}"#, r#"{"a b":"c"}"#] {
            let attributes = Attributes::default().with(NAME, other).expect("is one");
            assert_eq!(Extras::of(&attributes), (Extras::default(), BTreeMap::from([(NAME, other)])));
        }
        assert_eq!(Extras::of(&Attributes::default()), (Extras::default(), BTreeMap::new()));
    }
}
