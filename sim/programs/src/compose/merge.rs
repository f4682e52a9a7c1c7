//! Several files as one, by the rules of Compose: maps are merged, lists are joined, and the rest is replaced.

use super::yaml::{Merging, Node, Value};

/// Lists that are one value, and so are replaced.
const WHOLE: [&str; 4] = ["command", "entrypoint", "test", "faults"];

/// Brings the short forms in a file into their long ones, so that both can be merged.
pub(super) fn lengthen(file: &mut Node) {
    file.get_mut("services").into_iter().flat_map(Node::entries_mut).for_each(|(_, service)| lengthen_service(service));
    let clients = file.get_mut("x-dacapo").and_then(|ours| ours.get_mut("clients"));
    for (_, client) in clients.into_iter().flat_map(Node::entries_mut) {
        if matches!(client.value, Value::Text(_) | Value::List(_)) {
            client.value = Value::Map(vec![("command".to_owned(), client.clone())]);
        }
        lengthen_service(client);
    }
}

fn lengthen_service(service: &mut Node) {
    for (key, node) in service.entries_mut() {
        let entry = |item: &Node| match &item.value {
            Value::Text(text) => Some(match text.split_once('=') {
                Some((name, value)) => (name.to_owned(), item.with(Value::Text(value.to_owned()))),
                None => (text.clone(), item.with(Value::Null)),
            }),
            _ => None,
        };
        node.value = match (key.as_str(), &node.value) {
            ("environment" | "depends_on" | "networks", Value::List(items)) => {
                // What is no text stays, and is refused when it is read.
                items.iter().map(entry).collect::<Option<_>>().map_or_else(|| node.value.clone(), Value::Map)
            }
            ("env_file", Value::Text(_)) => Value::List(vec![node.clone()]),
            ("build", Value::Text(_)) => Value::Map(vec![("context".to_owned(), node.clone())]),
            _ => continue,
        };
    }
}

/// Lays a later node over an earlier one.
pub(super) fn merge(earlier: &mut Node, later: Node, key: &str) {
    match (&mut earlier.value, later.value, later.merging) {
        (Value::Map(entries), Value::Map(more), Merging::Usual) => {
            for (key, node) in more {
                match entries.iter().position(|(other, _)| *other == key) {
                    place if node.merging == Merging::Removes => drop(place.map(|place| entries.remove(place))),
                    Some(place) => merge(&mut entries[place].1, node, &key),
                    None => {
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
        (Value::List(items), Value::List(more), Merging::Usual) if !WHOLE.contains(&key) => items.extend(more),
        (Value::Map(_), Value::Null, Merging::Usual) => {}
        (_, value, _) => *earlier = Node { value, place: later.place, merging: Merging::Usual },
    }
}
