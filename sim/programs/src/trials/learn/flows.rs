//! Finds *flows*: values such as ids, tokens and cookies that a request copies from an earlier response, its *source*.
//!
//! A recording only suggests flows. [`drop_unconfirmed`] and the module `fixtures` remove those that replays do not confirm.
//! A flow names its sources (`from`), its *place* in their responses (such as `body.id`), and its recorded value (`or`).

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use dacapo_harness::plans::plan::{Piece, TrialRequest};

use super::routes;
use crate::{
    observe::protocols::{http::Message, secrets},
    script::{
        Answer, ScriptRun,
        places::{self, CODE_MIN, COOKIE, LONG, Places, decoded},
        request::{self, encoded, ends_like_id, is_id_name, plain},
        words::is_word_char,
    },
    trials::record::{BODY_BYTES_MAX, Exchange},
};

/// Headers about one connection or one transfer. A replay has its own.
const OWN_HEADERS: [&str; 9] = [
    "connection",
    "keep-alive",
    "content-length",
    "transfer-encoding",
    "accept-encoding",
    "expect",
    "upgrade",
    "http2-settings",
    "te",
];

/// Headers of conditional requests. A read that kept them would get no body.
const CONDITIONS: [&str; 2] = ["if-none-match", "if-modified-since"];

/// Headers whose values are never flows.
const FIXED_HEADERS: [&str; 6] = ["host", "origin", "referer", "user-agent", "accept", "content-type"];

/// A cookie that every response renews lists at most this many sources, which always include the first.
const RENEWALS_MAX: usize = 40;

/// A binary body is searched for values only in runs of text of at least this length.
const TEXT_BYTES_MIN: usize = 32;

/// The values that the responses so far have offered.
#[derive(Default)]
struct Offers<'a> {
    exchanges: &'a [Exchange],
    reads: &'a [bool],
    /// The last word of each request's route, up to the current request.
    routes: Vec<String>,
    /// Each long value with its sources, the latest first, and its place. `lengths` indexes their lengths by their first bytes.
    long: BTreeMap<String, (Vec<u32>, String)>,
    lengths: BTreeMap<Vec<u8>, BTreeSet<usize>>,
    /// Each short value with all requests that have offered it, and its place in each response.
    short: BTreeMap<String, Vec<(u32, String)>>,
    /// For each cookie's name and value: the requests that have set and renewed it, the latest first.
    cookies: BTreeMap<(String, String), Vec<u32>>,
}

/// The requests of a recording, numbered from 1, with flows in place of the copied values.
pub(crate) fn requests(exchanges: &[Exchange], reads: &[bool]) -> Vec<TrialRequest> {
    let mut offers = Offers { exchanges, reads, ..Offers::default() };
    let one = |(id, (exchange, is_read)): (u32, (&Exchange, &bool))| {
        let unpacked = offers.unpacked(&exchange.request);
        let Message { method, target, headers, body, .. } = unpacked.as_ref().unwrap_or(&exchange.request);
        offers.routes.push(routes::last_word(&exchange.request).to_lowercase());
        let mut request = TrialRequest::new(id, exchange.service.clone(), exchange.port, method.clone());
        (request.path, request.body, request.is_read) = (offers.pieces(target), offers.body_pieces(body), *is_read);
        request.spellings.clone_from(&exchange.request.spellings);
        for (name, value) in headers {
            let pieces = match name.as_str() {
                name if OWN_HEADERS.contains(&name) || (*is_read && CONDITIONS.contains(&name)) => continue,
                name if FIXED_HEADERS.contains(&name) => vec![Piece::Text(value.clone())],
                "cookie" => offers.cookie_pieces(value),
                _ => offers.pieces(value),
            };
            request.headers.push((name.clone(), pieces));
        }
        offers.add(&request, &Answer::of(&exchange.answer));
        request
    };
    (1..).zip(exchanges.iter().zip(reads)).map(one).collect()
}

