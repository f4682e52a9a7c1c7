//! Reading a filter.

use dacapo_core::{Position, WallTime, duration, hooks::Clock as _, json::Number, system::SystemClock};

use super::{Bound, Comparison, Field, Filter, NoFilter, Status, Term, Value, What, clock};
use crate::calendar;

impl Filter {
    /// Reads a filter; several texts are read as if a space stood between them. A time such as `18:04` is one of today,
    /// by the system's clock.
    pub fn parse<S: AsRef<str>>(texts: &[S]) -> Result<Self, NoFilter> {
        Self::parse_at(texts, SystemClock::new().now().wall)
    }

    /// Parses a filter in which today is the day of `now`.
    pub fn parse_at<S: AsRef<str>>(texts: &[S], now: WallTime) -> Result<Self, NoFilter> {
        let mut terms = Vec::new();
        for text in texts {
            for word in words(text.as_ref())? {
                // With its quotation marks, since a time between them is a text.
                let typed: String = word.iter().map(|(letter, _)| letter).collect();
                match clock::span(&typed, now) {
                    Some((from, until)) => terms.extend(
                        [What::After(Bound::Time(from)), What::Before(Bound::Time(until))]
                            .map(|what| Term { negated: false, what }),
                    ),
                    None => terms.push(term(&word, now)?),
                }
            }
        }
        Ok(Self { terms })
    }
}

/// A character of a word, and whether it stood between quotation marks.
type Letter = (char, bool);

/// Phones, and programs that improve what people write, make these of plain quotation marks.
pub(super) const CURLY: [char; 3] = ['“', '”', '„'];

/// Splits at spaces, except between quotation marks. Within these a backslash takes the next character as it is.
fn words(text: &str) -> Result<Vec<Vec<Letter>>, NoFilter> {
    let mut words = Vec::new();
    let mut word: Vec<Letter> = Vec::new();
    let mut begun = false;
    let (mut quoted, mut by_curly) = (false, false);
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        let is_curly = CURLY.contains(&letter);
        match letter {
            // What begins with one kind of mark ends with the same kind.
            _ if (is_curly || letter == '"') && (!quoted || is_curly == by_curly) => {
                (quoted, by_curly) = (!quoted, is_curly);
                // Marks of its own, so that a quoted word is known as text even if nothing is in it.
                word.push(('"', false));
                begun = true;
            }
            '\\' if quoted => word.push((letters.next().ok_or(NoFilter::Quote)?, true)),
            letter if letter.is_whitespace() && !quoted => {
                if begun {
                    words.push(std::mem::take(&mut word));
                    begun = false;
                }
            }
            letter => {
                word.push((letter, quoted));
                begun = true;
            }
        }
    }
    if quoted {
        return Err(NoFilter::Quote);
    }
    if begun {
        words.push(word);
    }
    Ok(words)
}

/// The text without the marks around it.
fn plain(letters: &[Letter]) -> String {
    letters.iter().filter(|(letter, quoted)| *quoted || *letter != '"').map(|(letter, _)| *letter).collect()
}

/// Its parts between commas that are not quoted, without empty ones.
fn alternatives(letters: &[Letter]) -> Vec<String> {
    letters.split(|letter| *letter == (',', false)).map(plain).filter(|part| !part.is_empty()).collect()
}

fn term(word: &[Letter], now: WallTime) -> Result<Term, NoFilter> {
    let (negated, body) = match word.first() {
        Some(('-' | '!', false)) => (true, &word[1..]),
        _ => (false, word),
    };
    Ok(Term { negated, what: what(word, body, now)? })
}

