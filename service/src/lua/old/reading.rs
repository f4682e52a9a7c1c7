//! Scans the text of a script for evidence of its meaning: its comments, its calls, and which functions write state.

use std::{collections::BTreeSet, ops::Range};

use crate::lua::registered::{Handler, Registrations};

/// The calls that the old platform did not have, as (table, separator, names).
const NEW_CALLS: [(&str, &str, &[&str]); 3] = [
    (
        "bus",
        ":",
        &[
            "every",
            "guard",
            "query",
            "retry",
            "invariant",
            "idempotency_key",
            "call",
            "effect",
            "add_form",
            "schedule",
            "cancel",
        ],
    ),
    ("decimal", ".", &["parse", "text", "share"]),
    ("json", ".", &["list"]),
];

/// A script as tokens, each with its line. A string literal is one token.
#[derive(Default)]
pub(super) struct Source<'a> {
    tokens: Vec<&'a str>,
    lines: Vec<usize>,
    pub(super) comments: Vec<(usize, &'a str)>,
}

struct Function<'a> {
    name: Option<&'a str>,
    tokens: Range<usize>,
}

impl<'a> Source<'a> {
    pub(super) fn of(mut text: &'a str) -> Self {
        let (mut source, mut line) = (Self::default(), 1);
        while !text.is_empty() {
            let (token, rest) = text.split_at(token_length(text));
            if let Some(comment) = token.strip_prefix("--") {
                source.comments.push((line, comment));
            } else if !token.trim().is_empty() {
                source.tokens.push(token);
                source.lines.push(line);
            }
            line += token.matches('\n').count();
            text = rest;
        }
        source
    }

    /// Returns the first call that the old platform did not have, with its line.
    pub(super) fn first_new_call(&self) -> Option<(usize, String)> {
        self.tokens.windows(3).zip(&self.lines).find_map(|(call, line)| {
            let is_it =
                |(table, sign, names): &(&str, &str, &[&str])| call[..2] == [*table, *sign] && names.contains(&call[2]);
            NEW_CALLS.iter().any(is_it).then(|| (*line, call.concat()))
        })
    }

    /// Returns the line of a `redis:set` that only routes can reach.
    pub(super) fn write_in_a_route(&self, file: &str, registered: &Registrations) -> Option<usize> {
        let functions = self.functions();
        let reached = |handlers: Vec<&Handler>| self.reached(&functions, file, &handlers);
        let Registrations { routes, listeners, rebuilds, receipts, .. } = registered;
        let by_routes = reached(routes.iter().map(|(_, handler)| handler).collect());
        let by_events = reached(listeners.values().chain(rebuilds.values()).chain(receipts.values()).collect());
        // A route that catches the refusal of its write runs with the current meaning too.
        if by_routes.iter().any(|at| matches!(self.tokens[*at], "pcall" | "xpcall")) {
            return None;
        }
        let mut only = by_routes.difference(&by_events);
        only.find(|at| matches!(self.tokens[**at..], ["redis", ":", "set", ..])).map(|at| self.lines[*at])
    }

    /// Returns the token indices of these handlers, and of the functions that they call by an unambiguous name.
    fn reached(&self, functions: &[Function<'_>], file: &str, handlers: &[&Handler]) -> BTreeSet<usize> {
        let mut open: Vec<&Function<'_>> = Vec::new();
        for info in handlers.iter().map(|handler| handler.function.info()) {
            open.extend(functions.iter().filter(|function| {
                info.short_src.as_deref() == Some(file)
                    && info.line_defined == Some(self.lines[function.tokens.start])
                    && info.last_line_defined == Some(self.lines[function.tokens.end])
            }));
        }
        let mut reached = BTreeSet::new();
        while let Some(function) = open.pop() {
            for at in function.tokens.clone().filter(|at| reached.insert(*at)) {
                let is_call = matches!(self.tokens[at + 1], "(" | "{") && !matches!(self.tokens[..at], [.., "." | ":"]);
                let mut callees = functions.iter().filter(|other| is_call && other.name == Some(self.tokens[at]));
                if let (Some(only_callee), None) = (callees.next(), callees.next()) {
                    open.push(only_callee);
                }
            }
        }
        reached
    }

    fn functions(&self) -> Vec<Function<'a>> {
        let (mut functions, mut blocks) = (Vec::new(), Vec::new());
        for (at, token) in self.tokens.iter().enumerate() {
            match *token {
                "function" | "if" | "do" => blocks.push(at),
                "end" => {
                    let Some(start) = blocks.pop().filter(|start| self.tokens[*start] == "function") else { continue };
                    let name = match self.tokens.split_at(start) {
                        // `function name(` or `local name = function`
                        (_, [_, name, "(", ..]) | ([.., "local", name, "="], _) => Some(*name),
                        _ => None,
                    };
                    functions.push(Function { name, tokens: start..at });
                }
                _ => {}
            }
        }
        functions
    }
}

/// Returns the length in bytes of the comment, string, word or punctuation that a text begins with.
fn token_length(text: &str) -> usize {
    if let Some(comment) = text.strip_prefix("--") {
        return 2 + long_brackets(comment).or_else(|| comment.find('\n')).unwrap_or(comment.len());
    }
    let is_of_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    match text.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            let mut escaped = false;
            let end = text[1..].find(|letter| {
                let ends = letter == quote && !escaped;
                escaped = letter == '\\' && !escaped;
                ends
            });
            end.map_or(text.len(), |end| end + 2)
        }
        Some(sign) if !is_of_word(sign) => long_brackets(text).unwrap_or(sign.len_utf8()),
        _ => text.find(|letter| !is_of_word(letter)).unwrap_or(text.len()),
    }
}

/// Returns the length in bytes of a leading `[==[ … ]==]`.
fn long_brackets(text: &str) -> Option<usize> {
    let inner = text.strip_prefix('[')?.trim_start_matches('=').strip_prefix('[')?;
    let end = format!("]{}]", "=".repeat(text.len() - inner.len() - 2));
    Some(text.find(&end).map_or(text.len(), |at| at + end.len()))
}