/// Replaces by fixed text the flows that a run with another seed shows to be constants or coincidences, such as a word that some
/// list happened to show first. Returns whether that run has sent a wrong value for one of them.
pub(super) fn drop_unconfirmed(requests: &mut [TrialRequest], recorded: &[Answer], other: &ScriptRun) -> bool {
    let reads: BTreeSet<u32> = requests.iter().filter(|it| it.is_read).map(|it| it.id).collect();
    let (mut values, mut was_misled) = (Values::of(other), false);
    for request in requests {
        for (slot, piece) in Slot::of_pieces(request).into_iter().zip(request.pieces_mut()) {
            let (Some(source), Piece::Flow { from, place, is_encoded, or }) = (piece.source(), &*piece) else {
                continue;
            };
            let Some(answer) = other.answer_to(source).filter(|it| it.repeats(&recorded[source as usize - 1])) else {
                continue;
            };
            let is_write = !reads.contains(&source);
            let (is_long, has_digit) = (or.len() >= LONG, or.contains(char::is_numeric));
            // A sequence issues the same value under each seed, and another after a crash.
            let may_change = match place.split('.').next() {
                Some("body" | "text") => is_write && (is_long || names_id(place) || (slot.is_segment && has_digit)),
                Some("location" | "header") => has_digit && (is_write || is_long),
                _ => is_long || place.contains(COOKIE),
            };
            let value = values.at(from, place);
            let is_constant = value.as_ref() == Some(or);
            let is_coincidence = !is_long && (value.is_none() || answer.body.contains(or));
            if !may_change && (is_constant || is_coincidence) {
                was_misled |= value.is_some() && !is_constant;
                *piece = Piece::Text(if *is_encoded { encoded(or) } else { or.clone() });
            }
        }
    }
    was_misled
}

/// Stores this baseline's values in the flows, as fallbacks for when a source's response is missing.
pub(crate) fn take_fallbacks(requests: &mut [TrialRequest], baseline: &ScriptRun) {
    let mut values = Values::of(baseline);
    for piece in requests.iter_mut().flat_map(TrialRequest::pieces_mut) {
        if let Piece::Flow { from, place, or, .. } = piece
            && let Some(value) = values.at(from, place)
        {
            *or = value;
        }
    }
}

/// Whether the name of this place suggests the id of the object that its request has created.
pub(super) fn names_id(place: &str) -> bool {
    place == "body" || place == "body.result" || (ends_like_id(last_name(place)) && is_shallow(place))
}

/// Whether a name, such as `createOrder`, `shop_orders` or `body.order.id`, is that of this kind of object.
pub(super) fn is_kind_of(kind: &str, name: &str) -> bool {
    !kind.is_empty() && kind_in(name).ends_with(kind)
}

/// A name without the endings of ids and plurals.
fn kind_in(name: &str) -> String {
    let name = name.to_lowercase().replace(['_', '-', '.'], "");
    name.trim_end_matches('s').trim_end_matches("id").trim_end_matches(['s', 'e', 'i', 'y']).to_owned()
}

fn is_shallow(place: &str) -> bool {
    place.matches('.').count() <= 3
}

fn last_name(place: &str) -> &str {
    place.rsplit('.').next().unwrap_or_default()
}

/// Where a value stands in a request.
pub(crate) struct Slot {
    /// The name of its field, or the path segment before it.
    pub(crate) name: String,
    is_segment: bool,
}

impl Slot {
    /// Returns one slot for each piece of the request.
    pub(super) fn of_pieces(request: &TrialRequest) -> Vec<Self> {
        let (headers, mut slots) = (request.headers.iter().map(|(_, value)| value), Vec::new());
        for pieces in [&request.path].into_iter().chain(headers).chain([&request.body]) {
            let mut before = String::new();
            for piece in pieces {
                slots.push(Self::after(&before));
                before.push_str(&plain(std::slice::from_ref(piece)));
            }
        }
        slots
    }

    /// The kind of object that the slot's name refers to.
    pub(crate) fn kind(&self) -> String {
        kind_in(&self.name)
    }

    fn after(text: &str) -> Self {
        // `eq.` is the operator in a filter such as `id=eq.7`.
        let name = text.trim_end_matches("eq.").trim_end_matches(['"', '\\', ':', ' ', '=', '[', '/']);
        let name = name.rsplit(|letter| !is_word_char(letter)).next().unwrap_or_default();
        Self { name: name.to_owned(), is_segment: text.ends_with('/') && text.starts_with('/') }
    }
}

/// The values in a run's responses, parsed on demand and cached by request.
struct Values<'a>(&'a ScriptRun, BTreeMap<u32, Places>);

impl<'a> Values<'a> {
    fn of(run: &'a ScriptRun) -> Self {
        Self(run, BTreeMap::new())
    }

    fn at(&mut self, from: &[u32], place: &str) -> Option<String> {
        from.iter().find_map(|id| {
            self.1.entry(*id).or_insert_with(|| self.0.answer_to(*id).map_or_default(Places::of)).at(place)
        })
    }
}

