//! Imitates how Compose passes values on: it types `True`, `010` and `1.10`, and splits commands by rules of its own.

use chrono::NaiveDate;

/// Returns the text that Compose makes of an unquoted value, if that is a boolean, a number or a date.
pub(super) fn typed(text: &str) -> Option<String> {
    if matches!(text, "True" | "TRUE" | "False" | "FALSE") {
        return Some(text.to_ascii_lowercase());
    }
    let digits = text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)).then(|| text.replace('_', ""))?;
    date(text).or_else(|| integer(&digits)).or_else(|| float(&digits))
}

fn integer(text: &str) -> Option<String> {
    let (sign, rest) = text.strip_prefix('-').map_or(("", text.strip_prefix('+').unwrap_or(text)), |rest| ("-", rest));
    let (radix, digits) = match rest.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (16, digits),
        Some(("0o" | "0O", digits)) => (8, digits),
        Some(("0b" | "0B", digits)) => (2, digits),
        _ => (if rest.starts_with('0') { 8 } else { 10 }, rest),
    };
    let number = u64::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?;
    Some(format!("{sign}{number}"))
}

/// Formats a float as Go does: with the fewest digits, and with an exponent if it is very small or at least a million.
fn float(text: &str) -> Option<String> {
    let number = text.parse::<f64>().ok().filter(|number| number.is_finite())?;
    let scientific = format!("{number:e}");
    let (digits, exponent) = scientific.split_once('e')?;
    let exponent: i32 = exponent.parse().ok()?;
    Some(if (-4..6).contains(&exponent) { number.to_string() } else { format!("{digits}e{exponent:+03}") })
}

fn date(text: &str) -> Option<String> {
    let three = |text: &str, separator: char| -> Option<[u32; 3]> {
        text.split(separator).map(|it| it.parse().ok()).collect::<Option<Vec<_>>>()?.try_into().ok()
    };
    let (day, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "0:0:0"));
    let (time, zone) = time.split_at(time.find(['Z', '+', '-']).unwrap_or(time.len()));
    let (time, subseconds) = time.split_at(time.find('.').unwrap_or(time.len()));
    let ([year, month, day], [hour, minute, second]) = (three(day, '-')?, three(time, ':')?);
    let has_four_digit_year = text.find('-') == Some(4);
    // A zone is required after a `T`, and forbidden otherwise.
    let has_form = has_four_digit_year && zone.is_empty() != text.contains(['T', 't']);
    if !has_form || hour > 23 || minute.max(second) > 59 {
        return None;
    }
    NaiveDate::from_ymd_opt(year.try_into().ok()?, month, day)?;
    let zone = match zone {
        "" | "Z" | "+00:00" => "+0000 UTC".to_owned(),
        zone => format!("{zone} {zone}").replace(':', ""),
    };
    let subseconds = subseconds.trim_end_matches('0').trim_end_matches('.');
    Some(format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}{subseconds} {zone}"))
}

/// Splits a container's command into words. Also returns the rest from the first shell operator on, which Compose drops.
/// Returns `None` if a quotation mark is not closed.
pub(super) fn split_words(text: &str) -> Option<(Vec<String>, &str)> {
    let (mut words, mut word, mut quote, mut rest) = (Vec::new(), None::<String>, None, "");
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        match (quote, letter) {
            (None | Some('"'), '\\') => word.get_or_insert_default().push(match letters.next()?.1 {
                'n' => '\n',
                't' => '\t',
                other => other,
            }),
            (None, '"' | '\'') => (quote, word) = (Some(letter), Some(word.unwrap_or_default())),
            (Some(open), _) if open == letter => quote = None,
            (None, ' ' | '\t' | '\r' | '\n') => words.extend(word.take()),
            (None, ';' | '&' | '|' | '<' | '>') => {
                // The `2` of `2>file` belongs to the operator.
                word.take_if(|descriptor| letter == '>' && descriptor.starts_with(|c: char| c.is_ascii_digit()));
                rest = &text[at..];
                break;
            }
            _ => word.get_or_insert_default().push(letter),
        }
    }
    words.extend(word);
    quote.is_none().then_some((words, rest))
}
