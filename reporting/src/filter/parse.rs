//! Parses a filter.

use dacapo_core::{Position, WallTime, duration, hooks::Clock as _, json::Number, system::SystemClock};
use dacapo_picture::calendar;

use super::{Bound, Comparison, Field, Filter, NoFilter, Pattern, Status, Term, What, clock};

impl Filter {
    /// Reads a filter; several texts are read as if a space stood between them. A time such as `18:04` is one of today,
    /// by the system's clock.
    pub fn parse<S: AsRef<str>>(texts: &[S]) -> Result<Self, NoFilter> {
        Self::parse_at(texts, SystemClock::new().now().wall)
    }

    /// Parses a filter in which today is the day of `now`.
    pub(crate) fn parse_at<S: AsRef<str>>(texts: &[S], now: WallTime) -> Result<Self, NoFilter> {
        let mut terms = Vec::new();
        for text in texts {
            for word in split_words(text.as_ref())? {
                // Keep the quotation marks, since a quoted time is a search for text.
                let typed: String = word.iter().map(|(letter, _)| letter).collect();
                match clock::span(&typed, now) {
                    Some((from, until)) => terms.extend(
                        [What::After(Bound::Time(from)), What::Before(Bound::Time(until))]
                            .map(|what| Term { negated: false, what }),
                    ),
                    None => terms.push(parse_term(&word, now)?),
                }
            }
        }
        Ok(Self { terms })
    }
}

/// A character of a word, and whether it stands for itself: between quotation marks, all do but an unescaped `*`.
type Letter = (char, bool);

/// Phones and text editors replace plain quotation marks with these.
pub(super) const CURLY: [char; 3] = ['“', '”', '„'];

/// Splits at spaces, except between quotation marks. Within those, a backslash escapes the next character.
fn split_words(text: &str) -> Result<Vec<Vec<Letter>>, NoFilter> {
    let mut words = Vec::new();
    let mut word: Vec<Letter> = Vec::new();
    let mut in_word = false;
    let (mut quoted, mut by_curly) = (false, false);
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        let is_curly = CURLY.contains(&letter);
        let is_quotation_mark = is_curly || letter == '"';
        match letter {
            // A quotation ends with the kind of mark that it began with.
            _ if is_quotation_mark && (!quoted || is_curly == by_curly) => {
                quoted = !quoted;
                by_curly = is_curly;
                // Keep the marks as letters, so that a quoted word is recognised as text even if it is empty.
                word.push(('"', false));
                in_word = true;
            }
            '\\' if quoted => word.push((letters.next().ok_or(NoFilter::Quote)?, true)),
            letter if letter.is_whitespace() && !quoted => {
                if in_word {
                    words.push(std::mem::take(&mut word));
                    in_word = false;
                }
            }
            letter => {
                word.push((letter, quoted && letter != '*'));
                in_word = true;
            }
        }
    }
    if quoted {
        return Err(NoFilter::Quote);
    }
    if in_word {
        words.push(word);
    }
    Ok(words)
}

/// Returns the text without its quotation marks.
fn unquoted(letters: &[Letter]) -> String {
    letters.iter().filter(|(letter, quoted)| *quoted || *letter != '"').map(|(letter, _)| *letter).collect()
}

/// Splits at the commas that are not quoted, and drops empty parts.
fn alternatives(letters: &[Letter]) -> Vec<Pattern> {
    let parts = letters.split(|letter| *letter == (',', false)).map(pattern);
    parts.filter(|part| part.literal() != Some("")).collect()
}

/// Like [`alternatives`], but the commas of a list or an object, such as `[1,2]`, are part of one value.
fn values_of(letters: &[Letter]) -> Vec<Pattern> {
    if matches!(letters.first(), Some(('[' | '{', false))) { vec![pattern(letters)] } else { alternatives(letters) }
}

fn pattern(letters: &[Letter]) -> Pattern {
    Pattern { pieces: letters.split(|letter| *letter == ('*', false)).map(unquoted).collect() }
}

fn parse_term(word: &[Letter], now: WallTime) -> Result<Term, NoFilter> {
    let (negated, body) = match word.first() {
        Some(('-' | '!', false)) => (true, &word[1..]),
        _ => (false, word),
    };
    Ok(Term { negated, what: parse_what(word, body, now)? })
}

