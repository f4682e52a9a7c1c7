//! Matches an HTTP path and query to a route of the service and its parameters. These are pure functions, with no HTTP library.

use std::{
    borrow::Cow,
    collections::{BTreeMap, btree_map::Entry},
};

use dacapo_core::uri::{decoded, decoded_field};

use crate::service::{Method, Response, Route};

/// What a path leads to.
#[derive(Debug, PartialEq, Eq)]
enum RouteMatch {
    /// The route, with the values of its `{…}` segments.
    Found(Route, BTreeMap<String, String>),
    /// The path exists, but only in these routes with other methods.
    OtherMethods(Vec<Route>),
    /// There is no such path.
    NotFound,
    /// The path is not valid UTF-8 with valid percent-escapes.
    Malformed,
}

/// Why [`find`] has found no route.
#[derive(Debug)]
pub struct Unrouted {
    pub response: Response,
    /// The routes of the path that have other methods.
    #[cfg_attr(not(feature = "net"), expect(dead_code, reason = "only the server sends the header"))]
    pub(super) allowed: Vec<Route>,
}

/// Returns a request's route and its parameters: the values of the path's `{…}` segments, and the query's fields.
/// A route gets one value for each name, so the path wins over the query, and a field with different values is refused.
/// `HEAD` finds the route of `GET`.
pub fn find(
    routes: &[Route],
    method: &str,
    path: &str,
    query: &str,
) -> Result<(Route, BTreeMap<String, String>), Unrouted> {
    let refuse = |status: u16, sentence: &str| {
        Err(Unrouted { response: Response::error(status, sentence), allowed: Vec::new() })
    };
    let (route, mut parameters) = match route(routes, method, path) {
        RouteMatch::Found(route, parameters) => (route, parameters),
        RouteMatch::OtherMethods(allowed) => return Err(Unrouted { response: not_allowed(&allowed), allowed }),
        RouteMatch::Malformed => return refuse(400, "the path is not UTF-8 with valid percent-escapes; encode it"),
        RouteMatch::NotFound => {
            let known: Vec<String> = routes.iter().map(Route::to_string).collect();
            return refuse(404, &format!("there is no such route; there are: {}", known.join(", ")));
        }
    };
    let Some(fields) = parse_query(query) else {
        return refuse(400, "the query is not UTF-8 with valid percent-escapes; encode it");
    };
    for (name, value) in fields {
        if placeholders(route.path).any(|of_path| of_path == name) {
            continue;
        }
        match parameters.entry(name) {
            Entry::Vacant(free) => drop(free.insert(value)),
            Entry::Occupied(taken) if *taken.get() == value => {}
            Entry::Occupied(taken) => {
                let name = taken.key();
                return refuse(
                    400,
                    &format!("the parameter {name:?} has several values; send one, or a list in the body"),
                );
            }
        }
    }
    Ok((route, parameters))
}

/// The method of this name. For any other name, the one that is most like it: `GET` if it changes nothing, else `POST`.
pub fn nearest_method(name: &str) -> Method {
    match name {
        "PUT" => Method::Put,
        "DELETE" => Method::Delete,
        "PATCH" => Method::Patch,
        name if dacapo_core::details::is_safe(name) => Method::Get,
        _ => Method::Post,
    }
}

fn not_allowed(allowed: &[Route]) -> Response {
    Response::error(405, &format!("this path takes: {}", method_list(allowed)))
}

/// Joins the methods of `routes` with commas.
pub(super) fn method_list(routes: &[Route]) -> String {
    let names =
        routes.iter().map(|route| if route.method == Method::Get { "GET, HEAD" } else { route.method.as_str() });
    names.collect::<Vec<_>>().join(", ")
}

/// The names in the `{…}` of a route's path.
pub(crate) fn placeholders(template: &str) -> impl Iterator<Item = &str> {
    parts_of(template).filter_map(placeholder)
}

/// The name under which a request has a parameter of an axum `nest`. The braces keep it apart from the query's fields.
pub(crate) fn nested_name(name: &str) -> String {
    format!("{{{name}}}")
}

/// A segment of a route's path, without the name in its `{…}`. Segments sort in axum's order of precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Segment<'a> {
    Fixed(&'a str),
    Any,
    Rest,
}

pub(crate) fn shape(template: &str) -> Vec<Segment<'_>> {
    parts_of(template).map(Segment::of).collect()
}

impl<'a> Segment<'a> {
    fn of(part: &'a str) -> Self {
        match placeholder(part) {
            None => Self::Fixed(part),
            Some(_) if part.starts_with("{*") => Self::Rest,
            Some(_) => Self::Any,
        }
    }

    /// This segment without the text of a fixed one.
    pub(crate) fn kind(self) -> Self {
        if let Self::Fixed(_) = self { Self::Fixed("") } else { self }
    }
}

fn placeholder(part: &str) -> Option<&str> {
    let name = part.strip_prefix('{')?.strip_suffix('}')?;
    Some(name.strip_prefix('*').unwrap_or(name))
}

