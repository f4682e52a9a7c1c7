//! Compares the calls and mails that providers have received, as multisets of method, URL and body.
//!
//! * Reads, calls that have not arrived, and requests for an OAuth client's access token do not count.
//! * Calls with one idempotency key count once. A new key is a new call.
//! * The exact repeat of a call counts once too if it is a PUT or a DELETE, or if the provider has refused it.
//! * A call *in doubt* (its caller cannot know if it arrived) may be repeated if it has no key, or be missing if it never arrived.
//!   Both cases are reported as differences of their own kinds.
//! * Headers are not compared. A signature in a body is noise, or is left out where the ids that it may cover differ.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::ServiceName;
use dacapo_harness::plans::plan::{FieldPath, FieldScope, PathStep};
use serde_json::Value;

use super::{
    Rules,
    diff::{self, ListDiff, digests, occurrences},
    difference::{CallExcess, Change, Difference, Origin},
    mapping::{Evidence, Kind, Kinds, Object},
    references::Comparison,
    sentence::in_brief,
};
use crate::{
    observe::protocols::multipart,
    script::{
        Call, Part, ScriptRun,
        places::{LONG, decoded},
        request::{is_id_name, last_word},
        tree::{NOISE, Node, Syntax, name_of},
        words::{self, is_number},
    },
};

/// The value that a mail has as both its method and its route.
pub(super) const MAIL: &str = "MAIL";

/// The calls that count at one route of a provider, in the trial and in the baseline.
#[derive(Clone)]
pub(super) struct RouteCalls<'a> {
    pub(super) provider: &'a ServiceName,
    pub(super) route: String,
    pub(super) calls: [Vec<&'a Call>; 2],
    /// How many calls of the trial were in doubt, and have not arrived.
    lost_in_doubt: usize,
}

/// Groups the calls of two runs by route. Only calls in the comparable parts of the runs are included.
pub(super) fn by_route<'a>(
    rules: &Rules,
    runs: [&'a ScriptRun; 2],
    is_comparable: &dyn Fn(Part) -> bool,
) -> Vec<RouteCalls<'a>> {
    let mut routes = BTreeMap::new();
    // Side 0 is the trial, and side 1 the baseline.
    for (side, run) in runs.into_iter().enumerate() {
        // `latest` has the last method and body that went to each URL.
        let (mut keys, mut latest) = (BTreeSet::new(), BTreeMap::new());
        for call in run.calls.iter().filter(|call| is_comparable(call.request.0) && !is_read(call)) {
            if rules.ignored.iter().any(|pattern| is_named(pattern, call)) {
                continue;
            }
            let (provider, route) = (&call.provider, route_of(call));
            let empty = RouteCalls { provider, route: route.clone(), calls: Default::default(), lost_in_doubt: 0 };
            let of_route = routes.entry((provider, route.clone())).or_insert(empty);
            if !call.has_arrived {
                of_route.lost_in_doubt += usize::from(side == 0 && call.is_in_doubt);
                continue;
            }
            let content = (&call.method, &call.body);
            let is_repeat = latest.insert((provider, &call.path), content) == Some(content);
            let is_harmless = matches!(&*call.method, "PUT" | "DELETE") || (400..500).contains(&call.status);
            let has_old_key = call.idempotency_key.as_ref().is_some_and(|key| !keys.insert((provider, route, key)));
            let is_counted_already = has_old_key || (is_repeat && is_harmless);
            if !is_counted_already {
                of_route.calls[side].push(call);
            }
        }
    }
    routes.into_values().collect()
}

/// Whether the user's pattern names the provider or the route of a call. A trailing `*` matches any suffix.
pub(super) fn is_named(pattern: &str, call: &Call) -> bool {
    let route = if pattern.starts_with('/') { format!("{} {pattern}", call.method) } else { pattern.to_owned() };
    let fits = |name: &str| route.strip_suffix('*').map_or(name == route, |begin| name.starts_with(begin));
    pattern == call.provider.as_str() || fits(&route_of(call)) || fits(&format!("{} {}", call.method, path_of(call)))
}

