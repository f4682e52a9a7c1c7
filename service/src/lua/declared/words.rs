//! A simple lexer that finds the names and string literals in a script and the modules that it requires. It skips comments.

use std::collections::{BTreeMap, BTreeSet};

use mlua::Function;

use crate::lua::Script;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Token {
    Name(String),
    Text(String),
    Sign(&'static str),
}

/// The operators and punctuation that matter here. Any other becomes `Sign("")`, which patterns below use for a parenthesis.
const SIGNS: [&str; 8] = ["..", "==", "~=", ".", ":", "=", "{", ","];

#[derive(Debug, Default)]
pub(super) struct Words {
    /// The tokens of each file, with their lines.
    files: BTreeMap<String, Vec<(usize, Token)>>,
    /// How often each name or string occurs.
    counts: BTreeMap<String, usize>,
    /// The names that occur as in `.name =`.
    assigned: BTreeSet<String>,
    /// The names that a statement assigns to. `locals` has those that follow `local` or `for`.
    targets: BTreeSet<String>,
    locals: BTreeSet<String>,
}

impl Words {
    pub(super) fn of(script: &Script) -> Self {
        let mut words = Self::default();
        let mut unread = vec![(script.file().to_owned(), script.text())];
        unread.extend(script.implied_module().and_then(|name| Some((format!("{name}.lua"), script.module(name)?))));
        while let Some((file, text)) = unread.pop() {
            if words.files.contains_key(&file) {
                continue;
            }
            let tokens = tokenize(text);
            for (index, (_, token)) in tokens.iter().enumerate() {
                let (Token::Name(word) | Token::Text(word)) = token else { continue };
                *words.counts.entry(word.clone()).or_default() += 1;
                match (&tokens[..index], &tokens[index + 1..]) {
                    ([.., (_, Token::Sign("."))], [(_, Token::Sign("=")), ..]) => {
                        _ = words.assigned.insert(word.clone());
                    }
                    // `require "name"` or `require("name")`
                    (_, [(_, Token::Text(name)), ..] | [_, (_, Token::Text(name)), ..]) if word == "require" => {
                        unread
                            .extend(script.module(name).map(|text| (format!("{}.lua", name.replace('.', "/")), text)));
                    }
                    ([.., (_, Token::Name(before))], _) if before == "local" || before == "for" => {
                        words.locals.insert(word.clone());
                    }
                    // `word = …`, unless it is a field in a table constructor.
                    ([.., (_, before)], [(_, Token::Sign("=")), ..]) if !matches!(before, Token::Sign("{" | ",")) => {
                        words.targets.insert(word.clone());
                    }
                    _ => {}
                }
            }
            words.files.insert(file, tokens);
        }
        words
    }

    pub(super) fn has(&self, word: &str) -> bool {
        self.counts.contains_key(word)
    }

    /// Whether the script may load this file. A `require` of a computed name may load any.
    pub(super) fn may_require(&self, file: &str) -> bool {
        let is_computed = |window: &[(usize, Token)]| match window {
            [(_, Token::Name(word)), after @ ..] if word == "require" => {
                !matches!(after, [(_, Token::Text(_)), ..] | [_, (_, Token::Text(_)), (_, Token::Sign(""))])
            }
            _ => false,
        };
        self.files.contains_key(file) || self.files.values().any(|tokens| tokens.windows(4).any(is_computed))
    }

    /// Whether a function may create a global of this name.
    pub(super) fn may_be_global(&self, name: &str) -> bool {
        self.targets.contains(name) && !self.locals.contains(name)
    }

    pub(super) fn is_only_assigned(&self, field: &str) -> bool {
        self.assigned.contains(field) && self.counts.get(field) == Some(&1)
    }

    /// Returns the names in the lines of a function that are not field names.
    pub(super) fn variables_in(&self, function: &Function) -> BTreeSet<&str> {
        let mut names = BTreeSet::new();
        for pair in self.tokens_of(function).windows(2) {
            if let [(_, before), (_, Token::Name(name))] = pair
                && !matches!(before, Token::Sign("." | ":"))
            {
                names.insert(name.as_str());
            }
        }
        names
    }

    /// Returns the fields that a function reads of a variable, if it uses the variable only as `variable.field`.
    pub(super) fn fields_in(&self, function: &Function, variable: &str) -> Option<BTreeSet<String>> {
        let (tokens, mut fields) = (self.tokens_of(function), BTreeSet::new());
        for (index, (_, token)) in tokens.iter().enumerate() {
            if matches!(token, Token::Name(name) if name == variable) {
                let [(_, Token::Sign(".")), (_, Token::Name(field)), ..] = &tokens[index + 1..] else { return None };
                fields.insert(field.clone());
            }
        }
        Some(fields).filter(|fields| !fields.is_empty())
    }

    /// Returns the fields that a function reads of the event in a parameter, if it uses that only as `parameter.field`.
    pub(super) fn event_fields_in(&self, function: &Function, parameter: &str) -> Option<UsedFields> {
        let (tokens, mut is_declared) = (self.tokens_of(function), false);
        let mut taken = UsedFields { fields: BTreeSet::new(), of_data: Some(BTreeSet::new()) };
        for (index, (_, token)) in tokens.iter().enumerate() {
            if !matches!(token, Token::Name(name) if name == parameter) {
                continue;
            }
            match field_at(&tokens[index + 1..]) {
                Some(field) => taken.add(field, field_at(&tokens[index + 3..])),
                None if ends_among_parameters(&tokens[..index]) => is_declared = true,
                None => return None,
            }
        }
        is_declared.then_some(taken)
    }

    /// Returns the strings that a function compares as in `event.type == "Paid"`.
    pub(super) fn types_in(&self, function: &Function) -> BTreeSet<String> {
        use Token::{Name, Sign, Text};
        let tokens: Vec<&Token> = self.tokens_of(function).iter().map(|(_, token)| token).collect();
        let mut types = BTreeSet::new();
        for window in tokens.windows(7) {
            if let [before, Name(_), Sign("."), Name(field), Sign("==" | "~="), Text(name), after] = window
                && field == "type"
                && **before != Sign(".")
                && **after != Sign("..")
            {
                types.insert(name.clone());
            }
        }
        types
    }

    fn tokens_of(&self, function: &Function) -> &[(usize, Token)] {
        let info = function.info();
        let Some(tokens) = info.source.and_then(|source| self.files.get(source.strip_prefix('@')?)) else { return &[] };
        let first = tokens.partition_point(|(line, _)| Some(*line) < info.line_defined);
        let end = tokens.partition_point(|(line, _)| Some(*line) <= info.last_line_defined);
        tokens.get(first..end).unwrap_or_default()
    }
}

/// The fields that a function reads of an event.
pub(super) struct UsedFields {
    pub(super) fields: BTreeSet<String>,
    /// The fields that it reads of the event's data. `None` if it uses the data as a whole.
    pub(super) of_data: Option<BTreeSet<String>>,
}

impl UsedFields {
    fn add(&mut self, field: &str, below: Option<&str>) {
        self.fields.insert(field.to_owned());
        match (field, below, &mut self.of_data) {
            ("data", Some(below), Some(of_data)) => _ = of_data.insert(below.to_owned()),
            ("data", None, _) => self.of_data = None,
            _ => {}
        }
    }
}

/// Returns the field name, if these tokens begin with a dot and a name.
fn field_at(tokens: &[(usize, Token)]) -> Option<&str> {
    if let [(_, Token::Sign(".")), (_, Token::Name(field)), ..] = tokens { Some(field) } else { None }
}

/// Whether a name after these tokens is a parameter, as after `function(state,` or `function add(`.
fn ends_among_parameters(mut tokens: &[(usize, Token)]) -> bool {
    while let [before @ .., (_, Token::Name(_)), (_, Token::Sign(","))] = tokens {
        tokens = before;
    }
    let is_keyword = |token: &Token| matches!(token, Token::Name(word) if word == "function");
    match tokens {
        [.., (_, last), (_, Token::Sign(""))] if is_keyword(last) => true,
        [.., (_, before), (_, Token::Name(_)), (_, Token::Sign(""))] => is_keyword(before),
        _ => false,
    }
}

fn tokenize(mut text: &str) -> Vec<(usize, Token)> {
    let (mut tokens, mut line) = (Vec::new(), 1);
    while let Some(first) = text.chars().next() {
        let (token, length) = token_at(text, first);
        tokens.extend(token.map(|token| (line, token)));
        line += text[..length].matches('\n').count();
        text = &text[length..];
    }
    tokens
}

/// Returns the token with which a text begins, if any, and the number of bytes to advance.
fn token_at(text: &str, first: char) -> (Option<Token>, usize) {
    let is_name_char = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    if let Some(comment) = text.strip_prefix("--") {
        (None, 2 + long_bracket(comment).or(comment.find('\n')).unwrap_or(comment.len()))
    } else if let Some(length) = long_bracket(text) {
        (None, length)
    } else if matches!(first, '"' | '\'') {
        let mut letters = text.char_indices().skip(1);
        while let Some((at, letter)) = letters.next() {
            if letter == first {
                return (Some(Token::Text(text[1..at].to_owned())), at + 1);
            } else if letter == '\\' {
                letters.next();
            }
        }
        (None, text.len())
    } else if is_name_char(first) {
        let length = text.find(|letter| !is_name_char(letter)).unwrap_or(text.len());
        (Some(Token::Name(text[..length].to_owned())), length)
    } else if let Some(sign) = SIGNS.into_iter().find(|sign| text.starts_with(sign)) {
        (Some(Token::Sign(sign)), sign.len())
    } else {
        ((!first.is_whitespace()).then_some(Token::Sign("")), first.len_utf8())
    }
}

/// Returns the length of a long string such as `[[…]]` or `[==[…]==]` at the beginning.
fn long_bracket(text: &str) -> Option<usize> {
    let after = text.strip_prefix('[')?;
    let level = after.len() - after.trim_start_matches('=').len();
    after[level..].strip_prefix('[')?;
    let end = format!("]{}]", &after[..level]);
    Some(text.find(&end)? + end.len())
}
