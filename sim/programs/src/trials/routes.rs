//! The route of each request, and whether it only reads.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    exchange::{Answer, Exchange},
    places::{self, decoded, is_token, leaves},
};
use crate::protocols::{http::Message, multipart};

const READING_METHODS: [&str; 7] = ["GET", "HEAD", "OPTIONS", "PROPFIND", "REPORT", "QUERY", "SEARCH"];

/// A POST reads if its procedure begins with one of these, or its path ends with one of the first five.
const READING_WORDS: [&str; 9] = ["search", "query", "lookup", "find", "preview", "get", "list", "read", "fetch"];

/// A GET with one of these in its route changes something, and must not be part of a look.
const CHANGING_WORDS: [&str; 9] =
    ["logout", "signout", "log-out", "sign-out", "sign_out", "exit", "delete", "remove", "toggle"];

/// Fields of a query or a form that choose the handler.
pub(super) const ACTIONS: [&str; 7] = ["controller", "action", "_action", ":action", "do", "op", "cmd"];

/// From so many different last segments of a PUT or DELETE on, those are taken for names that the test has chosen.
const NAMES_MIN: usize = 5;

/// The routes of a recording's requests, such as `POST /orders/{id}/pay` or `POST /graphql (addOrder)`.
pub(super) fn of(exchanges: &[Exchange]) -> Vec<String> {
    let (mut values, mut known, mut routes) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    let mut names: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for Exchange { request, answer, context, .. } in exchanges {
        let mut pattern = String::new();
        for (n, segment) in path(request).split('/').enumerate().skip(1) {
            let digits = segment.matches(char::is_numeric).count();
            let is_version = segment.strip_prefix('v').is_some_and(|rest| rest.parse::<f32>().is_ok());
            let is_made = is_token(segment) || digits > 0 && !is_version && (n > 1 || digits == segment.len());
            // A user may be called `admin`, and `/admin` stays what it was.
            let is_value = !segment.is_empty()
                && values.contains(&decoded(segment))
                && !known.contains(&format!("{pattern}/{segment}"));
            pattern.extend(["/", if is_made || is_value { "{id}" } else { segment }]);
            known.insert(pattern.clone());
        }
        if let Some(declared) = context.client.as_ref().and_then(|it| declared(&it.route, path(request))) {
            routes.push(format!("{} {declared}", request.method));
            continue;
        }
        let route = format!("{} {pattern}", request.method);
        if let ("PUT" | "DELETE", Some((folder, name))) = (request.method.as_str(), route.rsplit_once('/')) {
            names.entry(folder.to_owned()).or_default().insert(name.to_owned());
        }
        routes.push(route);
        if !READING_METHODS.contains(&request.method.as_str()) {
            let is_name =
                |field: &str| ["id", "name", "slug", "key", "code"].iter().any(|it| field.to_lowercase().ends_with(it));
            let all = fields(request).into_iter().chain(places::of(&Answer::of(answer)));
            values.extend(all.filter(|(field, _)| is_name(field)).map(|(_, value)| value));
        }
    }
    let mut first_services = BTreeMap::new();
    for (route, Exchange { request, service, .. }) in routes.iter_mut().zip(exchanges) {
        if let Some((folder, _)) =
            route.rsplit_once('/').filter(|it| names.get(it.0).is_some_and(|all| all.len() >= NAMES_MIN))
        {
            *route = format!("{folder}/{{id}}");
        }
        route.extend(procedure(request).map(|(name, _)| format!(" ({name})")));
        if *first_services.entry(route.clone()).or_insert(service) != service {
            route.extend([" of ", service.as_str()]);
        }
    }
    routes
}

/// Whether a request only reads, as far as its words say. That is a hint, which its footprint may correct.
pub(super) fn is_read(Exchange { request, answer, .. }: &Exchange, route: &str) -> bool {
    if READING_METHODS.contains(&request.method.as_str()) {
        // A page that only asks whether to delete is answered with 200.
        let changes = |word: &str| {
            CHANGING_WORDS.iter().position(|it| *it == word).is_some_and(|n| n < 5 || answer.status != 200)
        };
        return !route.to_lowercase().split(['/', '(', ')', ' ', '.']).any(changes);
    }
    let by_path = || READING_WORDS[..5].contains(&last_word(request).trim_start_matches('_'));
    request.method == "POST" && answer.status != 201 && procedure(request).map_or_else(by_path, |(_, is_read)| is_read)
}

