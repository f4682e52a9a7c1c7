//! Recognises requests for scripts, styles, fonts and pictures. They show no state, and would crowd out useful follow-up reads.

use super::Exchange;
use crate::{
    observe::protocols::http::Message,
    script::{places::decoded, request},
};

const CODE_TYPES: [&str; 4] = ["font", "text/css", "javascript", "wasm"];
const MEDIA_TYPES: [&str; 3] = ["image/", "audio/", "video/"];
const ENDINGS: [&str; 14] =
    ["js", "mjs", "css", "map", "ico", "png", "jpg", "gif", "svg", "webp", "woff", "woff2", "ttf", "webmanifest"];

/// Whether a path or a media type is that of such a file.
pub(super) fn looks_static(path: &str, kind: &str) -> bool {
    has_ending(path) || CODE_TYPES.iter().chain(&MEDIA_TYPES).any(|part| kind.contains(part))
}

/// Whether a request of the test's command is left out. A file that the test has uploaded stays, as does a generated picture.
pub(crate) fn is_left_out(request: &Message, answer: &Message, earlier: &[Exchange]) -> bool {
    let (path, kind) = (request::path(request), answer.header("content-type").unwrap_or_default());
    if request.method != "GET" || !looks_static(path, kind) || answer.header("set-cookie").is_some() {
        // Of all else, only the preflight of CORS is left out.
        return request.method == "OPTIONS" && request.header("access-control-request-method").is_some();
    }
    let is_code = CODE_TYPES.iter().any(|part| kind.contains(part));
    let is_stored = answer.header("last-modified").is_some() || matches!(answer.status, 304 | 404);
    let name = decoded(path.rsplit('/').next().unwrap_or_default());
    let has_created = |change: &Exchange| {
        let texts = [change.request.target.as_bytes(), &change.request.body, &change.answer.body];
        // A page merely names its scripts and its logo, so its body is no evidence.
        let is_page = change.answer.header("content-type").is_some_and(|kind| kind.contains("html"));
        let searched = &texts[..if is_page { 2 } else { 3 }];
        let names_file = searched.iter().any(|text| decoded(&String::from_utf8_lossy(text)).contains(&name));
        let may_be_upload = !is_code && !answer.body.is_empty();
        names_file || (may_be_upload && change.request.body.windows(answer.body.len()).any(|it| it == answer.body))
    };
    let mut changes = earlier.iter().filter(|exchange| exchange.request.method != "GET");
    let is_static = is_code || (has_ending(path) && is_stored);
    is_static && !changes.any(has_created)
}

fn has_ending(target: &str) -> bool {
    let path = target.split('?').next().unwrap_or_default();
    path.rsplit_once('.').is_some_and(|(_, ending)| ENDINGS.contains(&ending))
}