/// Finds the route; of two that match, the first wins.
fn route(routes: &[Route], method: &str, path: &str) -> RouteMatch {
    let Some(segments) = segments_of(path) else { return RouteMatch::Malformed };
    // The server drops the body of the response.
    let method = if method == "HEAD" { "GET" } else { method };
    let mut methods = Vec::new();
    for route in routes {
        let Some(parameters) = match_template(route.path, path, &segments) else { continue };
        if route.method.as_str() == method {
            return RouteMatch::Found(route.clone(), parameters);
        }
        methods.push(route.clone());
    }
    if methods.is_empty() { RouteMatch::NotFound } else { RouteMatch::OtherMethods(methods) }
}

/// Returns the values of the template's `{…}` segments, if `path` matches it.
pub(crate) fn parameters_in(template: &str, path: &str) -> Option<BTreeMap<String, String>> {
    match_template(template, path, &segments_of(path)?)
}

fn parts_of(path: &str) -> impl Iterator<Item = &str> {
    path.trim_matches('/').split(['/'])
}

fn segments_of(path: &str) -> Option<Vec<Cow<'_, str>>> {
    parts_of(path)
        .map(|part| if part.contains('%') { decoded(part).map(Cow::Owned) } else { Some(part.into()) })
        .collect()
}

/// Returns the values of the template's `{…}` segments, if the decoded `segments` of `path` match it.
fn match_template(template: &str, path: &str, segments: &[Cow<'_, str>]) -> Option<BTreeMap<String, String>> {
    let (mut parts, mut parameters) = (parts_of(template).peekable(), BTreeMap::new());
    for (index, segment) in segments.iter().enumerate() {
        let part = parts.next()?;
        match placeholder(part) {
            // A last `{*name}` takes all of the path from this segment on, with its slashes.
            Some(name) if Segment::of(part) == Segment::Rest && parts.peek().is_none() => {
                let rest = path.trim_start_matches('/').splitn(index + 1, '/').last().filter(|it| !it.is_empty())?;
                parameters.insert(name.to_owned(), decoded(rest)?);
                return Some(parameters);
            }
            Some(name) if !segment.is_empty() => {
                parameters.insert(name.to_owned(), segment.to_string());
            }
            None if part == segment => {}
            _ => return None,
        }
    }
    parts.next().is_none().then_some(parameters)
}

/// Parses a query. Returns `None` if a field cannot be decoded.
pub(crate) fn parse_query(query: &str) -> Option<Vec<(String, String)>> {
    let mut fields = Vec::new();
    for field in query.split('&').filter(|field| !field.is_empty()) {
        let (name, value) = field.split_once('=').unwrap_or((field, ""));
        fields.push((decoded_field(name)?, decoded_field(value)?));
    }
    Some(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn routes() -> Vec<Route> {
        vec![
            Route { method: Method::Get, path: "/accounts" },
            Route { method: Method::Post, path: "/accounts" },
            Route { method: Method::Get, path: "/accounts/{id}/statement" },
        ]
    }

    #[test]
    fn paths_lead_to_routes_with_decoded_parameters() {
        let to = route(&routes(), "GET", "/accounts/acc%2F3%20%C3%A9/statement");
        let parameters = BTreeMap::from([("id".to_owned(), "acc/3 é".to_owned())]);
        assert_eq!(to, RouteMatch::Found(routes()[2].clone(), parameters));
        assert_eq!(route(&routes(), "GET", "/accounts//statement"), RouteMatch::NotFound);
        assert_eq!(route(&routes(), "GET", "/nothing"), RouteMatch::NotFound);
        assert_eq!(route(&routes(), "GET", "/accounts/%zz"), RouteMatch::Malformed);
        assert_eq!(route(&routes(), "GET", "/accounts/%ff"), RouteMatch::Malformed);
        assert_eq!(route(&routes(), "DELETE", "/accounts"), RouteMatch::OtherMethods(routes()[..2].to_vec()));
        assert_eq!(route(&routes(), "HEAD", "/accounts"), route(&routes(), "GET", "/accounts"));
    }

    #[test]
    fn a_last_placeholder_with_a_star_takes_the_rest_of_the_path() {
        let routes = [Route { method: Method::Get, path: "/files/{*rest}" }];
        let parameters = |path: &str| find(&routes, "GET", path, "rest=query").ok().map(|(_, parameters)| parameters);
        assert_eq!(parameters("/files/"), None);
        for (path, rest) in [("/files/a", "a"), ("/files/a/b%20c/", "a/b c/")] {
            let found = parameters(path).expect("is routed");
            assert_eq!(found["rest"], rest);
            assert_eq!(parameters(&dacapo_core::recorded::path_of(routes[0].path, &found)), Some(found));
        }
    }

    #[test]
    fn queries_are_forms() {
        let fields = parse_query("a=1+2&b=%26&a=3&c").expect("is text");
        let expected = [("a", "1 2"), ("b", "&"), ("a", "3"), ("c", "")];
        assert_eq!(fields, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
        assert_eq!(parse_query("a=%"), None);
    }

    #[test]
    fn a_name_with_different_values_is_refused() {
        let find =
            |query: &str| find(&routes(), "GET", "/accounts/7/statement", query).map_err(|it| it.response.status);
        for query in ["a=1&a=2", "a=1&%61="] {
            assert_eq!(find(query), Err(400), "{query}");
        }
        assert_eq!(find("a=1&id=8&id=9&a=1"), Ok(find("a=1").expect("is routed")));
    }
}
