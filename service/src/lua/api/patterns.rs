//! Computes the cost of matching a Lua pattern. Nothing can stop the interpreter during a match, so the steps are counted first.

/// The interpreter refuses a pattern that needs more levels.
const DEPTH_MAX: usize = 200;

type ByteSet = Box<[bool; 256]>;

/// One element of a pattern.
enum Item {
    /// A byte of a set, and the quantifier after it: `*`, `+`, `-`, `?` or none.
    Bytes(ByteSet, Option<u8>),
    /// `%f[set]`: the place between a byte that is not in the set and one that is.
    Frontier(ByteSet),
    /// `%bxy`: a text from `x` to the `y` that balances it.
    Balanced(u8, u8),
    /// `(` and `)`, each with the number of its capture.
    Opens(usize),
    Closes(usize),
    /// A back reference, such as `%1`.
    BackReference(usize),
    End,
}

/// How a pattern is applied.
pub(super) struct Search<'a> {
    pub(super) subject: &'a [u8],
    pub(super) pattern: &'a [u8],
    pub(super) from: usize,
    pub(super) is_anchored: bool,
    /// The most matches to look for.
    pub(super) matches: usize,
}

impl Search<'_> {
    /// Whether the search takes at most `limit` steps.
    pub(super) fn is_within(&self, limit: f64) -> bool {
        // Most searches are cheap even if every quantifier tries every length at every position.
        let count = |signs: &[u8]| self.pattern.iter().filter(|byte| signs.contains(byte)).count() as i32;
        // `%b` and back references scan the subject, so they cost as much as a quantifier.
        let scans = self.pattern.windows(2).any(|two| matches!(two, [b'%', b'b' | b'1'..=b'9']));
        let positions = (self.subject.len().saturating_sub(self.from) + 1) as f64;
        let attempts = positions.powi(count(b"*+-") + i32::from(scans) + i32::from(!self.is_anchored));
        if attempts * 2_f64.powi(count(b"?")) * self.pattern.len() as f64 <= limit {
            return true;
        }
        let (items, captures) = parse_pattern(self.pattern);
        let mut matcher = Matcher { subject: self.subject, captures: vec![(0, 0); captures], budget: limit as i64 };
        let mut at = self.from;
        let mut found = 0;
        let mut last_end = None;
        while at <= self.subject.len() && found < self.matches && matcher.budget >= 0 {
            match matcher.end_of(&items, at, 0) {
                // An empty match at the end of the previous one does not count.
                Some(end) if last_end != Some(end) => {
                    at = end;
                    found += 1;
                    last_end = Some(end);
                }
                _ => at += 1,
            }
            if self.is_anchored {
                break;
            }
        }
        matcher.budget >= 0
    }
}

/// Simulates the interpreter's matcher, and counts its steps.
struct Matcher<'a> {
    subject: &'a [u8],
    captures: Vec<(usize, usize)>,
    budget: i64,
}

impl Matcher<'_> {
    /// Returns the end of a match that starts at `at`. Once the budget is used up, everything matches, which ends the search.
    fn end_of(&mut self, mut items: &[Item], mut at: usize, depth: usize) -> Option<usize> {
        while let [item, rest @ ..] = items
            && self.budget >= 0
            && depth <= DEPTH_MAX
        {
            self.budget -= 1;
            items = rest;
            let text = &self.subject[at..];
            match item {
                Item::Bytes(set, sign) => {
                    let fits = |byte: &&u8| set[usize::from(**byte)];
                    match (text.first().filter(fits), sign) {
                        // The next byte does not fit. That is a mismatch, unless the quantifier allows none.
                        (None, None | Some(b'+')) => return None,
                        (None, _) => {}
                        (_, None) => at += 1,
                        // `-` tries the shortest repetition first.
                        (_, Some(b'-')) => {
                            let longer = (1..).zip(text.iter().take_while(fits)).map(|(length, _)| length);
                            return [0].into_iter().chain(longer).find_map(|it| self.end_of(rest, at + it, depth + 1));
                        }
                        (_, Some(b'?')) => {
                            if let Some(end) = self.end_of(rest, at + 1, depth + 1) {
                                return Some(end);
                            }
                        }
                        // `*` and `+` try the longest first.
                        (_, Some(sign)) => {
                            let longest = text.iter().take_while(fits).count();
                            self.budget -= longest as i64;
                            let mut lengths = (usize::from(*sign == b'+')..=longest).rev();
                            return lengths.find_map(|length| self.end_of(rest, at + length, depth + 1));
                        }
                    }
                }
                Item::Frontier(set) => {
                    let has = |byte: Option<&u8>| set[usize::from(*byte.unwrap_or(&0))];
                    if !has(text.first()) || has(self.subject[..at].last()) {
                        return None;
                    }
                }
                Item::Balanced(open, close) => {
                    let mut level = 1;
                    let inner_length = text.strip_prefix(&[*open])?.iter().position(|byte| {
                        self.budget -= 1;
                        level += if byte == close { -1 } else { i32::from(byte == open) };
                        level == 0
                    })?;
                    at += inner_length + 2;
                }
                Item::Opens(capture) => self.captures[*capture].0 = at,
                Item::Closes(capture) => self.captures[*capture].1 = at,
                Item::BackReference(capture) => {
                    let captured = self.captures.get(*capture).and_then(|(from, to)| self.subject.get(*from..*to))?;
                    self.budget -= captured.len() as i64;
                    at += text.starts_with(captured).then_some(captured.len())?;
                }
                Item::End => text.is_empty().then_some(())?,
            }
        }
        Some(at)
    }
}