impl RouteCalls<'_> {
    pub(super) fn scope(&self) -> FieldScope {
        FieldScope::Call { provider: self.provider.clone(), route: self.route.clone() }
    }

    /// The calls of each run as a list, without the fields that are ignored or unstable.
    pub(super) fn parse(&self, rules: &Rules) -> [Node; 2] {
        let record = |call: &&Call| {
            let url = Node::leaf(&call.path, Syntax::Prose);
            Node::Record(vec![(PathStep::Url, url), (PathStep::Content, body_of(call, rules))])
        };
        self.calls.each_ref().map(|calls| {
            let mut tree = Node::List(calls.iter().map(record).collect());
            rules.prune(&self.scope(), &mut tree);
            tree
        })
    }

    pub(super) fn classified(&self, rules: &Rules) -> [Node; 2] {
        self.parse(rules).map(|mut tree| {
            rules.mask_noise(&self.scope(), &mut tree);
            rules.mark_references(&mut tree);
            tree
        })
    }

    /// Pairs the identifiers that the provider has returned for equal calls in the two runs.
    pub(super) fn map(&self, rules: &Rules, kinds: &mut Kinds) {
        let mut objects: BTreeMap<FieldPath, [Vec<Object>; 2]> = BTreeMap::new();
        for (side, tree) in self.classified(rules).iter().enumerate() {
            for (call, record) in self.calls[side].iter().zip(tree.items()) {
                for (path, id) in issued_by(call, rules) {
                    objects.entry(path).or_default()[side].push(Object::new(&id, record));
                }
            }
        }
        for (path, objects) in objects {
            let kind = Kind { evidence: Evidence::Provider, scope: self.scope(), path, after: String::new() };
            let pairs = kinds.0.entry(kind).or_default();
            pairs.add(objects);
            // If a call was repeated, the application may have stored either response.
            pairs.same.append(&mut pairs.tied);
        }
    }

    fn difference(&self, excess: CallExcess, path: FieldPath, change: Change) -> Difference {
        let origin = Origin::Call { provider: self.provider.clone(), excess, route: self.route.clone() };
        Difference { part: Part::After, origin, path, change }
    }
}

impl Comparison<'_> {
    /// The differences at one route. If leaving out a call in doubt makes them fewer, that call is reported as a repeat of its own kind.
    pub(super) fn diff_calls(&self, route: &RouteCalls<'_>) -> Vec<Difference> {
        if self.rules.is_unstable(&route.scope(), &[]) {
            return Vec::new();
        }
        let all = self.diff_all_calls(route);
        let [own, baseline] = &route.calls;
        let in_doubt = own.iter().position(|call| call.is_in_doubt && call.idempotency_key.is_none());
        let Some(at) = in_doubt.filter(|_| own.len() > baseline.len() && !baseline.is_empty()) else { return all };
        // The call in doubt may name an object that was rolled back, and then equals no other call.
        let mut certain = route.clone();
        certain.calls[0].remove(at);
        let mut rest = self.diff_all_calls(&certain);
        if rest.len() >= all.len() {
            return all;
        }
        let like = describe_body(&route.classified(self.rules)[0].items()[at]);
        let of_same = |it: &&Difference| matches!(&it.change, Change::Copies { like: other, .. } if *other == like);
        let change = all.iter().find(of_same).unwrap_or(&all[0]).change.clone();
        rest.push(route.difference(CallExcess::RepeatInDoubt, Vec::new(), change));
        rest
    }

    fn diff_all_calls(&self, route: &RouteCalls<'_>) -> Vec<Difference> {
        let mut trees = route.classified(self.rules);
        self.relabel(&route.scope(), &BTreeMap::new(), &mut trees);
        // Where numeric ids differ between the runs, so do signatures that cover them. Such opaque words are masked.
        if self.mapping.moved.keys().any(|(own, _)| is_number(own)) {
            for leaf in trees.iter_mut().flat_map(|tree| tree.leaves().into_values().flatten()) {
                leaf.relabelled = Some(words::without_opaque(leaf.relabelled.as_ref().unwrap_or(&leaf.text), NOISE));
            }
        }
        let calls = trees.each_ref().map(Node::items);
        let (ListDiff { changed, extra, missing }, digests) = (ListDiff::of(calls), calls.map(digests));
        let mut found = Vec::new();
        for (side, left) in [extra, missing].into_iter().enumerate() {
            for (nth, at) in left.into_iter().enumerate() {
                let excess = match side {
                    0 => CallExcess::Extra,
                    _ if nth < route.lost_in_doubt => CallExcess::MissingInDoubt,
                    _ => CallExcess::Missing,
                };
                let (like, counts) = (describe_body(&calls[side][at]), occurrences(digests[side][at], &digests));
                found.push(route.difference(excess, Vec::new(), Change::Copies { like, counts }));
            }
        }
        for [own, other] in changed {
            for (path, change) in diff::between([&calls[0][own], &calls[1][other]]) {
                found.push(route.difference(CallExcess::Changed, path, change));
            }
        }
        found
    }
}

