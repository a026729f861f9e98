//! What a job inherits from the files `this.yaml` above it.

use gossamer_drivers::manifest::Problem;
use gossamer_drivers::manifest::document::Node;

use crate::document::is_set;

/// The keys by which the entries of lists are recognised: hooks, dependencies, notifications.
const IDENTITIES: [&str; 3] = ["name", "job", "on"];

/// Adds to a specification what it does not say itself. Its name is its own.
pub(super) fn inherit(own: Node, mut defaults: Node) -> Node {
    if let Node::Object(entries) = &mut defaults {
        entries.retain(|(key, _)| key != "name");
    }
    // A preset is a whole window, so it is not mixed with the keys of another.
    if window_keys(&own).iter().any(|key| key == "preset")
        && let Some(Node::Object(window)) = ["task", "window"].into_iter().try_fold(&mut defaults, entry_mut)
    {
        window.clear();
    }
    merge(own, defaults, false)
}

/// The keys that are set in `task.window`.
pub(super) fn window_keys(spec: &Node) -> Vec<String> {
    let Some(Node::Object(window)) = ["task", "window"].into_iter().try_fold(spec, entry) else {
        return Vec::new();
    };
    window.iter().filter(|(_, node)| is_set(node)).map(|(key, _)| key.clone()).collect()
}

/// Warns of the inherited keys that give a job another window than it has in Optimus.
pub(super) fn unlike_optimus(own_keys: &[String], merged: &Node) -> Vec<Problem> {
    window_keys(merged)
        .into_iter()
        .filter(|key| ["preset", "shift_by", "location"].contains(&key.as_str()) && !own_keys.contains(key))
        .map(|key| Problem {
            path: format!("task.window.{key}"),
            reason: "is inherited here, but not in Optimus; write it in job.yaml".to_owned(),
        })
        .collect()
}

fn entry<'a>(node: &'a Node, key: &str) -> Option<&'a Node> {
    let Node::Object(entries) = node else { return None };
    entries.iter().find(|(known, _)| known == key).map(|(_, node)| node)
}

fn entry_mut<'a>(node: &'a mut Node, key: &str) -> Option<&'a mut Node> {
    let Node::Object(entries) = node else { return None };
    entries.iter_mut().find(|(known, _)| known == key).map(|(_, node)| node)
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
