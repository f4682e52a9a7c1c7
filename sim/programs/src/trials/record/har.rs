//! Reads and writes HTTP Archives, as browsers and Playwright save them.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use dacapo_core::{ServiceName, WallTime, calendar, text_file};
use dacapo_harness::{engine::EPOCH_US, plan::TableRows};
use dacapo_picture::words::count;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{Context, Exchange, Rows, check_size, static_files::looks_static};
use crate::{
    observe::protocols::http::Message,
    script::{request::encoded, split_url},
    system::HostSpec,
    trials::learn::scenes::TablePool,
};

const FILE_BYTES_MAX: u64 = 512 << 20;

/// A person pauses to read and to type, and not because the application needs the time.
const PAUSE_MAX_US: u64 = 2_000_000;

/// Playwright makes a folder for each case. So many levels of folders are searched.
const DEPTH_MAX: usize = 4;

/// What one file has, or several.
#[derive(Default)]
struct Archive {
    exchanges: Vec<Exchange>,
    began_us: u64,
    other_sites: BTreeSet<String>,
    /// The requests for static files, and those without a response.
    left_out: u64,
}

/// The exchanges with these hosts, and notes about the others.
pub(crate) fn read(path: &Path, hosts: &[HostSpec]) -> Result<(Vec<Exchange>, Vec<String>), String> {
    let read = if path.is_dir() { read_folder(path, hosts) } else { text_of(path).and_then(|it| parse(&it, hosts)) };
    read.map_err(|why| format!("cannot use {}: {why}", path.display()))
}

