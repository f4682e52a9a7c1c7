//! Stores the parts of a CloudEvent for which an event of the log has no field.
//!
//! They form a JSON object in the attribute `cloudevent`: names with their values, `null` for absent ones, and under
//! `data` the [`Form`] of its data. Most events need no extras, and then there is no such attribute.
//!
//! The log may also have events whose object is cut into pieces, in `cloudevent`, `cloudevent2`, `cloudevent3`, …

use std::{collections::BTreeMap, fmt::Write as _};

use dacapo_core::attributes::{AttributeError, Attributes};

use super::payload::Form;

/// The attribute's name, and the prefix of those that hold further pieces.
const NAME: &str = "cloudevent";
/// The member that holds the form of the data.
const DATA: &str = "data";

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

    /// Builds an event's attributes from `extensions` and these extras.
    pub(super) fn with(mut self, extensions: BTreeMap<String, String>) -> Result<Attributes, AttributeError> {
        let mut attributes = BTreeMap::new();
        for (name, value) in extensions {
            if is_extra(&name, &value) {
                self.keep(&name, value);
            } else {
                attributes.insert(name, value);
            }
        }
        attributes.extend(self.json().map(|json| (NAME.to_owned(), json)));
        Attributes::of(attributes)
    }

    /// Encodes the extras as the value of an attribute. `None` if there are none.
    fn json(&self) -> Option<String> {
        let mut members: BTreeMap<&str, Option<&str>> =
            self.members.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
        if self.form != Form::Plain {
            members.insert(DATA, Some(self.form.word()));
        }
        if members.is_empty() {
            return None;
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
        Some(text)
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

/// Whether an extension cannot be an attribute of its own, but a member of the extras. One with an invalid name cannot be either.
fn is_extra(name: &str, value: &str) -> bool {
    let refusal = Attributes::default().with(name, value).err();
    is_piece_name(name) || refusal.is_some_and(|refusal| !matches!(refusal, AttributeError::Name(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extensions(count: usize, value: &str) -> BTreeMap<String, String> {
        (0..count).map(|number| (format!("ext{number}"), value.to_owned())).collect()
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
    fn only_what_cannot_be_an_attribute_goes_into_the_extras() {
        let mut extras = Extras { form: Form::Absent, ..Extras::default() };
        extras.keep_absence("subject");
        extras.keep("sequence", "0007");
        let one = |name: &str, value: &str| BTreeMap::from([(name.to_owned(), value.to_owned())]);
        let long = "é".repeat(2_000);
        for (given, plain) in [
            (extensions(100, "é"), 100),
            (one("iodebeziumtxtotalorder", &long), 1),
            (extensions(12, "\u{85}\""), 0),
            (one("datacontenttype", &long), 0),
            (one("cloudevent2", "x"), 0),
        ] {
            assert_eq!(there_and_back(&extras, &given).iter().count(), plain + 1, "{given:?}");
        }
        assert!(matches!(extras.with(one("Not-a-name", "\n")), Err(AttributeError::Name(_))));
    }

    #[test]
    fn extras_that_are_stored_in_pieces_are_read() {
        let pieces = [("cloudevent", r#"{"ext":"a"#), ("cloudevent2", r#"b","subj"#), ("cloudevent3", r#"ect":null}"#)];
        let stored = pieces.into_iter().chain([("other", "1")]).map(|(name, value)| (name.into(), value.into()));
        let attributes = Attributes::of(stored.collect()).expect("fits");
        let mut extras = Extras::default();
        extras.keep("ext", "ab");
        extras.keep_absence("subject");
        assert_eq!(Extras::of(&attributes), (extras, BTreeMap::from([("other", "1")])));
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
