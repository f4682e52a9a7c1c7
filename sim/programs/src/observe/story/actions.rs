//! Builds the action for a message, for a file call, and for an SQLite transaction.
//!
//! An action's `text` is only for people, and may be reworded freely. Everything that decides a story is in its `meaning`.

use dacapo_picture::{
    detail::{
        Action, Effect, Kind,
        meaning::{Access, Store},
    },
    words::count,
};
use dacapo_preload::observed::Verb;

use super::rows::Change;
use crate::{
    observe::{
        event::{Event, Operation, Values},
        files::FileCall,
        protocols::{
            conversation::{as_text, size},
            http,
            message::{BATCH_MAX, Body, Message, Rows, SqlResult},
            secrets::MASK,
            web::body_text,
        },
        sql,
    },
    script::Resource,
};

/// At most this many changes of a commit are reported.
const CHANGES_MAX: usize = 8;

/// At most this many accesses of a message, and of a commit, are tracked.
const MESSAGE_ACCESSES_MAX: usize = 16;
const COMMIT_ACCESSES_MAX: usize = 64;

/// Creates an action with this text, and with this content in its meaning.
pub(super) fn build(kind: Kind, text: String, content: &str) -> Action {
    let mut action = Action::new(kind, text);
    content.clone_into(&mut action.meaning.content);
    action
}

/// `events` is empty for a reply.
pub(super) fn for_message(message: &Message, events: &[Event]) -> Action {
    let with = |words: &str, content: &str| build(Kind::Message, format!("{words}{content}"), content);
    let mut action = match &message.body {
        Body::Http(http) => for_http(http),
        Body::LogIn(user) => with("log in as ", user),
        Body::Prepare(query) => with("prepare ", &query.shown),
        Body::Execute(queries) => {
            let texts = queries.iter().take(BATCH_MAX).map(|query| query.shown.as_str());
            with("", &texts.chain((queries.len() > BATCH_MAX).then_some("…")).collect::<Vec<_>>().join("; "))
        }
        Body::Results(results) => {
            let (texts, contents): (Vec<_>, Vec<_>) = results.iter().take(BATCH_MAX).map(describe).unzip();
            let text = Some(texts.join("; ")).filter(|text| !text.is_empty());
            build(Kind::Message, text.unwrap_or_else(|| "ok".to_owned()), &contents.join(";"))
        }
        Body::Cancel => with("cancel a statement", ""),
        Body::Ping => with("ping", ""),
        Body::Command(_, shown) => with("", &shown.join(" ")),
        Body::List(values) => with("", &format!("[{}]", values.join(", "))),
        Body::Text(text) => with("", text),
        Body::UnknownCommand(number) => with("command ", &number.to_string()),
        Body::Unknown(bytes) => build(Kind::Message, size(*bytes), &bytes.to_string()),
    };
    // The main event is the first with the strongest effect, preferably one that names a resource.
    let Some(main) = events.iter().rev().max_by_key(|event| (sql::effect(event), !event.objects().is_empty())) else {
        (action.effect, action.is_error) = (message.effect, message.is_error);
        return action;
    };
    action.object = match (&message.body, main.objects()) {
        (Body::Http(http), _) => http.target.split('?').next().unwrap_or_default().to_owned(),
        (Body::Command(_, shown), _) => {
            // The key is the first argument. For a script, it follows the script and the number of keys.
            shown.get(if main.verb.starts_with("EVAL") { 3 } else { 1 }).cloned().unwrap_or_default()
        }
        (_, [Resource::Table(table), ..]) => table.clone(),
        _ => String::new(),
    };
    (action.effect, action.meaning.operation) = (message.effect, main.operation);
    action.meaning.accesses = events.iter().flat_map(accesses).take(MESSAGE_ACCESSES_MAX).collect();
    action
}

fn for_http(http: &http::Message) -> Action {
    let (http::Message { method, target, status, .. }, body) = (http, body_text(http));
    // A request has the status 0.
    let content = match (status, http.header("location")) {
        (0, _) => format!("{method} {target} {body}"),
        (_, Some(to)) => {
            return build(Kind::Message, format!("{status} to {to} {body}"), &format!("{status} {to} {body}"));
        }
        (_, None) => format!("{status} {body}"),
    };
    let is_authorized = *status == 0 && http.header("authorization").is_some();
    let text = if is_authorized { format!("{content} (Authorization: {MASK})") } else { content.clone() };
    build(Kind::Message, text, &content)
}

