//! Reads HTML and XML as a flat list of elements, each with its attributes and its own text.
//!
//! The list is flat because pages leave elements unclosed, and may nest without limit. An element is classified by a short
//! selector, which stays the same when a message or a row appears before it.

use dacapo_harness::plans::plan::PathStep;
use tl::{HTMLTag, ParserOptions};

use super::{
    places::is_token,
    tree::{Node, Syntax, lines},
};

/// Between these delimiters, a `<` does not begin an element. The parser does not know that.
const RAW_TEXTS: [(&str, &str); 3] = [("<script", "</script"), ("<style", "</style"), ("<![CDATA[", "]]>")];

/// The longest entity that is decoded, and the longest name in a selector.
const ENTITY_BYTES_MAX: usize = 10;
const NAME_BYTES_MAX: usize = 60;

/// Returns the elements of a page, or `None` if it has none.
pub(crate) fn elements(page: &str) -> Option<Vec<Node>> {
    let page = preprocess(page);
    let dom = tl::parse(&page, ParserOptions::default()).ok()?;
    dom.nodes().iter().find_map(tl::Node::as_tag)?;
    let mut all: Vec<Node> =
        own_lines(dom.children(), dom.nodes()).into_iter().map(|line| Node::leaf(line, Syntax::Prose)).collect();
    // For each node, the label of the nearest *landmark* around it: a closed element with a name, or a cell.
    // Parents come before their children.
    let mut surroundings = vec![String::new(); dom.nodes().len()];
    let mut column = 0;
    for (index, node) in dom.nodes().iter().enumerate() {
        let Some(element) = node.as_tag() else { continue };
        let (tag, name) = (element.name().as_utf8_str(), name_of(element));
        let mut label = name.as_ref().map_or_else(|| tag.to_string(), |name| format!("{tag}.{name}"));
        let is_cell = matches!(&*tag, "td" | "th" | "dd");
        if is_cell {
            column += 1;
            label = format!("{label}:{column}");
        } else if matches!(&*tag, "tr" | "dl") {
            column = 0;
        }
        let outer = std::mem::take(&mut surroundings[index]);
        let is_closed = element.raw().as_bytes().ends_with(format!("</{tag}>").as_bytes());
        // The class of a row often says only whether the row is odd or even.
        let is_landmark = is_closed && (is_cell || name.is_some()) && !matches!(&*tag, "tr" | "li");
        let children = element.children();
        for child in children.top().as_slice() {
            surroundings[child.get_inner() as usize].clone_from(if is_landmark { &label } else { &outer });
        }
        let selector = format!("{outer} {label}").trim_start().to_owned();
        let step = PathStep::Element { selector, name: name.unwrap_or_else(|| tag.to_string()) };
        for fields in records(element, own_lines(children.top().as_slice(), dom.nodes()), is_closed) {
            all.push(Node::Record(vec![(step.clone(), Node::Record(fields))]));
        }
    }
    Some(all)
}

/// The name and the value of each `input` and `meta` element of a page, in their order.
pub(crate) fn inputs(page: &str) -> Vec<(String, String)> {
    let page = preprocess(page);
    let Ok(dom) = tl::parse(&page, ParserOptions::default()) else { return Vec::new() };
    let mut all = Vec::new();
    for element in dom.nodes().iter().filter_map(tl::Node::as_tag) {
        if matches!(element.name().as_bytes(), b"input" | b"meta") {
            let value = attribute(element, "value").or_else(|| attribute(element, "content"));
            all.extend(attribute(element, "name").zip(value));
        }
    }
    all
}

/// Returns a record of the tag and its attributes. A single line of text is part of it, while several get a record each.
fn records(element: &HTMLTag<'_>, lines: Vec<String>, is_closed: bool) -> Vec<Vec<(PathStep, Node)>> {
    let mut attributes: Vec<_> = element.attributes().iter().collect();
    // A secret is masked by the name that comes before it.
    attributes.sort_by_key(|(name, _)| (name != "name", name.clone()));
    let mut fields = vec![(PathStep::Key, Node::leaf(element.name().as_utf8_str(), Syntax::Literal))];
    for (name, value) in attributes {
        let value = decode_entities(value.unwrap_or_default().trim());
        fields.push((PathStep::Attribute(name.into_owned()), Node::leaf(value, Syntax::Prose)));
    }
    let mut texts = lines.into_iter().map(|line| (PathStep::Content, Node::leaf(line, Syntax::Prose)));
    if is_closed && texts.len() == 1 {
        fields.extend(texts.next());
    }
    [fields].into_iter().chain(texts.map(|text| vec![text])).collect()
}

/// Returns the lines of the text nodes and comments among these children.
fn own_lines(children: &[tl::NodeHandle], nodes: &[tl::Node<'_>]) -> Vec<String> {
    let mut all = Vec::new();
    for child in children {
        if let tl::Node::Raw(text) | tl::Node::Comment(text) = &nodes[child.get_inner() as usize] {
            all.extend(lines(&decode_entities(&text.as_utf8_str())).map(str::to_owned));
        }
    }
    all
}

/// Returns its `name`, `id` or first class, without the parts that may differ from row to row or from run to run.
fn name_of(element: &HTMLTag<'_>) -> Option<String> {
    ["name", "id", "class"].into_iter().find_map(|key| {
        let value = attribute(element, key)?;
        let parts = value.split_whitespace().next()?.split_inclusive(|sign: char| !sign.is_alphanumeric());
        let (ids, plain): (Vec<&str>, _) = parts.partition(|part| part.contains(char::is_numeric) || is_token(part));
        let is_random = ids.iter().any(|part| part.contains(char::is_alphabetic));
        Some(plain.concat()).filter(|name| !is_random && (1..=NAME_BYTES_MAX).contains(&name.len()))
    })
}

fn attribute(element: &HTMLTag<'_>, name: &'static str) -> Option<String> {
    Some(decode_entities(&element.attributes().get(name)??.as_utf8_str()))
}

/// Adapts a page to the parser: escapes each `<` that begins no tag, and separates the slash of `<br/>` from the name.
fn preprocess(page: &str) -> String {
    let (mut result, mut rest) = (String::new(), page);
    while let Some((before, after)) = rest.split_once('<') {
        let from_sign = &rest[before.len()..];
        let is_tag = after.starts_with(|sign: char| sign.is_ascii_alphabetic() || "/!".contains(sign));
        let raw = RAW_TEXTS.iter().find(|(begin, _)| from_sign.starts_with(begin));
        let raw_bytes = raw.map_or(0, |(_, end)| after.find(end).unwrap_or(after.len()));
        result.extend([before, if is_tag { "<" } else { "&lt;" }, &after[..raw_bytes].replace('<', "&lt;")]);
        rest = &after[raw_bytes..];
    }
    (result + rest).replace("/>", " />")
}

fn decode_entities(text: &str) -> String {
    let mut parts = text.split('&');
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let entity = part.split_once(';').filter(|(name, _)| name.len() <= ENTITY_BYTES_MAX);
        let (sign, rest) = entity.and_then(|(name, rest)| Some((entity_char(name)?, rest))).unwrap_or(('&', part));
        result.push(sign);
        result.push_str(rest);
    }
    result
}

fn entity_char(entity: &str) -> Option<char> {
    match entity {
        "amp" => Some('&'),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        _ => {
            let number = entity.strip_prefix('#')?;
            let code = number.strip_prefix(['x', 'X']).map_or(number.parse(), |hex| u32::from_str_radix(hex, 16));
            char::from_u32(code.ok()?)
        }
    }
}