/// Parses the condition of a term. `body` is `word` without its sign of negation.
fn parse_what(word: &[Letter], body: &[Letter], now: WallTime) -> Result<What, NoFilter> {
    let empty = || NoFilter::Empty(unquoted(word));
    if let Some(found) = parse_payload(body)? {
        return Ok(found);
    }
    let colon = body.iter().position(|letter| *letter == (':', false));
    // A word that begins with a quotation mark is a text, even if it has a colon.
    let begins_with_name = body.first().is_some_and(|letter| *letter != ('"', false));
    let Some(colon) = colon.filter(|_| begins_with_name) else {
        let text = unquoted(body);
        if begins_with_name && is_end_of_comparison(&text) {
            return Err(NoFilter::Number(text));
        }
        // `1,000` is one text, since nobody searches for `000`.
        let texts = if begins_with_name && is_grouped(&text) { vec![pattern(body)] } else { values_of(body) };
        return if texts.is_empty() { Err(empty()) } else { Ok(What::Text(texts)) };
    };
    let (name, value) = (unquoted(&body[..colon]), &body[colon + 1..]);
    let parts = alternatives(value);
    if parts.is_empty() {
        return Err(empty());
    }
    if let Some(field) = Field::ALL.into_iter().find(|field| field.name() == name) {
        return Ok(What::Field(field, parts));
    }
    match name.as_str() {
        "service" => Ok(What::Service(parts)),
        "status" => parts.iter().map(status).collect::<Result<_, _>>().map(What::Status),
        "after" => parse_bound(&unquoted(value), now).map(What::After),
        "before" => parse_bound(&unquoted(value), now).map(What::Before),
        // A number before the colon is the hour of a time that is not valid.
        _ if name.parse::<u8>().is_ok() => Err(NoFilter::Bound(unquoted(word))),
        _ => Err(NoFilter::Field(name)),
    }
}

/// Returns whether `text` is the end of `pence > 1000` or `pence >1000`, which would otherwise search for several texts.
fn is_end_of_comparison(text: &str) -> bool {
    let value = text.trim_start_matches(['=', '<', '>']);
    value.len() < text.len() && (value.is_empty() || Number::of(value).is_some())
}

/// Parses `path>number` or `path=text`. Returns `None` if the word has another form.
fn parse_payload(body: &[Letter]) -> Result<Option<What>, NoFilter> {
    let is_name = |(letter, quoted): &Letter| *quoted || *letter == '"' || is_of_path(*letter);
    let end = body.iter().position(|letter| !is_name(letter)).unwrap_or(body.len());
    let path = unquoted(&body[..end]);
    let sign: String =
        body[end..].iter().take(2).take_while(|(_, quoted)| !quoted).map(|(letter, _)| *letter).collect();
    let Some(comparison) = Comparison::ALL.into_iter().find(|one| !path.is_empty() && sign.starts_with(one.sign()))
    else {
        return Ok(None);
    };
    let rest = &body[end + comparison.sign().len()..];
    let values = values_of(rest);
    if values.is_empty() {
        return Err(NoFilter::Empty(unquoted(body)));
    }
    if !rest.contains(&('"', false)) && may_be_one_number(comparison, &unquoted(rest)) {
        return Err(NoFilter::Grouped(unquoted(body)));
    }
    // Any text can be equal or different. Only a number can be greater or less.
    let are_numbers = values.iter().all(|value| value.literal().and_then(Number::of).is_some());
    if !are_numbers && !matches!(comparison, Comparison::Equal | Comparison::Different) {
        return Err(NoFilter::Number(unquoted(body)));
    }
    Ok(Some(What::Payload { path, comparison, values }))
}

/// Whether the name of a field may have this character without quotation marks.
pub(super) fn is_of_path(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "_.-$@".contains(letter) || !letter.is_ascii()
}

/// Returns whether the values of a comparison may be meant as one number, as in `=1,000` or `>12,50`. The language does
/// not read that as a number, so it needs quotation marks.
pub(super) fn may_be_one_number(comparison: Comparison, values: &str) -> bool {
    is_grouped(values) || (values.contains(',') && !matches!(comparison, Comparison::Equal | Comparison::Different))
}

/// Returns whether `text` is a number in groups of three digits, such as `1,000` or `12'500.50`.
fn is_grouped(text: &str) -> bool {
    let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let marks = [',', '\'', '’'];
    let Some((first, others)) = whole.split_once(marks) else { return false };
    (1..=3).contains(&first.len())
        && is_digits(first)
        && is_digits(fraction)
        && others.split(marks).all(|group| group.len() == 3 && is_digits(group))
}

fn status(name: &Pattern) -> Result<Status, NoFilter> {
    let found = Status::ALL.into_iter().find(|one| name.literal() == Some(one.name()));
    found.ok_or_else(|| NoFilter::Status(name.pieces.join("*")))
}

fn parse_bound(text: &str, now: WallTime) -> Result<Bound, NoFilter> {
    let position = || text.parse().ok().map(|position| Bound::Position(Position(position)));
    let time = || calendar::parse_in_utc(text).or_else(|| Some(clock::span(text, now)?.0)).map(Bound::Time);
    position().or_else(|| since(text).map(Bound::Since)).or_else(time).ok_or_else(|| NoFilter::Bound(text.to_owned()))
}

/// Parses a duration such as `12.5s` into exact microseconds.
fn since(text: &str) -> Option<u64> {
    duration::parse(text).map(|since| since.as_micros() as u64)
}

/// Formats a wall time so that it parses back exactly.
pub(super) fn format_time(time: WallTime) -> String {
    let text = calendar::show(time);
    match time.0 % 1_000 {
        0 => text,
        micros => text.replace('Z', &format!("{micros:03}Z")),
    }
}