/// Parses a pattern up to its first error, where the interpreter stops too. Returns the items and the number of captures.
fn parse_pattern(mut pattern: &[u8]) -> (Vec<Item>, usize) {
    let (mut items, mut open, mut captures) = (Vec::new(), Vec::new(), 0);
    loop {
        let next = match pattern {
            [b'$'] => Some((Item::End, &[][..])),
            // A position capture has no end, so that it equals no text.
            [b'(', b')', rest @ ..] => Some((Item::Opens(captures), rest)),
            [b'(', rest @ ..] => {
                open.push(captures);
                Some((Item::Opens(captures), rest))
            }
            [b')', rest @ ..] => open.pop().map(|capture| (Item::Closes(capture), rest)),
            [b'%', b'b', open, close, rest @ ..] => Some((Item::Balanced(*open, *close), rest)),
            [b'%', b'f', rest @ ..] => parse_set(rest).map(|(set, rest)| (Item::Frontier(set), rest)),
            [b'%', digit @ b'1'..=b'9', rest @ ..] => Some((Item::BackReference(usize::from(digit - b'1')), rest)),
            _ => parse_set(pattern).map(|(set, rest)| match rest {
                [sign @ (b'*' | b'+' | b'-' | b'?'), rest @ ..] => (Item::Bytes(set, Some(*sign)), rest),
                _ => (Item::Bytes(set, None), rest),
            }),
        };
        let Some((item, rest)) = next else { return (items, captures) };
        captures += usize::from(matches!(item, Item::Opens(_)));
        items.push(item);
        pattern = rest;
    }
}

/// Parses the set that a pattern begins with. Returns it, and the rest of the pattern.
fn parse_set(pattern: &[u8]) -> Option<(ByteSet, &[u8])> {
    let set_of = |has: &dyn Fn(u8) -> bool| Box::new(std::array::from_fn(|byte| has(byte as u8)));
    Some(match pattern {
        [] | [b'%'] => return None,
        [b'.', rest @ ..] => (set_of(&|_| true), rest),
        [b'%', class, rest @ ..] => (set_of(&|byte| is_of_class(byte, *class)), rest),
        [b'[', b'^', inner @ ..] | [b'[', inner @ ..] => {
            // Find the closing bracket. One that comes first, or after `%`, is a member of the set.
            let mut end = 0;
            while end == 0 || *inner.get(end)? != b']' {
                end += 1 + usize::from(*inner.get(end)? == b'%');
            }
            let is_negated = pattern[1] == b'^';
            (set_of(&|byte| is_listed(byte, &inner[..end]) != is_negated), &inner[end + 1..])
        }
        [plain, rest @ ..] => (set_of(&|byte| byte == *plain), rest),
    })
}

fn is_listed(byte: u8, mut list: &[u8]) -> bool {
    let mut found = false;
    while !found {
        (found, list) = match list {
            [] => return false,
            [b'%', class, rest @ ..] => (is_of_class(byte, *class), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [plain, rest @ ..] => (byte == *plain, rest),
        };
    }
    true
}

/// Whether a byte matches `%` followed by `class`. An upper-case class is the complement. Any other sign stands for itself.
fn is_of_class(byte: u8, class: u8) -> bool {
    let is_member = match class.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'g' => byte.is_ascii_graphic(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return byte == class,
    };
    is_member != class.is_ascii_uppercase()
}
