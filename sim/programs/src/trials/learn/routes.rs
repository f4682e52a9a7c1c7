//! Derives the route of each request, and guesses whether it only reads.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    observe::protocols::http::Message,
    script::{
        Answer,
        places::{self, decoded, is_token},
        request::{READING_WORDS, fields, path, procedure},
    },
    trials::record::Exchange,
};

pub(crate) const READING_METHODS: [&str; 7] = ["GET", "HEAD", "OPTIONS", "PROPFIND", "REPORT", "QUERY", "SEARCH"];

/// A GET with one of these in its route changes something, and must not be a follow-up read. The first five mean a logout.
const CHANGING_WORDS: [&str; 9] =
    ["logout", "signout", "log-out", "sign-out", "sign_out", "exit", "delete", "remove", "toggle"];

/// If a PUT or DELETE has at least this many different last segments, they are taken for names that the test has chosen.
const NAMES_MIN: usize = 5;

/// A segment with more runs of digits than this is a random token.
const NUMBERS_OF_WORD_MAX: usize = 2;

/// The routes of a recording's requests, such as `POST /orders/{id}/pay` or `POST /graphql (addOrder)`.
pub(crate) fn of(exchanges: &[Exchange]) -> Vec<String> {
    // `values` has the names and ids that changes have sent or got, and `known` the beginnings of the routes so far.
    // `names` has the last segments of PUTs and DELETEs, by what precedes them.
    let (mut values, mut known, mut routes) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    let mut names: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for Exchange { request, answer, context, .. } in exchanges {
        let mut pattern = String::new();
        for (n, segment) in path(request).split('/').enumerate().skip(1) {
            let digits = segment.matches(char::is_numeric).count();
            let is_version = segment.strip_prefix('v').is_some_and(|rest| rest.parse::<f32>().is_ok());
            // In the first segment, only a plain number is an id.
            let is_numbered = digits > 0 && !is_version && (n > 1 || digits == segment.len());
            let is_id = is_token(segment) || is_numbered;
            // A user may be called `admin`, and `/admin` stays what it was.
            let is_value = !segment.is_empty()
                && values.contains(&decoded(segment))
                && !known.contains(&format!("{pattern}/{segment}"));
            pattern.extend(["/", if is_id || is_value { "{id}" } else { segment }]);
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

/// The segments of a path that its route shows as `{id}`, apart from numbers and random tokens. Each may name a handler.
pub(crate) fn hidden_words(request: &Message, route: &str) -> Vec<String> {
    let hidden = path(request).split('/').zip(route.split('/')).filter(|(_, shown)| shown.starts_with("{id}"));
    let is_word = |word: &String| {
        let numbers = word.split(|sign: char| !sign.is_numeric()).filter(|digits| !digits.is_empty());
        // `null` stands for a flow.
        word != "null" && word.contains(char::is_alphabetic) && numbers.count() <= NUMBERS_OF_WORD_MAX
    };
    hidden.map(|(segment, _)| decoded(segment)).filter(is_word).collect()
}

/// Whether a request only reads, judged by its method and words. That is a guess, which its access set may correct.
pub(crate) fn is_read(Exchange { request, answer, .. }: &Exchange, route: &str) -> bool {
    if READING_METHODS.contains(&request.method.as_str()) {
        // A logout always changes something. With the other words, a 200 may be a page that only asks for confirmation.
        let (logouts, others) = CHANGING_WORDS.split_at(5);
        let changes = |word: &str| logouts.contains(&word) || (others.contains(&word) && answer.status != 200);
        return !route.to_lowercase().split(['/', '(', ')', ' ', '.']).any(changes);
    }
    // The first five are the words that may also end the path of a read, such as `search`.
    let by_path = || READING_WORDS[..5].contains(&last_word(request).trim_start_matches('_'));
    request.method == "POST" && answer.status != 201 && procedure(request).map_or_else(by_path, |(_, is_read)| is_read)
}

/// Whether a user's pattern, with or without a method, means this request.
pub(crate) fn is_named(pattern: &str, request: &Message, route: &str) -> bool {
    let pattern = if pattern.starts_with('/') { format!("{} {pattern}", request.method) } else { pattern.to_owned() };
    let fits = |name: &str| pattern.strip_suffix('*').map_or(name == pattern, |begin| name.starts_with(begin));
    fits(route)
        || route.split_once(" (").is_some_and(|(without_procedure, _)| fits(without_procedure))
        || fits(&format!("{} {}", request.method, path(request)))
}

/// The name of the procedure that a request calls, or else the last segment of its path.
pub(crate) fn last_word(request: &Message) -> String {
    let segment = || path(request).trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_owned();
    procedure(request).map_or_else(segment, |(name, _)| name)
}

/// A body without the id by which JSON-RPC pairs it with its response.
pub(crate) fn without_envelope(body: String) -> String {
    let call = serde_json::from_str::<serde_json::Value>(&body).ok().filter(|call| call.get("jsonrpc").is_some());
    call.map_or(body, |call| format!("{}{}", call["method"], call["params"]))
}

/// The path with `{id}` where a framework's pattern has a parameter. `None` if their segments do not pair up, as with a wildcard.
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