/// Whether a user's pattern, with or without a method, means this request.
pub(super) fn is_named(pattern: &str, request: &Message, route: &str) -> bool {
    let pattern = if pattern.starts_with('/') { format!("{} {pattern}", request.method) } else { pattern.to_owned() };
    let fits = |name: &str| pattern.strip_suffix('*').map_or(name == pattern, |begin| name.starts_with(begin));
    fits(route)
        || route.split_once(" (").is_some_and(|(without_procedure, _)| fits(without_procedure))
        || fits(&format!("{} {}", request.method, path(request)))
}

/// The names and values of its query, and of its form or JSON.
pub(super) fn fields(request: &Message) -> Vec<(String, String)> {
    let mut all = form(request.target.split_once('?').map_or("", |(_, query)| query));
    if let Ok(body) = serde_json::from_slice(&request.body) {
        leaves(&body, "", &mut all);
    } else if request.header("content-type").is_some_and(|kind| kind.contains("urlencoded")) {
        all.extend(form(&String::from_utf8_lossy(&request.body)));
    }
    all
}

/// The same, with those of a form that can hold files.
pub(super) fn fields_with_uploads(request: &Message) -> Vec<(String, String)> {
    let is_form = request.header("content-type").is_some_and(|kind| kind.contains("multipart/form-data"));
    [fields(request), is_form.then(|| multipart::fields(&request.body)).flatten().unwrap_or_default()].concat()
}

pub(super) fn path(request: &Message) -> &str {
    request.target.split('?').next().unwrap_or_default()
}

/// The procedure that it calls, or else the end of its path.
pub(super) fn last_word(request: &Message) -> String {
    let segment = || path(request).trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_owned();
    procedure(request).map_or_else(segment, |(name, _)| name)
}

/// ` (addOrder)`, if this body calls a procedure.
pub(crate) fn called_in(body: Vec<u8>) -> String {
    procedure(&Message { body, ..Message::default() }).map(|(name, _)| format!(" ({name})")).unwrap_or_default()
}

/// A body without the number by which JSON-RPC pairs it with its answer.
pub(super) fn without_envelope(body: String) -> String {
    let call = serde_json::from_str::<serde_json::Value>(&body).ok().filter(|call| call.get("jsonrpc").is_some());
    call.map_or(body, |call| format!("{}{}", call["method"], call["params"]))
}

/// A path with `{id}` where a framework's pattern has a parameter. None if their segments do not pair up, as with a wildcard.
fn declared(pattern: &str, path: &str) -> Option<String> {
    let mut depth = 0;
    // A regular expression may have slashes within its brackets.
    let ends_segment = |sign: char| {
        depth += i32::from("([".contains(sign)) - i32::from(")]".contains(sign));
        sign == '/' && depth == 0
    };
    let mut parts = pattern.split(ends_segment).filter(|part| !part.trim_matches(['^', '$', '?']).is_empty());
    let mut segments = Vec::new();
    for segment in path.split('/') {
        let part = if segment.is_empty() { "" } else { parts.next().filter(|part| !part.starts_with('*'))? };
        segments.push(if part.starts_with(':') || part.contains(['<', '{', '(', '[']) { "{id}" } else { segment });
    }
    parts.next().is_none().then(|| segments.join("/"))
}

fn form(text: &str) -> Vec<(String, String)> {
    let pairs = text.split('&').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (decoded(name), decoded(&value.replace('+', " ")))).collect()
}

/// What a request calls where one path serves many procedures, and whether that reads.
fn procedure(request: &Message) -> Option<(String, bool)> {
    let fields = fields_with_uploads(request);
    let field = |name: &str| fields.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str());
    if let Some(query) = field(".query") {
        let query = query.lines().filter(|line| !line.trim_start().starts_with('#')).collect::<Vec<_>>().join(" ");
        let is_mutation = query.split('}').any(|part| part.trim_start().starts_with("mutation"));
        if is_mutation || ["query", "{", "fragment"].iter().any(|begin| query.trim_start().starts_with(begin)) {
            let first =
                query.split_once('{')?.1.trim_start().split(|it: char| !it.is_alphanumeric() && it != '_').next();
            return Some((field(".operationName").or(first)?.to_owned(), !is_mutation));
        }
    }
    let actions: Vec<&str> =
        field(".jsonrpc").and(field(".method")).into_iter().chain(ACTIONS.into_iter().filter_map(field)).collect();
    let verb = actions.last()?.rsplit('.').next()?;
    let begins = |word: &&str| verb.strip_prefix(*word).is_some_and(|rest| !rest.starts_with(char::is_lowercase));
    Some((actions.join("."), READING_WORDS.iter().any(begins)))
}