impl Offers<'_> {
    fn add(&mut self, request: &TrialRequest, answer: &Answer) {
        for (place, value) in places::of(answer) {
            if let Some(name) = place.strip_prefix(COOKIE) {
                let previous = request.pieces().find_map(|piece| match piece {
                    Piece::Flow { from, place: sent, .. } if *sent == place => Some(&from[..]),
                    _ => None,
                });
                let mut from = [&[request.id], previous.unwrap_or_default()].concat();
                if from.len() > RENEWALS_MAX {
                    // The last two are the first page and the log-in.
                    from.remove(RENEWALS_MAX - 2);
                }
                self.cookies.insert((name.to_owned(), value.clone()), from);
            }
            if let Some(begin) = value.as_bytes().get(..LONG) {
                self.lengths.entry(begin.to_vec()).or_default().insert(value.len());
                self.add_long(request, place, value);
            } else if !request.is_read || (value.len() >= CODE_MIN && !self.short.contains_key(&value)) {
                // Of what reads show, only a code that is new is an offer.
                self.short.entry(value).or_default().push((request.id, place));
            }
        }
    }

    /// Tokens derived from the current second are equal in a recording, but differ in a replay. So the latest source counts.
    fn add_long(&mut self, request: &TrialRequest, place: String, value: String) {
        let is_echo =
            request.is_read || request::path(&self.exchanges[request.id as usize - 1].request).contains(&value);
        let (from, first_place) = self.long.entry(value).or_insert_with(|| (vec![request.id], place.clone()));
        if is_echo || from[0] == request.id {
            return;
        }
        if place == *first_place {
            from.insert(0, request.id);
            if from.len() > RENEWALS_MAX {
                from.remove(RENEWALS_MAX - 2);
            }
        } else if place.starts_with("body.") && place.rsplit('.').next().is_some_and(secrets::is_secret) {
            (*from, *first_place) = (vec![request.id], place);
        }
    }

    /// Decompresses a request if a value flows into its body. Otherwise returns `None`, and the request is sent as it is.
    fn unpacked(&self, request: &Message) -> Option<Message> {
        request.header("content-encoding")?;
        let mut unpacked = request.clone();
        unpacked.decompress(BODY_BYTES_MAX);
        let has_flow = self.body_pieces(&unpacked.body).iter().any(|piece| piece.source().is_some());
        (has_flow && !unpacked.is_too_large()).then_some(unpacked)
    }

    fn cookie_pieces(&self, header: &str) -> Vec<Piece> {
        let mut pieces = Vec::new();
        for (n, pair) in header.split(';').enumerate() {
            let (name, value) = pair.trim_start().split_once('=').unwrap_or((pair, ""));
            let before = &pair[..pair.len() - value.len()];
            pieces.push(Piece::Text(format!("{}{before}", if n == 0 { "" } else { ";" })));
            pieces.extend(match self.cookies.get(&(name.to_owned(), value.to_owned())) {
                Some(from) => {
                    vec![Piece::Flow {
                        from: from.clone(),
                        place: format!("{COOKIE}{name}"),
                        is_encoded: false,
                        or: value.into(),
                    }]
                }
                None => self.pieces(value),
            });
        }
        pieces
    }

    fn body_pieces(&self, body: &[u8]) -> Vec<Piece> {
        let (mut pieces, mut bytes) = (Vec::new(), Vec::new());
        let packed =
            |bytes: Vec<u8>| (!bytes.is_empty()).then(|| Piece::Bytes { base64: BASE64_STANDARD.encode(bytes) });
        for chunk in body.utf8_chunks() {
            if chunk.valid().len() >= TEXT_BYTES_MIN.min(body.len()) {
                pieces.extend(packed(std::mem::take(&mut bytes)).into_iter().chain(self.pieces(chunk.valid())));
            } else {
                bytes.extend(chunk.valid().bytes());
            }
            bytes.extend(chunk.invalid());
        }
        pieces.extend(packed(bytes));
        pieces
    }

    /// Splits a text into literal pieces and flows.
    fn pieces(&self, text: &str) -> Vec<Piece> {
        let (mut pieces, mut taken) = (Vec::new(), 0);
        let literal = |text: &str| (!text.is_empty()).then(|| Piece::Text(text.to_owned()));
        for (at, _) in text.char_indices() {
            let (before, rest) = text.split_at(at);
            let is_within_word = before.ends_with(char::is_alphanumeric) && rest.starts_with(char::is_alphanumeric);
            if at < taken || is_within_word {
                continue;
            }
            if let Some((length, flow)) = self.long_at(before, rest).or_else(|| self.short_at(before, rest)) {
                pieces.extend(literal(&text[taken..at]).into_iter().chain([flow]));
                taken = at + length;
            }
        }
        pieces.extend(literal(&text[taken..]));
        pieces
    }

    /// The flow of the longest offered value with which `rest` begins, and its length in `rest`.
    fn long_at(&self, before: &str, rest: &str) -> Option<(usize, Piece)> {
        let flow = |value: &str, (from, place): &(Vec<u32>, String), is_encoded| {
            let flow = Piece::Flow { from: from.clone(), place: place.clone(), is_encoded, or: value.to_owned() };
            (!self.was_sent(value, *from.last()?)).then_some(flow)
        };
        // Another run's value may need percent-encoding, even if this one does not.
        let is_field = before.ends_with('=');
        if is_field || before.ends_with('/') {
            let field = rest.split(['&', '/', '?', '=']).next()?;
            let value = decoded(field);
            if let Some(source) = self.long.get(&value) {
                let is_encoded = value != field || (is_field && encoded(&value) == field);
                return Some((field.len(), flow(&value, source, is_encoded)?));
            }
        }
        // The value must end where a word ends, and must not be the name of a JSON field, which `":` would follow.
        let fits = |value: &str| {
            let is_cut =
                |after: &str| after.starts_with(char::is_alphanumeric) && value.ends_with(char::is_alphanumeric);
            rest.strip_prefix(value).is_some_and(|after| !is_cut(after) && !after.starts_with("\":"))
        };
        let lengths = self.lengths.get(rest.as_bytes().get(..LONG)?)?.iter().rev();
        let mut fitting =
            lengths.filter_map(|length| self.long.get_key_value(rest.get(..*length)?)).filter(|(value, _)| fits(value));
        fitting.find_map(|(value, source)| Some((value.len(), flow(value, source, false)?)))
    }

    /// The flow of the short id or code with which `rest` begins, and its length.
    fn short_at(&self, before: &str, rest: &str) -> Option<(usize, Piece)> {
        // A value begins only after one of these signs. One that `":` follows is the name of a JSON field.
        if !before.is_empty() && !before.ends_with(['/', '"', ':', ' ', '=', '[', '.', '\n']) {
            return None;
        }
        let value = rest.split(|letter| !is_word_char(letter)).next().filter(|value| !value.is_empty())?;
        let offers = self.short.get(value).filter(|_| !rest[value.len()..].starts_with("\":"))?;
        let as_code = || offers.first().filter(|(from, _)| value.len() >= CODE_MIN && !self.was_sent(value, *from));
        let (from, place) = self.as_id(value, &Slot::after(before), offers).or_else(as_code)?;
        let flow = Piece::Flow { from: vec![*from], place: place.clone(), is_encoded: false, or: value.to_owned() };
        Some((value.len(), flow))
    }

    /// The likeliest source of an id. It flows only into a segment of a path, a field for ids, or one that names its route.
    fn as_id<'o>(&self, value: &str, slot: &Slot, offers: &'o [(u32, String)]) -> Option<&'o (u32, String)> {
        let (kind, mut best) = (slot.kind(), None);
        for offer @ (from, place) in offers {
            let route = &self.routes[*from as usize - 1];
            // `milestone: 1` means what `POST /milestones` has created, but `rating: 1` in another `POST /ratings` is not an id.
            let names_route = route.ends_with('s') && kind_in(route) == kind && Some(route) != self.routes.last();
            let takes_ids = slot.is_segment || is_id_name(&slot.name) || slot.name == "parent" || names_route;
            let is_named = !kind.is_empty() && kind_in(route).contains(&kind);
            // The id in `/issues/1` may come from any field of the response to `POST /issues`.
            let is_address = slot.is_segment && is_named && place.starts_with("body.") && is_shallow(place);
            if takes_ids && (names_id(place) || is_address) && self.has_created(*from, place, slot, value) {
                // The highest rank wins: a route that the slot names, a place that names an id, and then the latest source.
                let rank =
                    (is_named, names_id(place), *from, is_id_name(last_name(place)), std::cmp::Reverse(place.len()));
                best = best.max(Some((rank, offer)));
            }
        }
        let (_, offer @ (source, place)) = best?;
        // If the field's name does not suggest an id, the value must be unique in the response. It might be a count.
        let equal = offers.iter().filter(|(from, place)| from == source && place.starts_with("body."));
        (names_id(place) || equal.count() == 1).then_some(offer)
    }

    /// Whether request `from` has created the id. A response that only echoes an id of its request has not.
    fn has_created(&self, from: u32, place: &str, slot: &Slot, value: &str) -> bool {
        let request = &self.exchanges[from as usize - 1].request;
        request.method == "POST"
            && !self.reads[from as usize - 1]
            && !format!("{}/", request::path(request)).contains(&format!("/{}/{value}/", slot.name))
            && !request::fields(request).iter().any(|(own, it)| it == value && place.ends_with(own))
    }

    /// Whether the test has chosen a value itself: some request up to `through` contains it.
    fn was_sent(&self, value: &str, through: u32) -> bool {
        let spellings = [value.to_owned(), encoded(value)];
        self.exchanges[..through as usize].iter().any(|Exchange { request, .. }| {
            let has = |text: &str| spellings.iter().any(|spelling| text.contains(spelling));
            has(&request.target)
                || has(&String::from_utf8_lossy(&request.body))
                || request.headers.iter().any(|it| has(&it.1))
        })
    }
}
