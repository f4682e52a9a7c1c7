//! Reads and writes HTTP Archives, as browsers and Playwright save them. An entry with a `_service` is one that Dacapo has written.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use dacapo_core::{ServiceName, WallTime, calendar, text_file};
use dacapo_harness::{
    plans::plan::TableRows,
    runs::{
        engine::EPOCH_US,
        judging::ledger::{Reason, Weight},
    },
};
use dacapo_picture::words::count;
use serde::Deserialize;
use serde_json::{Value, json, value::RawValue};

use super::{Cause, Context, Exchange, OmittedRequests, Remarks, Rows, check_size, static_files::looks_static};
use crate::{
    observe::protocols::http::Message,
    script::{request::encoded, split_url},
    system::HostSpec,
    trials::learn::test_cases::TablePool,
};

const FILE_BYTES_MAX: u64 = 512 << 20;

/// The limit of a pause in a browser's recording. A person pauses to read and to type, not because the application needs the time.
const PAUSE_MAX_US: u64 = 2_000_000;

/// At most this many levels of folders are searched. Playwright creates a folder for each test case.
const DEPTH_MAX: usize = 4;

/// The contents of one HAR file, or of several.
#[derive(Default)]
struct Archive {
    exchanges: Vec<Exchange>,
    began_us: u64,
    other_sites: BTreeSet<String>,
    /// The number of requests for static files, and of those without a response.
    left_out: u64,
    omitted: OmittedRequests,
}

/// Entries stay unparsed until they are needed, since a tree of the whole file takes ten times its size.
#[derive(Deserialize)]
struct File<'a> {
    #[serde(borrow)]
    log: Log<'a>,
}

#[derive(Deserialize)]
struct Log<'a> {
    #[serde(borrow)]
    entries: Vec<&'a RawValue>,
    #[serde(borrow, rename = "_tables")]
    tables: Option<&'a RawValue>,
}

/// Reads a HAR file or a folder of them. Returns the exchanges with `hosts`, and remarks about the others.
pub(crate) fn read(path: &Path, hosts: &[HostSpec]) -> Result<(Vec<Exchange>, Remarks), String> {
    let read = if path.is_dir() { read_folder(path, hosts) } else { text_of(path).and_then(|it| parse(&it, hosts)) };
    read.map_err(|why| format!("cannot use {}: {why}", path.display()))
}

pub(crate) fn parse(text: &str, hosts: &[HostSpec]) -> Result<(Vec<Exchange>, Remarks), String> {
    archive_of(text, hosts)?.finish()
}

pub(crate) fn is_har(file: &Path) -> bool {
    file.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("har"))
}

/// The HAR files in a folder and below it, apart from hidden ones such as Dacapo's own.
pub(crate) fn files_in(folder: &Path) -> BTreeSet<PathBuf> {
    let (mut files, mut folders) = (BTreeSet::new(), vec![(folder.to_owned(), 0)]);
    while let Some((folder, depth)) = folders.pop() {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        for path in entries.filter(|it| !it.file_name().to_string_lossy().starts_with('.')).map(|it| it.path()) {
            if path.is_dir() {
                folders.extend((depth < DEPTH_MAX).then_some((path, depth + 1)));
            } else if is_har(&path) {
                files.insert(path);
            }
        }
    }
    files
}

/// Each file is a test case. The cases are put one after the other in the order in which they began, even if they overlapped.
fn read_folder(folder: &Path, hosts: &[HostSpec]) -> Result<(Vec<Exchange>, Remarks), String> {
    let (mut archives, mut requests, mut bytes) = (Vec::new(), 0, 0);
    for file in files_in(folder) {
        let name = file.strip_prefix(folder).unwrap_or(&file).display();
        let archive = text_of(&file).and_then(|it| archive_of(&it, hosts)).map_err(|why| format!("{name}: {why}"))?;
        for exchange in archive.exchanges.iter().filter(|it| it.context.client.is_none()) {
            (requests, bytes) = (requests + 1, bytes + exchange.request.body.len() + exchange.answer.body.len());
        }
        check_size(requests, bytes)?;
        archives.push(archive);
    }
    if archives.is_empty() {
        return Err("it is a directory without a file that ends with .har; to run a suite, name its command".to_owned());
    }
    archives.sort_by_key(|archive| archive.began_us);
    let mut whole = Archive::default();
    for Archive { exchanges, other_sites, left_out, omitted, .. } in archives {
        let start_us = whole.exchanges.last().map_or(0, |last| last.answered_us);
        for it in exchanges {
            whole.exchanges.push(Exchange {
                sent_us: start_us + it.sent_us,
                answered_us: start_us + it.answered_us,
                ..it
            });
        }
        whole.other_sites.extend(other_sites);
        whole.left_out += left_out;
        whole.omitted.extend(omitted);
    }
    whole.finish()
}