fn is_read(call: &Call) -> bool {
    // A program asks for a new access token after each start (RFC 6749, section 4.4).
    let asks_for_token = call.body.contains("grant_type") && call.body.contains("client_credentials");
    matches!(&*call.method, "GET" | "HEAD" | "OPTIONS") || asks_for_token
}

fn path_of(call: &Call) -> &str {
    call.path.split('?').next().unwrap_or_default()
}

/// The route of a call, such as `POST /v1/charges/{id}/refund`.
pub(crate) fn route_of(call: &Call) -> String {
    let mut segments = Vec::new();
    for segment in path_of(call).split('/') {
        let is_version = segment.strip_prefix('v').is_some_and(|rest| rest.len() <= 2 && is_number(rest));
        segments.push(if words::form_of(segment).is_some() && !is_version { "{id}" } else { segment });
    }
    format!("{} {}", call.method, segments.join("/")).trim_end().to_owned()
}

pub(super) fn body_of(call: &Call, rules: &Rules) -> Node {
    if let Ok(json) = serde_json::from_str::<Value>(&call.body) {
        let mut body = Node::of_json(&json);
        // A token in the text of a mail must not hide the amount beside it.
        for (step, node) in body.children_mut().into_iter().filter(|_| call.method == MAIL) {
            if matches!(step, PathStep::Field(name) if name == "text") {
                *node = rules.read_text(json["text"].as_str().unwrap_or_default());
            }
        }
        body
    } else if let Some(fields) = multipart::fields(call.body.as_bytes()) {
        Node::of_form(fields)
    } else if call.content_type.contains("urlencoded") && !call.body.is_empty() {
        let fields = call.body.split('&').map(|field| field.split_once('=').unwrap_or(("", field)));
        Node::of_form(fields.map(|(name, value)| (decoded(name), decoded(&value.replace('+', " ")))).collect())
    } else {
        rules.read_text(&call.body)
    }
}

fn describe_body(call: &Node) -> String {
    call.field(&PathStep::Content).filter(|body| !body.is_empty()).map_or_default(in_brief)
}

/// The values that the provider has generated in its response: tokens, long numbers, and numbers in fields named like ids.
pub(crate) fn issued_by(call: &Call, rules: &Rules) -> Vec<(FieldPath, String)> {
    let mut response = match serde_json::from_str(&call.response) {
        Ok(json) => Node::of_json(&json),
        Err(_) => Node::of_text(&call.response),
    };
    let mut sent = BTreeSet::new();
    for (path, leaves) in body_of(call, rules).leaves() {
        sent.extend(leaves.iter().map(|leaf| (last_word(name_of(&path)).to_owned(), leaf.text.clone())));
    }
    let mut all = Vec::new();
    for (path, leaves) in response.leaves() {
        for text in leaves.iter().map(|leaf| &leaf.text).filter(|text| words::form_of(text).is_some()) {
            let is_no_amount = text.contains(char::is_alphabetic) || (text.len() >= LONG && is_number(text));
            // An echo only returns what the call has sent.
            let is_echo = call.path.split(['/', '?', '=', '&']).any(|part| part == text)
                || sent.contains(&(name_of(&path).to_owned(), text.clone()))
                || (is_no_amount && call.body.contains(text));
            if !is_echo && (is_no_amount || is_id_name(name_of(&path))) {
                all.push((path.clone(), text.clone()));
            }
        }
    }
    all
}
