//! Merges compose files by the rules of Compose: maps are merged, lists are joined, and everything else is replaced.

use super::yaml::{Merging, Node, Value};

/// The keys whose lists count as one value, and so are replaced rather than joined.
const REPLACED: [&str; 4] = ["command", "entrypoint", "test", "faults"];

/// The services and the clients of a file.
pub(super) fn all_services(file: &mut Node) -> impl Iterator<Item = &mut (String, Node)> {
    let maps = file.entries_mut().filter_map(|(key, node)| match key.as_str() {
        "services" => Some(node),
        "x-dacapo" => node.get_mut("clients"),
        _ => None,
    });
    maps.flat_map(Node::entries_mut)
}

/// Expands the short syntax in a file into the long syntax, so that both can be merged.
pub(super) fn expand_short_forms(file: &mut Node) {
    let clients = file.get_mut("x-dacapo").and_then(|ours| ours.get_mut("clients"));
    for (_, client) in clients.into_iter().flat_map(Node::entries_mut) {
        if matches!(client.value, Value::Text(_) | Value::List(_)) {
            client.value = Value::Map(vec![("command".to_owned(), client.clone())]);
        }
    }
    for (key, node) in all_services(file).flat_map(|(_, service)| service.entries_mut()) {
        match (key.as_str(), &node.value) {
            ("environment" | "depends_on" | "networks", _) => list_to_map(node),
            ("env_file" | "tmpfs", Value::Text(_)) => node.value = Value::List(vec![node.clone()]),
            ("build", Value::Text(_)) => node.value = Value::Map(vec![("context".to_owned(), node.clone())]),
            ("build", _) => {
                let lists = node.entries_mut().filter(|(key, _)| key == "args" || key == "additional_contexts");
                lists.for_each(|(_, list)| list_to_map(list));
            }
            _ => {}
        }
    }
}

/// Turns a list of `NAME=VALUE` into a map. A list with other items stays, and is refused when it is read.
fn list_to_map(node: &mut Node) {
    let entry = |item: &Node| {
        Some(match item.text()?.split_once('=') {
            Some((name, value)) => (name.to_owned(), item.with(Value::Text(value.to_owned()))),
            None => (item.text()?.to_owned(), item.with(Value::Null)),
        })
    };
    if let Value::List(items) = &node.value
        && let Some(entries) = items.iter().map(entry).collect()
    {
        node.value = Value::Map(entries);
    }
}

/// Merges `later` into `earlier`. `key` is the key under which both stand.
pub(super) fn merge(earlier: &mut Node, later: Node, key: &str) {
    match (&mut earlier.value, later.value, later.merging) {
        (Value::Map(entries), Value::Map(more), Merging::Usual) => {
            for (key, node) in more {
                match entries.iter().position(|(other, _)| *other == key) {
                    index if node.merging == Merging::Removes => drop(index.map(|index| entries.remove(index))),
                    Some(index) => merge(&mut entries[index].1, node, &key),
                    None => {
                        // Even a new entry is merged, into an empty one, so that any `!reset` inside it is dropped.
                        let mut new = node.with(if matches!(node.value, Value::Map(_)) {
                            Value::Map(Vec::new())
                        } else {
                            Value::Null
                        });
                        merge(&mut new, node, &key);
                        entries.push((key, new));
                    }
                }
            }
        }
        (Value::List(items), Value::List(more), Merging::Usual) if !REPLACED.contains(&key) => items.extend(more),
        // A key without a value leaves an earlier map, or list of `env_file`, as it is.
        (Value::Map(_), Value::Null, Merging::Usual) => {}
        (Value::List(_), Value::Null, Merging::Usual) if key == "env_file" => {}
        (_, value, _) => {
            *earlier = Node {
                value,
                place: later.place,
                merging: Merging::Usual,
                has_type: later.has_type,
                written: later.written,
            }
        }
    }
}