fn text_of(file: &Path) -> Result<String, String> {
    if fs::metadata(file).map_err(|error| error.to_string())?.len() > FILE_BYTES_MAX {
        return Err(format!("it has more than {} MiB; record less", FILE_BYTES_MAX >> 20));
    }
    let bytes = fs::read(file).map_err(|error| error.to_string())?;
    // A large file in UTF-8 is not copied.
    String::from_utf8(bytes).or_else(|other| text_file::decode(other.as_bytes())).map_err(|error| error.to_string())
}

fn archive_of(text: &str, hosts: &[HostSpec]) -> Result<Archive, String> {
    const ADVICE: &str = "save it from the network panel of a browser";
    let File { log } = serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| {
        if error.is_data() {
            format!("it has no `log.entries`, so it is no HAR; {ADVICE}")
        } else {
            format!("it is no JSON ({error}); {ADVICE}")
        }
    })?;
    let tables = tables_of(log.tables).ok_or("its `_tables` are damaged; record the test again")?;
    let (mut archive, mut kept) = (Archive::default(), Vec::new());
    let (mut requests, mut bytes, mut sent_us, mut has_cases) = (0, 0, 0, false);
    for (number, text) in (1..).zip(log.entries) {
        let entry: Value = serde_json::from_str(text.get()).unwrap_or_default();
        // An entry without a time gets that of the previous one.
        sent_us = time_us(text_at(&entry["startedDateTime"])).unwrap_or(sent_us);
        has_cases |= !entry["_context"].is_null();
        let exchange = archive.read(number, &entry, sent_us, &tables, hosts);
        let Some(exchange) = exchange.map_err(|why| format!("its entry {number} {why}"))? else { continue };
        // Requests of a test client do not count towards the limit here, since only a selection of them is used.
        if exchange.context.client.is_none() {
            (requests, bytes) = (requests + 1, bytes + exchange.request.body.len() + exchange.answer.body.len());
        }
        check_size(requests, bytes)?;
        kept.push((exchange, if entry["_service"].is_string() { u64::MAX } else { PAUSE_MAX_US }));
    }
    // The cases of parallel workers overlap in time, and stay together.
    if !has_cases {
        kept.sort_by_key(|(exchange, _)| exchange.sent_us);
    }
    archive.began_us = kept.first().map_or(0, |(first, _)| first.sent_us);
    // The exchanges are put one after the other from time 0, with their pauses capped. The first has none.
    let mut ended_us = u64::MAX;
    for (exchange, pause_max_us) in kept {
        let pause_us = exchange.sent_us.saturating_sub(ended_us).min(pause_max_us);
        let sent_us = archive.exchanges.last().map_or(0, |last| last.answered_us) + pause_us;
        ended_us = exchange.answered_us;
        archive.exchanges.push(Exchange { sent_us, answered_us: sent_us + (ended_us - exchange.sent_us), ..exchange });
    }
    Ok(archive)
}