pub(crate) fn parse(text: &str, hosts: &[HostSpec]) -> Result<(Vec<Exchange>, Vec<String>), String> {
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

/// Each file is a case. They follow each other in the order in which they began, also if they overlapped.
fn read_folder(folder: &Path, hosts: &[HostSpec]) -> Result<(Vec<Exchange>, Vec<String>), String> {
    let (mut archives, mut requests, mut bytes) = (Vec::new(), 0, 0);
    for file in files_in(folder) {
        let name = file.strip_prefix(folder).unwrap_or(&file).display();
        let archive = text_of(&file).and_then(|it| archive_of(&it, hosts)).map_err(|why| format!("{name}: {why}"))?;
        for exchange in archive.exchanges.iter().filter(|it| it.context.client.is_none()) {
            (requests, bytes) = (requests + 1, bytes + exchange.request.body.len() + exchange.answer.body.len());
        }
        check_size(requests, bytes, &Message::default())?;
        archives.push(archive);
    }
    if archives.is_empty() {
        return Err("it is a directory without a file that ends with .har; to run a suite, name its command".to_owned());
    }
    archives.sort_by_key(|archive| archive.began_us);
    let mut whole = Archive::default();
    for Archive { exchanges, other_sites, left_out, .. } in archives {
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
    }
    whole.finish()
}

fn text_of(file: &Path) -> Result<String, String> {
    if fs::metadata(file).map_err(|error| error.to_string())?.len() > FILE_BYTES_MAX {
        return Err(format!("it has more than {} MiB; record less", FILE_BYTES_MAX >> 20));
    }
    let bytes = fs::read(file).map_err(|error| error.to_string())?;
    text_file::decode(&bytes).map_err(|error| error.to_string())
}

fn archive_of(text: &str, hosts: &[HostSpec]) -> Result<Archive, String> {
    const ADVICE: &str = "save it from the network panel of a browser";
    let whole: Value = serde_json::from_str(text).map_err(|error| format!("it is no JSON ({error}); {ADVICE}"))?;
    let entries =
        whole["log"]["entries"].as_array().ok_or(format!("it has no `log.entries`, so it is no HAR; {ADVICE}"))?;
    let began_us = |entry: &Value| local_us(text_at(&entry["startedDateTime"])).unwrap_or_default();
    let mut entries: Vec<(usize, &Value)> = (1..).zip(entries).collect();
    // The cases of parallel workers overlap in time, and stay together.
    if entries.iter().all(|(_, entry)| entry["_context"].is_null()) {
        entries.sort_by_cached_key(|(_, entry)| began_us(entry));
    }
    let first_us = entries.first().map_or(0, |(_, entry)| began_us(entry));
    let tables = tables_of(&whole["log"]["_tables"]).ok_or("its `_tables` are damaged; record the test again")?;
    let (mut exchanges, mut sites, mut left_out) = (Vec::<Exchange>::new(), BTreeSet::new(), 0);
    let (mut requests, mut bytes, mut ended_us) = (0, 0, u64::MAX);
    for (number, entry) in entries {
        let wrong = |why: &str| format!("its entry {number} {why}");
        let (Some(url), Some(method)) = (entry["request"]["url"].as_str(), entry["request"]["method"].as_str()) else {
            return Err(wrong("has no request with `url` and `method`"));
        };
        let Some((site, path)) = split_url(url) else { continue };
        let (is_ours, status) = (entry["_service"].is_string(), entry["response"]["status"].as_u64().unwrap_or(0));
        let Some((service, port)) = service_of(entry["_service"].as_str().unwrap_or(site), hosts) else {
            sites.insert(site.to_owned());
            continue;
        };
        if !(200..600).contains(&status) || !is_ours && is_static(method, path, entry) {
            left_out += 1;
            continue;
        }
        let mut request = message(&entry["request"], "postData").map_err(wrong)?;
        let announces_body = request.header("content-length").is_some_and(|length| length != "0");
        if announces_body && !is_ours && request.body.is_empty() {
            return Err(wrong("lacks the body of its request, as browsers save uploads; record it without that step"));
        }
        (request.method, request.target) = (method.to_owned(), path.to_owned());
        if request.header("host").is_none() {
            request.headers.push(("host".to_owned(), site.to_owned()));
        }
        let answer = Message { status: status as u16, ..message(&entry["response"], "content").map_err(wrong)? };
        let context =
            context_of(entry, &tables).ok_or_else(|| wrong("has a damaged fixture; record the test again"))?;
        // Of a test client's requests, only a selection counts.
        if context.client.is_none() {
            (requests, bytes) = (requests + 1, bytes + request.body.len() + answer.body.len());
        }
        [&request, &answer].into_iter().try_for_each(|it| check_size(requests, bytes, it))?;
        let pause_us = began_us(entry).saturating_sub(ended_us).min(if is_ours { u64::MAX } else { PAUSE_MAX_US });
        let took_us = (entry["time"].as_f64().unwrap_or(0.0).clamp(0.0, 3.6e6) * 1e3) as u64;
        let sent_us = exchanges.last().map_or(0, |last| last.answered_us) + pause_us;
        ended_us = began_us(entry) + took_us;
        exchanges.push(Exchange { service, port, request, answer, sent_us, answered_us: sent_us + took_us, context });
    }
    Ok(Archive { exchanges, began_us: first_us, other_sites: sites, left_out })
}

impl Archive {
    fn finish(self) -> Result<(Vec<Exchange>, Vec<String>), String> {
        let Self { exchanges, other_sites, left_out, .. } = self;
        let sites = other_sites.into_iter().take(5).collect::<Vec<_>>().join(", ");
        if exchanges.is_empty() {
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
        Ok((exchanges, notes.into_iter().flatten().collect()))
    }
}

fn tables_of(list: &Value) -> Option<Rows> {
    let tables = Option::<Vec<TableRows>>::deserialize(list).ok()?.unwrap_or_default();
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
        let headers: Vec<Value> =
            message.headers.iter().map(|(name, value)| json!({ "name": name, "value": value })).collect();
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

/// A time such as `2026-01-02T03:04:05.678+01:00`. Only differences count, so its zone does not.
fn local_us(text: &str) -> Option<u64> {
    let number = |at: usize, digits: usize| text.get(at..at + digits)?.parse::<u64>().ok();
    let day = calendar::day_number(number(0, 4)?, number(5, 2)?, number(8, 2)?)?;
    let seconds: f64 = text.get(17..)?.split(['Z', '+', '-']).next()?.parse().ok()?;
    Some(((day * 24 + number(11, 2)?) * 60 + number(14, 2)?) * 60_000_000 + (seconds.min(61.0) * 1e6) as u64)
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
    // The answer of a stream never ends.
    method == "OPTIONS" || method == "GET" && (looks_static(path, kind) || kind.contains("event-stream"))
}

/// The service and port that a browser has reached under this name.
fn service_of(site: &str, hosts: &[HostSpec]) -> Option<(ServiceName, u16)> {
    let (name, port) =
        site.rsplit_once(':').and_then(|(name, port)| Some((name, port.parse().ok()?))).unwrap_or((site, 80));
    let mut servers = hosts.iter().filter(|host| !host.is_client && !host.is_bus);
    if !["localhost", "127.0.0.1", "[::1]", "0.0.0.0"].contains(&name) && !name.ends_with(".localhost") {
        let is_named = |host: &&HostSpec| host.network_names().any(|own| own == name);
        return Some((servers.find(is_named)?.service.clone(), port));
    }
    let published = servers.clone().find_map(|host| Some((host.service.clone(), host.published_as(port)?)));
    let is_alone = |host: &HostSpec| host.published.is_empty() && servers.clone().all(|it| it.service == host.service);
    published
        .or_else(|| Some((servers.clone().find(|it| it.port == Some(port) || is_alone(it))?.service.clone(), port)))
}
