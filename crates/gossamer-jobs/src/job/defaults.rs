//! What a job inherits from the files `this.yaml` above it.

use gossamer_drivers::manifest::document::Node;

/// The keys by which the entries of lists are recognised: hooks, dependencies, notifications.
const IDENTITIES: [&str; 3] = ["name", "job", "on"];

/// Adds to a specification what it does not say itself. Its name is its own.
pub(super) fn inherit(own: Node, mut defaults: Node) -> Node {
    if let Node::Object(entries) = &mut defaults {
        entries.retain(|(key, _)| key != "name");
    }
    merge(own, defaults, false)
}

/// Optimus writes an empty string for what is not set, but in a configuration that is a value.
fn merge(own: Node, defaults: Node, is_config: bool) -> Node {
    match (own, defaults) {
        (Node::Object(mut own), Node::Object(defaults)) => {
            for (key, default) in defaults {
                match own.iter_mut().find(|(known, _)| *known == key) {
                    Some(_) if is_config => {}
                    Some((_, node)) => {
                        *node = merge(
                            std::mem::replace(node, Node::Null),
                            default,
                            key == "config" || key == "labels",
                        )
                    }
                    None => own.push((key, default)),
                }
            }
            Node::Object(own)
        }
        (Node::List(mut own), Node::List(defaults)) => {
            for default in defaults {
                match own.iter_mut().find(|item| identity(item) == identity(&default)) {
                    Some(item) => *item = merge(std::mem::replace(item, Node::Null), default, false),
                    None => own.push(default),
                }
            }
            Node::List(own)
        }
        (Node::Null, defaults) => defaults,
        (Node::Text(text), defaults) if text.is_empty() => defaults,
        (own, _) => own,
    }
}

fn identity(item: &Node) -> &Node {
    let Node::Object(entries) = item else { return item };
    entries.iter().find(|(key, _)| IDENTITIES.contains(&key.as_str())).map_or(item, |(_, name)| name)
}