/// The request and the response of an entry, without method, target and status. `is_ours` says that Dacapo wrote the entry.
fn messages_of(entry: &Value, is_ours: bool) -> Result<[Message; 2], Cause<'static>> {
    let mut request = message(&entry["request"], "postData").map_err(Cause::Damaged)?;
    request.keep_spellings(pairs(&entry["request"]["headers"]).map(|(name, _)| name));
    let answer = message(&entry["response"], "content").map_err(Cause::Damaged)?;
    let announced: u64 = request.header("content-length").and_then(|length| length.parse().ok()).unwrap_or(0);
    // A form is saved without the contents of its files.
    let is_form = request.header("content-type").is_some_and(|kind| kind.contains("multipart/"));
    if !is_ours && request.body_bytes < announced && (request.body.is_empty() || is_form) {
        return Err(Cause::BodyNotSaved);
    }
    if request.is_too_large() || answer.is_too_large() { Err(Cause::TooLarge) } else { Ok([request, answer]) }
}

impl Archive {
    /// The exchange of an entry, with its original times. `None` if it is left out, which is then counted.
    fn read(
        &mut self,
        number: usize,
        entry: &Value,
        sent_us: u64,
        tables: &Rows,
        hosts: &[HostSpec],
    ) -> Result<Option<Exchange>, &'static str> {
        let (Some(url), Some(method)) = (entry["request"]["url"].as_str(), entry["request"]["method"].as_str()) else {
            let reason = Reason::new(Weight::Gap, "it has no request with `url` and `method`");
            self.omitted.add_named(format!("entry {number} of a HAR file"), reason, 1);
            return Ok(None);
        };
        if entry["_webSocketMessages"].as_array().is_some_and(|all| all.iter().any(|it| it["type"] == "send")) {
            let reason = Reason::new(Weight::Named, "its messages are not repeated");
            self.omitted.add_named("a WebSocket".to_owned(), reason, 1);
            return Ok(None);
        }
        // No request is sent for a URL such as `data:`.
        let Some((site, path)) = split_url(url) else { return Ok(None) };
        let (is_ours, status) = (entry["_service"].is_string(), entry["response"]["status"].as_u64().unwrap_or(0));
        let Some((service, port)) = service_of(entry["_service"].as_str().unwrap_or(site), hosts) else {
            self.other_sites.insert(site.to_owned());
            let cause = if is_local(name_and_port(site).0) { Cause::UnknownPort(site) } else { Cause::OtherSite(site) };
            self.omitted.add(method, path, cause);
            return Ok(None);
        };
        let messages = match status {
            _ if !is_ours && is_static(method, path, entry) => Err(Cause::StaticFile),
            200..600 => messages_of(entry, is_ours),
            _ => Err(Cause::NoResponse),
        };
        let [mut request, mut answer] = match messages {
            Ok(messages) => messages,
            Err(cause) => {
                self.left_out += u64::from(matches!(cause, Cause::StaticFile | Cause::NoResponse));
                self.omitted.add(method, path, cause);
                return Ok(None);
            }
        };
        (request.method, request.target) = (method.to_owned(), path.to_owned());
        answer.status = status as u16;
        if request.header("host").is_none() {
            request.headers.push(("host".to_owned(), site.to_owned()));
        }
        let context = context_of(entry, tables).ok_or("has a damaged fixture; record the test again")?;
        // `time` is in milliseconds, and is capped at an hour.
        let took_us = (entry["time"].as_f64().unwrap_or(0.0).clamp(0.0, 3.6e6) * 1e3) as u64;
        let answered_us = sent_us.saturating_add(took_us);
        Ok(Some(Exchange { service, port, request, answer, sent_us, answered_us, context }))
    }

    fn finish(self) -> Result<(Vec<Exchange>, Remarks), String> {
        let Self { exchanges, other_sites, left_out, omitted, .. } = self;
        let sites = other_sites.into_iter().take(5).collect::<Vec<_>>().join(", ");
        if exchanges.is_empty() {
            if let Some(gap) = omitted.first_gap().filter(|_| sites.is_empty()) {
                return Err(format!("it has no request that can be repeated; {gap}"));
            }
            let others = if sites.is_empty() { sites } else { format!(", only to {sites}") };
            return Err(format!(
                "it has no request to a service{others}; record the application at localhost, by a port under `ports` of the \
             compose file, or by the name of its service"
            ));
        }
        let notes = [
            (left_out > 0).then(|| {
                format!("left out: {} for static files, or without a response", count(left_out, "request", "requests"))
            }),
            (!sites.is_empty()).then(|| format!("left out: other sites, such as {sites}")),
        ];
        Ok((exchanges, Remarks { notes: notes.into_iter().flatten().collect(), omitted }))
    }
}