fn what(word: &[Letter], body: &[Letter], now: WallTime) -> Result<What, NoFilter> {
    let empty = || NoFilter::Empty(plain(word));
    if let Some(found) = payload(body)? {
        return Ok(found);
    }
    let colon = body.iter().position(|letter| *letter == (':', false));
    let begins_with_name = body.first().is_some_and(|letter| *letter != ('"', false));
    let Some(colon) = colon.filter(|_| begins_with_name) else {
        let text = plain(body);
        if begins_with_name && is_end_of_comparison(&text) {
            return Err(NoFilter::Number(text));
        }
        return if text.is_empty() { Err(empty()) } else { Ok(What::Text(text)) };
    };
    let (name, value) = (plain(&body[..colon]), &body[colon + 1..]);
    let parts = alternatives(value);
    if parts.is_empty() {
        return Err(empty());
    }
    if let Some(field) = Field::ALL.into_iter().find(|field| field.name() == name) {
        return Ok(What::Field(field, parts));
    }
    match name.as_str() {
        "service" => Ok(What::Service(parts)),
        "status" => parts.iter().map(|part| status(part)).collect::<Result<_, _>>().map(What::Status),
        "after" => bound(&plain(value), now).map(What::After),
        "before" => bound(&plain(value), now).map(What::Before),
        _ if name.parse::<u8>().is_ok() => Err(NoFilter::Bound(plain(word))),
        _ => Err(NoFilter::Field(name)),
    }
}

/// Whether it is the end of `pence > 1000` or `pence >1000`, which would else look for several texts.
fn is_end_of_comparison(text: &str) -> bool {
    let value = text.trim_start_matches(['=', '<', '>']);
    value.len() < text.len() && (value.is_empty() || Number::of(value).is_some())
}

/// `path>number`, `path=text`; none if it is not of this shape.
fn payload(body: &[Letter]) -> Result<Option<What>, NoFilter> {
    let is_name = |letter: &Letter| !letter.1 && (letter.0.is_ascii_alphanumeric() || "_.".contains(letter.0));
    let end = body.iter().position(|letter| !is_name(letter)).unwrap_or(body.len());
    let sign: String =
        body[end..].iter().take(2).take_while(|(_, quoted)| !quoted).map(|(letter, _)| *letter).collect();
    let Some(comparison) = Comparison::ALL.into_iter().find(|one| end > 0 && sign.starts_with(one.sign())) else {
        return Ok(None);
    };
    let rest = &body[end + comparison.sign().len()..];
    let text = plain(rest);
    if text.is_empty() {
        return Err(NoFilter::Empty(plain(body)));
    }
    let is_quoted = rest.first() == Some(&('"', false));
    let value = match short(&text).filter(|_| !is_quoted) {
        Some(number) => Value::Number(number),
        None if !is_quoted && is_grouped(&text) => return Err(NoFilter::Number(plain(body))),
        None if matches!(comparison, Comparison::Equal | Comparison::Different) || Number::of(&text).is_some() => {
            Value::Text(text)
        }
        None => return Err(NoFilter::Number(plain(body))),
    };
    Ok(Some(What::Payload { path: plain(&body[..end]), comparison, value }))
}

/// Digits with commas or apostrophes between them: a number as people write it, which the language does not read. In
/// quotation marks it is a text.
pub(super) fn is_grouped(text: &str) -> bool {
    let is_mark = |letter| matches!(letter, ',' | '\'' | '’');
    text.starts_with(|letter: char| letter.is_ascii_digit())
        && text.contains(is_mark)
        && text.chars().all(|letter| letter.is_ascii_digit() || letter == '.' || is_mark(letter))
}

/// A number of which 64 bits of floating point hold every digit.
pub(super) fn short(text: &str) -> Option<f64> {
    let exact = Number::of(text)?;
    text.parse().ok().filter(|short: &f64| Number::of(&short.to_string()) == Some(exact))
}

fn status(text: &str) -> Result<Status, NoFilter> {
    Status::ALL.into_iter().find(|one| one.name() == text).ok_or_else(|| NoFilter::Status(text.to_owned()))
}

fn bound(text: &str, now: WallTime) -> Result<Bound, NoFilter> {
    let position = || text.parse().ok().map(|position| Bound::Position(Position(position)));
    let time = || calendar::parse(text).or_else(|| Some(clock::span(text, now)?.0)).map(Bound::Time);
    position().or_else(|| since(text).map(Bound::Since)).or_else(time).ok_or_else(|| NoFilter::Bound(text.to_owned()))
}

/// `12.5s` in microseconds, to the last digit.
fn since(text: &str) -> Option<u64> {
    duration::parse(text).map(|since| since.as_micros() as u64)
}

/// A wall time as the language reads it back.
pub(super) fn written(time: WallTime) -> String {
    let text = calendar::show(time);
    match time.0 % 1_000 {
        0 => text,
        micros => text.replace('Z', &format!("{micros:03}Z")),
    }
}
