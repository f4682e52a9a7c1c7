//! A rough outline of source files in any language: where names are defined, and where paths are registered.
//!
//! A *block* is a line with all that is indented below it. Nothing is parsed, since a mistake here only changes the order of trials.

use std::collections::{BTreeMap, BTreeSet};

/// The keywords that are followed by the name of a definition.
const DEFINING: [&str; 8] = ["class", "def", "enum", "fn", "fun", "func", "function", "struct"];

/// The keywords that are followed by the name of a definition only at the top level.
const DECLARING: [&str; 5] = ["const", "let", "static", "type", "var"];

/// Keywords of statements that look like the head of a method.
const CONTROLLING: [&str; 7] = ["catch", "for", "if", "match", "return", "switch", "while"];

/// A name with more definitions than this, such as `new`, is not followed.
const DEFINITIONS_MAX: usize = 3;

/// Longer lines are taken for generated code, and skipped.
const LINE_BYTES_MAX: usize = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Block<'a> {
    pub(super) path: &'a str,
    /// The name that it defines, or the path that it registers.
    pub(super) name: &'a str,
    pub(super) text: &'a str,
}

#[derive(Default)]
pub(super) struct Outline<'a> {
    definitions: BTreeMap<&'a str, Vec<Block<'a>>>,
    /// By the last fixed segment of their paths.
    registrations: BTreeMap<&'a str, Vec<Block<'a>>>,
}

impl<'a> Outline<'a> {
    pub(super) fn add(&mut self, path: &'a str, text: &'a str) {
        let mut rest = text;
        for line in text.split_inclusive('\n') {
            if line.len() <= LINE_BYTES_MAX {
                let block = |name| Block { path, name, text: first_block(rest) };
                if let Some(name) = defined_name(line) {
                    self.definitions.entry(name).or_default().push(block(name));
                }
                for quoted in line.split(['"', '\'', '`']).skip(1).step_by(2).filter(|it| it.contains('/')) {
                    if let Some(segment) = last_fixed_segment(quoted) {
                        self.registrations.entry(segment).or_default().push(block(quoted));
                    }
                }
            }
            rest = &rest[line.len()..];
        }
    }

    /// The definitions of a function that a stack names, such as `main.(*Shop).pay`.
    pub(super) fn function(&self, path: &str, name: &str) -> Vec<Block<'a>> {
        let all = words(name).filter_map(|word| self.definitions.get(word)).last();
        all.into_iter().flatten().filter(|block| block.path == path).copied().collect()
    }

    /// The blocks that have the end of a route's path in quotes, or are named after it.
    pub(super) fn handlers(&self, route: &str) -> Vec<Block<'a>> {
        let Some(segment) = last_fixed_segment(route) else { return Vec::new() };
        let registered = self.registrations.get(segment).into_iter().flatten();
        let registered = registered.filter(|block| segments(route).ends_with(&segments(block.name)));
        registered.chain(self.definitions_of(&segment.replace('-', "_"))).copied().collect()
    }

    /// The definitions of the names in a block.
    pub(super) fn named_in(&self, block: &Block<'a>) -> BTreeSet<Block<'a>> {
        let names: BTreeSet<&str> = words(block.text).collect();
        names.into_iter().flat_map(|name| self.definitions_of(name)).copied().collect()
    }

    fn definitions_of(&self, name: &str) -> &[Block<'a>] {
        self.definitions.get(name).filter(|all| all.len() <= DEFINITIONS_MAX).map_or(&[], Vec::as_slice)
    }
}

pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && it != '_').filter(|word| !word.is_empty())
}

/// `pay` of `POST /orders/{id}/pay`, and `orders` of `/orders/:id`.
pub(super) fn last_fixed_segment(route: &str) -> Option<&str> {
    segments(route).into_iter().flatten().next_back()
}

/// The segments of the path in a text. A parameter is `None`.
fn segments(text: &str) -> Vec<Option<&str>> {
    let path = text.split([' ', '?']).find(|word| word.contains('/')).unwrap_or_default();
    let is_fixed = |segment: &&str| !segment.contains(['{', ':', '<', '*', '[', '(']);
    path.split('/').filter(|segment| !segment.is_empty()).map(|segment| Some(segment).filter(is_fixed)).collect()
}

/// The block that begins with the first line. A decorator includes what it decorates, and a lone path the next argument.
fn first_block(text: &str) -> &str {
    let depth = indentation(text);
    // `takes_next`: the next line at the same depth belongs to the block, as the first line does.
    let (mut end, mut takes_next) = (0, true);
    for line in text.split_inclusive('\n') {
        let code = line.trim();
        if !code.is_empty() && indentation(line) <= depth {
            let continues = code.starts_with([')', ']', '}', '{']) || code == "where";
            if indentation(line) < depth || !(takes_next || continues) {
                break;
            }
            if !continues {
                let is_lone_path = end == 0 && code.starts_with(['"', '\'']) && !code.contains(' ');
                takes_next = code.starts_with('@') || code.starts_with("#[") || is_lone_path;
            }
        }
        end += line.len();
    }
    text[..end].trim_end()
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start_matches([' ', '\t']).len()
}

/// The name that a line defines: the word after a keyword, the target of an assignment at the top level, or a method.
fn defined_name(line: &str) -> Option<&str> {
    let (code, is_outermost) = (line.trim(), indentation(line) == 0);
    if !code.starts_with(|it: char| it.is_alphabetic() || it == '_') {
        return None;
    }
    // A method in Go has its receiver before its name.
    if let Some(method) = code.strip_prefix("func (") {
        return words(method.split_once(')')?.1).next();
    }
    let code = code.strip_prefix("pub(").and_then(|rest| rest.split_once(')')).map_or(code, |(_, rest)| rest);
    let (head, rest) = code.split_at(code.find(['(', '=', '{', ':', '"', '\'']).unwrap_or(code.len()));
    let keywords = if is_outermost { [&DEFINING[..], &DECLARING] } else { [&DEFINING[..], &[]] };
    for keywords in keywords {
        if let Some(name) = words(head).skip_while(|word| !keywords.contains(word)).nth(1) {
            return Some(name);
        }
    }
    let is_assignment = is_outermost && rest.starts_with('=');
    let is_control = words(head).any(|word| CONTROLLING.contains(&word));
    let is_method = rest.starts_with('(') && rest.ends_with('{') && !rest.contains("=>") && !head.contains('.');
    words(head).last().filter(|_| !is_control && (is_assignment || is_method))
}