fn tables_of(list: Option<&RawValue>) -> Option<Rows> {
    let tables: Vec<TableRows> = serde_json::from_str(list.map_or("[]", RawValue::get)).ok()?;
    let are_whole = tables.iter().all(|table| table.rows.iter().all(|row| row.len() == table.columns.len()));
    are_whole.then(|| tables.into_iter().map(Arc::new).collect())
}

/// Reads what Dacapo adds to an entry. None if that is damaged.
fn context_of(entry: &Value, tables: &Rows) -> Option<Context> {
    let rows = |keys: &Value| -> Option<Rows> {
        keys.as_array()?.iter().map(|key| tables.get(key.as_u64()? as usize).cloned()).collect()
    };
    let mut context = Option::<Context>::deserialize(&entry["_context"]).ok()?.unwrap_or_default();
    if let Some(keys) = entry.get("_fixture") {
        context.fixture = Some(rows(keys)?);
    }
    if let Some(client) = &mut context.client {
        client.rows = rows(entry.get("_rows").or(entry.get("_fixture"))?)?;
    }
    Some(context)
}

fn add_context<'a>(entry: &mut Value, context: &'a Context, pool: &mut TablePool<'a>) {
    entry["_context"] = json!(context);
    if let Some(rows) = &context.fixture {
        entry["_fixture"] = json!(pool.keys_of(rows));
    } else if let Some(client) = &context.client {
        entry["_rows"] = json!(pool.keys_of(&client.rows));
    }
}