/// Returns the text and the content for a result.
fn describe(result: &SqlResult) -> (String, String) {
    let (tag, Rows { first, count: all }) = match result {
        SqlResult::Changed(0) => return ("ok".to_owned(), String::new()),
        SqlResult::Changed(rows) => return (format!("ok, {}", count(*rows, "row", "rows")), rows.to_string()),
        SqlResult::Rows(Rows { count: 0, .. }) => return ("no rows".to_owned(), String::new()),
        SqlResult::Error(text) | SqlResult::Tagged(text, Rows { count: 0, .. }) => return (text.clone(), text.clone()),
        SqlResult::Tagged(tag, rows) => (format!("{tag} "), rows),
        SqlResult::Rows(rows) => (String::new(), rows),
    };
    let rows = first.iter().map(|row| format!("({})", row.iter().map(|cell| &*cell.1).collect::<Vec<_>>().join(", ")));
    let rows = rows.collect::<Vec<_>>().join(" ");
    if *all == first.len() as u64 {
        return (format!("{tag}{rows}"), rows);
    }
    (format!("{tag}{}: {rows} …", count(*all, "row", "rows")), format!("{all} {rows}"))
}

/// `bytes` counts what this call and those merged with it have read or written. `head` is the beginning of that data.
pub(super) fn for_file(call: &FileCall<'_>, inode: u32, bytes: u64, head: &[u8]) -> Action {
    let (path, target, length) = (&call.path, call.target(), count(bytes, "byte", "bytes"));
    let (rest, content) = match (call.verb, as_text(head).filter(|text| !text.is_empty())) {
        (Verb::Read | Verb::Write, _) if call.result < 0 => Default::default(),
        (Verb::Read | Verb::Write, Some(text)) if text.len() as u64 == bytes => (format!(": {text}"), text.to_owned()),
        (Verb::Read | Verb::Write, Some(text)) => (format!(" ({length}): {text}…"), format!("{bytes} {text}")),
        (Verb::Read | Verb::Write, None) => (format!(" ({length})"), bytes.to_string()),
        (Verb::Truncate, _) => (format!(" to {length}"), bytes.to_string()),
        (Verb::Lock | Verb::LockShared | Verb::Unlock, _) => (format!(" (inode {inode})"), inode.to_string()),
        _ => Default::default(),
    };
    let (kind, effect, verb, rest) = match call.verb {
        Verb::Read => (Kind::File, Effect::Read, "read", rest),
        Verb::Open if call.is_miss() => (Kind::File, Effect::Read, "open", rest),
        Verb::Write => (Kind::File, Effect::Write, "write", rest),
        Verb::Create => (Kind::File, Effect::Write, "create", rest),
        Verb::MakeFolder => (Kind::File, Effect::Write, "create", "/".to_owned()),
        Verb::Truncate => (Kind::File, Effect::Write, "truncate", rest),
        Verb::Rename => (Kind::File, Effect::Write, "rename", format!(" to {target}")),
        Verb::Link => (Kind::File, Effect::Write, "link", format!(" as {target}")),
        Verb::Delete => (Kind::File, Effect::Write, "delete", rest),
        Verb::Sync => (Kind::Sync, Effect::Control, "sync", if path.is_empty() { "all files" } else { "" }.into()),
        Verb::Lock => (Kind::Lock, Effect::Write, "lock", rest),
        Verb::LockShared => (Kind::Lock, Effect::Read, "lock", rest + " for reading"),
        Verb::Unlock => (Kind::Lock, Effect::Control, "unlock", rest),
        _ => (Kind::File, Effect::Session, "open", rest),
    };
    let text = match call.result {
        0.. => format!("{verb}s {path}{rest}"),
        _ if call.is_miss() => format!("finds no {path}"),
        error if kind == Kind::Lock && error == -i64::from(libc::EAGAIN) => format!("finds {path}{rest} locked"),
        error => format!("cannot {verb} {path}{rest}: {}", error_text(error)),
    };
    let (mut action, operation) = (build(kind, text, &content), call.event().operation);
    target.trim_end_matches(" (deleted)").clone_into(&mut action.object);
    (action.effect, action.inode, action.is_error) = (effect, inode, call.result < 0 && !call.is_miss());
    (action.meaning.operation, action.meaning.is_empty) = (operation, call.result == -i64::from(libc::ENOENT));
    action.meaning.source.extend((operation == Operation::Rename).then_some(&**path));
    let on_target = match operation {
        _ if kind != Kind::File || effect == Effect::Session => return action,
        Operation::Open => Operation::Read,
        Operation::Rename | Operation::Truncate => Operation::Overwrite,
        Operation::Link => Operation::Insert,
        other => other,
    };
    action.meaning.accesses.push(Access::new(Store::File, &action.object, on_target));
    action
}

