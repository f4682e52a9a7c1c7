//! Detects a request's *intent*: the sign that a copy of it means the same operation, and not a new one.

use dacapo_harness::plans::plan::{Piece, Trial, TrialRequest};

use crate::{
    observe::protocols::web::idempotency_key,
    script::request::{fields_with_uploads, fixed_ids, is_id_name, path, plain, without_flows},
};

/// A UUID may as well name an author or a device. It names the request's own object if the name of its field has no other words
/// than these, those of the route's last segment, and the names of the tables that it writes.
const OWN_WORDS: [&str; 23] = [
    "draft",
    "offline",
    "sync",
    "temp",
    "unique",
    "dedup",
    "txn",
    "id",
    "uid",
    "uuid",
    "guid",
    "key",
    "client",
    "local",
    "request",
    "operation",
    "mutation",
    "transaction",
    "submission",
    "nonce",
    "data",
    "input",
    "variables",
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Intent {
    /// An idempotency key.
    Key,
    /// A UUID that the client has generated for the request.
    Uuid(String),
    /// The request names an object. That counts as an intent only if it pays for the object.
    Object,
}

impl Intent {
    /// Returns the intent of the tried request, which writes `tables`.
    pub(super) fn of<'a>(trial: &Trial, tables: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        let request = trial.request(trial.tried[0])?;
        let (message, body) = (without_flows(request), plain(&request.body));
        if idempotency_key(&message, &body).is_some_and(|key| !key.is_empty()) {
            return Some(Self::Key);
        }
        // The *subject* says what the request is about: the last fixed segment of its route, and the last word of each table.
        let fields = fields_with_uploads(&message);
        let segment = request.route.rsplit('/').find(|it| !it.is_empty() && !it.starts_with('{'));
        // A row of `post_comments` is a comment.
        let mut subjects = Vec::from_iter(segment);
        for table in tables {
            subjects.extend(table.rsplit('_').next());
        }
        let subject = subjects.join(" ").to_lowercase();
        let own_values = fields.iter().filter(|(name, _)| is_own_field(name, &subject)).map(|(_, value)| &**value);
        // A PUT may create the object whose UUID ends its path.
        let path_end = path(&message).rsplit('/').next().filter(|_| request.method == "PUT");
        if let Some(uuid) = own_values.chain(path_end).find(|value| is_uuid(value) && !is_known_before(trial, value)) {
            return Some(Self::Uuid(uuid.to_owned()));
        }
        let names_object = request.route.contains('{')
            || request.path.iter().chain(&request.body).any(|piece| matches!(piece, Piece::Flow { .. }))
            || !fixed_ids(request).is_empty()
            || fields.iter().any(|(name, _)| is_id_name(name));
        names_object.then_some(Self::Object)
    }
}

/// Whether the request is a POST that sends only ids and values from earlier responses, as a button does.
pub(super) fn is_button(request: &TrialRequest) -> bool {
    // A value from an earlier response reads `null` here.
    let fields = fields_with_uploads(&without_flows(request));
    request.method == "POST" && fields.iter().all(|(name, value)| is_id_name(name) || value == "null")
}

/// Whether a field names the request's own object. For the subject `notes`, `note.id` and `noteId` do, and `author.id` does not.
fn is_own_field(path: &str, subject: &str) -> bool {
    let mut spaced = String::new();
    let is_index = |name: &&str| name.starts_with(char::is_numeric);
    // The items of a batch are its own objects, whatever their list is called.
    for name in path.rsplit('.').take_while(|name| !is_index(name)) {
        for ch in name.chars().chain([' ']) {
            let begins_word = ch.is_uppercase() && spaced.ends_with(char::is_lowercase);
            spaced.extend(begins_word.then_some(' '));
            spaced.push(ch);
        }
    }
    let spaced = spaced.to_lowercase();
    let mut words = spaced.split(|ch: char| !ch.is_alphanumeric()).filter(|word| !word.is_empty());
    // Without its `y`, a word such as `entry` is also found in `entries`.
    !spaced.is_empty() && words.all(|word| OWN_WORDS.contains(&word) || subject.contains(word.trim_end_matches('y')))
}

fn is_uuid(text: &str) -> bool {
    let groups: Vec<usize> = text.split('-').map(str::len).collect();
    matches!(groups[..], [8, 4, 4, 4, 12] | [32]) && text.chars().all(|sign| sign == '-' || sign.is_ascii_hexdigit())
}

/// Whether an earlier change or a fixture contains `uuid`, so that it refers to something that exists.
fn is_known_before(trial: &Trial, uuid: &str) -> bool {
    let mut earlier = trial.before.iter().filter_map(|id| trial.request(*id)).filter(|request| !request.is_read);
    let fixtures = serde_json::to_string(&trial.tables).expect("rows are JSON");
    earlier.any(|request| plain(&request.path).contains(uuid) || plain(&request.body).contains(uuid))
        || fixtures.contains(uuid)
        || fixtures.contains(&uuid.replace('-', ""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trials::compare::tests::trial;

    #[test]
    fn a_uuid_is_an_intent_only_if_it_is_new_and_of_the_requests_own_object() {
        for (earlier, body, is_intent) in [
            ("", r#"{"id":"U"}"#, true),
            ("", r#"{"entryID":"U"}"#, true),
            ("", r#"{"entry":{"client_uuid":"U"}}"#, true),
            ("", r#"{"batch":[{"id":"U"}]}"#, true),
            ("", r#"{"note_id":"U"}"#, true),
            ("", r#"{"tags":["U"]}"#, false),
            ("", r#"{"author":{"id":"U"}}"#, false),
            ("", r#"{"device_id":"U"}"#, false),
            ("", r#"{"id":"7"}"#, false),
            (r#"{"id":"U"}"#, r#"{"id":"U"}"#, false),
        ] {
            let mut trial = trial(&["POST /users", "POST /entries"]);
            (trial.before, trial.tried) = (vec![1], vec![2]);
            for (request, body) in trial.requests.iter_mut().zip([earlier, body]) {
                request.body = vec![Piece::Text(body.replace('U', "3f2b8c1e-9d4a-4e7b-8a61-5c0d2e9f7b13"))];
            }
            assert_eq!(matches!(Intent::of(&trial, ["device_notes"]), Some(Intent::Uuid(_))), is_intent, "{body}");
        }
    }
}