/// The text of a file with these exchanges.
pub(crate) fn write(exchanges: &[Exchange]) -> String {
    let part = |message: &Message| {
        let headers: Vec<Value> = message
            .headers
            .iter()
            .map(|(name, value)| json!({ "name": message.spelled(name), "value": value }))
            .collect();
        json!({ "httpVersion": "HTTP/1.1", "headers": headers, "cookies": [], "headersSize": -1, "bodySize": message.body.len() })
    };
    let body = |message: &Message| {
        let (kind, size) = (message.header("content-type").unwrap_or_default(), message.body.len());
        match str::from_utf8(&message.body) {
            Ok(text) => json!({ "mimeType": kind, "size": size, "text": text }),
            Err(_) => {
                json!({ "mimeType": kind, "size": size, "text": BASE64_STANDARD.encode(&message.body), "encoding": "base64" })
            }
        }
    };
    let entry = |Exchange { service, port, request, answer, sent_us, answered_us, .. }: &Exchange| {
        let (mut sent, mut got, service) = (part(request), part(answer), format!("{service}:{port}"));
        sent["method"] = json!(request.method);
        sent["url"] = json!(format!("http://{}{}", request.header("host").unwrap_or(&service), request.target));
        sent["queryString"] = json!([]);
        if !request.body.is_empty() {
            sent["postData"] = body(request);
        }
        (got["status"], got["statusText"], got["content"]) = (json!(answer.status), json!(""), body(answer));
        got["redirectURL"] = json!(answer.header("location").unwrap_or_default());
        let ms = answered_us.saturating_sub(*sent_us) as f64 / 1e3;
        json!({
            "startedDateTime": calendar::rfc3339_millis(WallTime(EPOCH_US + sent_us)), "time": ms, "_service": service,
            "request": sent, "response": got, "cache": {}, "timings": { "send": 0, "wait": ms, "receive": 0 },
        })
    };
    let creator = json!({ "name": "dacapo", "version": dacapo_core::RELEASE });
    if exchanges.iter().all(|it| it.context == Context::default()) {
        let entries: Vec<Value> = exchanges.iter().map(entry).collect();
        return format!("{:#}\n", json!({ "log": { "version": "1.2", "creator": creator, "entries": entries } }));
    }
    // A suite is large, so each entry becomes one line at once.
    let mut text = format!(r#"{{"log":{{"version":"1.2","creator":{creator},"entries":["#);
    let mut pool = TablePool::default();
    for (position, exchange) in exchanges.iter().enumerate() {
        let mut entry = entry(exchange);
        add_context(&mut entry, &exchange.context, &mut pool);
        text.extend([if position == 0 { "\n" } else { ",\n" }, &entry.to_string()]);
    }
    let tables = serde_json::to_string(&pool.tables).expect("rows are JSON");
    text.extend(["\n],\"_tables\":", &tables, "}}\n"]);
    text
}

/// A time such as `2026-01-02T03:04:05.678+01:00`. Its zone may lack the colon, and is UTC if it is missing.
fn time_us(text: &str) -> Option<u64> {
    let (head, minutes) = text.split_at_checked(text.len().checked_sub(2)?)?;
    let spellings = [text.to_owned(), format!("{text}Z"), format!("{head}:{minutes}"), format!("{text}:00")];
    Some(spellings.iter().find_map(|it| calendar::parse(it))?.time.0)
}

fn text_at(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn pairs(list: &Value) -> impl Iterator<Item = (&str, &str)> {
    list.as_array().into_iter().flatten().map(|pair| (text_at(&pair["name"]), text_at(&pair["value"])))
}

fn message(part: &Value, field: &str) -> Result<Message, &'static str> {
    let (content, text) = (&part[field], text_at(&part[field]["text"]));
    let body = if content["encoding"] == "base64" {
        BASE64_STANDARD.decode(text).map_err(|_| "has a body that is no base64")?
    } else if content["_file"].is_string() {
        return Err("has its body in another file; record with `content: 'embed'`");
    } else if text.is_empty() && text_at(&content["mimeType"]).contains("urlencoded") {
        let fields = pairs(&content["params"]).map(|(name, value)| format!("{}={}", encoded(name), encoded(value)));
        fields.collect::<Vec<_>>().join("&").into()
    } else {
        text.into()
    };
    // Firefox joins repeated headers by line breaks. Names with a colon are those of HTTP/2.
    let headers = pairs(&part["headers"]).filter(|(name, _)| !name.starts_with(':'));
    let headers = headers.flat_map(|(name, all)| all.split('\n').map(|it| (name.to_ascii_lowercase(), it.to_owned())));
    Ok(Message { headers: headers.collect(), body_bytes: body.len() as u64, body, ..Message::default() })
}

fn is_static(method: &str, path: &str, entry: &Value) -> bool {
    let kind = text_at(&entry["response"]["content"]["mimeType"]);
    // The response of an event stream never ends.
    method == "OPTIONS" || (method == "GET" && (looks_static(path, kind) || kind.contains("event-stream")))
}

/// The service and port that a browser has reached under this name.
fn service_of(site: &str, hosts: &[HostSpec]) -> Option<(ServiceName, u16)> {
    let (name, port) = name_and_port(site);
    let mut servers = hosts.iter().filter(|host| !host.is_client && !host.is_bus);
    if !is_local(name) {
        let is_named = |host: &&HostSpec| host.network_names().any(|own| own == name);
        return Some((servers.find(is_named)?.service.clone(), port));
    }
    // A local port is a published one, or a service's own port, or any port of the only service if that publishes none.
    let published = servers.clone().find_map(|host| Some((host.service.clone(), host.port_behind(port)?)));
    let is_alone = |host: &HostSpec| host.published.is_empty() && servers.clone().all(|it| it.service == host.service);
    let unpublished = || servers.clone().find(|it| it.port == Some(port) || is_alone(it));
    published.or_else(|| Some((unpublished()?.service.clone(), port)))
}

fn name_and_port(site: &str) -> (&str, u16) {
    site.rsplit_once(':').and_then(|(name, port)| Some((name, port.parse().ok()?))).unwrap_or((site, 80))
}

fn is_local(name: &str) -> bool {
    ["localhost", "127.0.0.1", "[::1]", "0.0.0.0"].contains(&name) || name.ends_with(".localhost")
}