/// Returns the action for SQLite's read of these tables. A table comes with its row if it is known to have at most one.
pub(super) fn for_reading(path: &str, tables: &[(String, Option<String>)]) -> Action {
    let items = tables.iter().map(|(table, rows)| match rows.as_deref() {
        None => table.clone(),
        Some("") => format!("{table} (empty)"),
        Some(row) => format!("{table} {row}"),
    });
    let content = tables.iter().flat_map(|(table, rows)| [table, " ", rows.as_deref().unwrap_or("*"), " "]);
    let mut action =
        build(Kind::File, listing("reads", path, &items.collect::<Vec<_>>()), &content.collect::<String>());
    (action.effect, action.meaning.operation) = (Effect::Read, Operation::Read);
    // Pages in the cache of a connection are read unseen, so it may have read any table.
    let names = [String::new()].into_iter().chain(tables.iter().map(|(table, _)| table.to_lowercase()));
    action.meaning.accesses = names.map(|name| Access::new(Store::Table, &name, Operation::Read)).collect();
    action
}

/// Returns the action for SQLite's commit or rollback of these changes.
pub(super) fn for_transaction(path: &str, end: Operation, changes: &[Change]) -> Action {
    let (mut items, mut content) = (Vec::new(), String::new());
    for Change { event, table, rowid, cells } in changes.iter().take(CHANGES_MAX) {
        items.push(match (event.operation, rowid) {
            (Operation::Insert, _) => format!("inserts into {table} {cells}"),
            (Operation::Delete, _) => format!("deletes from {table} {cells}"),
            (_, Some(rowid)) => format!("updates {table} row {rowid}: {cells}"),
            (_, None) => format!("changes {table}"),
        });
        content.extend([table, " ", &rowid.map_or_default(|id| id.to_string()), " ", cells, " "]);
    }
    items.extend((changes.len() > CHANGES_MAX).then(|| format!("and {} more", changes.len() - CHANGES_MAX)));
    let (verb, lasting) = if end == Operation::Commit { ("commits to", changes) } else { ("rolls back", &[][..]) };
    let mut action = build(Kind::File, listing(verb, path, &items), &content);
    (action.effect, action.meaning.operation) = (Effect::Write, end);
    action.meaning.accesses = lasting.iter().flat_map(|it| accesses(&it.event)).take(COMMIT_ACCESSES_MAX).collect();
    action
}

/// Returns the system's message for a negated `errno`.
pub(super) fn error_text(result: i64) -> String {
    let text = std::io::Error::from_raw_os_error(result.unsigned_abs() as i32).to_string();
    text.split(" (os error").next().unwrap_or_default().to_lowercase()
}

fn listing(verb: &str, path: &str, items: &[String]) -> String {
    format!("{verb} {path}{}{}", if items.is_empty() { "" } else { ": " }, items.join("; "))
}

/// Returns the accesses of an event. Opaque resources are left out, so that no story depends on what is not understood.
fn accesses(event: &Event) -> impl Iterator<Item = Access> {
    let reads = event.reads.iter().map(|resource| (resource, Operation::Read));
    let all = reads.chain(event.writes.iter().map(|resource| (resource, event.operation)));
    all.filter_map(|(resource, operation)| {
        let mut access = match resource {
            Resource::Table(name) => Access::new(Store::Table, name, operation),
            Resource::Key(name) => Access::new(Store::Key, name, operation),
            Resource::File(path) => Access::new(Store::File, path, operation),
            Resource::Provider(service) => Access::new(Store::Provider, service.as_str(), operation),
            Resource::Opaque(_) if operation == Operation::Delete => Access::new(Store::Key, "", operation),
            Resource::Opaque(_) => return None,
        };
        let Values { conditions, written, replaced } = event.values.clone().unwrap_or_default();
        access.conditions = conditions;
        if operation != Operation::Read {
            (access.written, access.replaced) = (written, replaced);
        }
        Some(access)
    })
}
