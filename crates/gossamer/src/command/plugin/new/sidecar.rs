//! A new plugin for a sidecar: a program, its manifest, and its policy or the samples of a format.

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use serde_json::json;

use super::{Kind, format, print_subscriber_steps};
use crate::cli::{Language, Output};
use crate::program::MANIFEST;
use crate::{dev, print};

const POLICY: &str = include_str!("../../../../templates/policy.rego");
const SUBSCRIBER_POLICY: &str = include_str!("../../../../templates/subscriber/policy.rego");

/// Few, since the time for an event also runs while it waits inside the program.
const EVENTS_CONCURRENCY: usize = 2;

/// Where the driver `exec` looks for programs.
const SYSTEM: [&str; 3] = ["/usr/local/bin", "/usr/bin", "/bin"];

/// A program that is the same for every name: the paths of its requests tell it its own.
pub(super) struct Template {
    file: &'static str,
    source: &'static str,
    /// None for a program that is compiled.
    interpreter: Option<&'static str>,
    kind: Kind,
}

impl Template {
    pub(super) fn of(language: Language, kind: Kind) -> Option<Self> {
        let (file, interpreter, general, format, subscriber) = match language {
            Language::Rust => return None,
            Language::Python => (
                "plugin.py",
                Some("python3"),
                include_str!("../../../../templates/plugin.py"),
                include_str!("../../../../templates/format/plugin.py"),
                include_str!("../../../../templates/subscriber/plugin.py"),
            ),
            Language::Node => (
                "plugin.mjs",
                Some("node"),
                include_str!("../../../../templates/plugin.mjs"),
                include_str!("../../../../templates/format/plugin.mjs"),
                include_str!("../../../../templates/subscriber/plugin.mjs"),
            ),
            Language::Go => (
                "plugin.go",
                None,
                include_str!("../../../../templates/plugin.go"),
                include_str!("../../../../templates/format/plugin.go"),
                include_str!("../../../../templates/subscriber/plugin.go"),
            ),
        };
        let source = match kind {
            Kind::General => general,
            Kind::Format => format,
            Kind::Subscriber => subscriber,
        };
        Some(Self { file, source, interpreter, kind })
    }

    pub(super) fn create(
        &self,
        directory: &Path,
        name: &str,
        media_types: Vec<String>,
        output: Output,
    ) -> anyhow::Result<()> {
        let media_types =
            if media_types.is_empty() { vec![format!("application/vnd.{name}.v1")] } else { media_types };
        self.write(directory, name, &media_types)
            .with_context(|| format!("cannot write {}", directory.display()))?;
        if output == Output::Json {
            return print::json(&json!({ "plugin": name, "path": directory, "sdk": null }));
        }
        match self.kind {
            Kind::General => self.print_next_steps(directory, name),
            Kind::Format => format::print_next_steps(directory, name, self.file),
            Kind::Subscriber => print_subscriber_steps(directory, name, self.file, MANIFEST),
        }
        Ok(())
    }

    fn print_next_steps(&self, directory: &Path, name: &str) {
        let place = directory.display();
        let gossamer = dev::this_program();
        let url = format!("http://127.0.0.1:5000/artifacts/{name}/docs/README.md");
        println!("Created {place}. The plugin is in {}, and its routes in policy.rego.\n", self.file);
        println!("Run it:    {gossamer} dev --plugin {place}");
        println!("Try it:    curl -T README.md {url}\n           curl {url}");
        println!("Test it:   {gossamer} plugin test {place}");
        super::print_how_to_ship(directory);
    }

    fn write(&self, directory: &Path, name: &str, media_types: &[String]) -> std::io::Result<()> {
        let command = match self.interpreter {
            Some(interpreter) => vec![located(interpreter), self.file.to_owned()],
            None => vec!["./plugin".to_owned()],
        };
        fs::create_dir_all(directory)?;
        let mesh = match self.kind {
            Kind::General => {
                fs::write(directory.join("policy.rego"), POLICY)?;
                let events = json!({ "path": "/events", "concurrency": EVENTS_CONCURRENCY });
                json!({ "version": "0.1.0", "media_types": media_types, "policy": "policy.rego", "events": events, "backfill": true })
            }
            Kind::Format => {
                format::write_samples(directory)?;
                json!({ "version": "0.1.0", "format": format::description() })
            }
            Kind::Subscriber => {
                fs::write(directory.join("policy.rego"), SUBSCRIBER_POLICY)?;
                let subscribe = json!({ "repositories": ["**"], "derived": false });
                let events = json!({ "path": "/events", "concurrency": EVENTS_CONCURRENCY, "from": "now" });
                json!({ "version": "0.1.0", "subscribe": subscribe, "policy": "policy.rego", "events": events })
            }
        };
        fs::write(
            directory.join(MANIFEST),
            format!("{:#}\n", json!({ "name": name, "command": command, "mesh": mesh })),
        )?;
        if self.interpreter.is_none() {
            let go = if self.kind == Kind::Format { "1.23" } else { "1.22" };
            fs::write(directory.join("go.mod"), format!("module local/plugin\n\ngo {go}\n"))?;
            fs::write(directory.join(".gitignore"), "/plugin\n")?;
        }
        fs::write(directory.join(self.file), self.source)
    }
}

/// The name if the system has such a program, otherwise its path on this user's `PATH`.
fn located(name: &str) -> String {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let own = std::env::split_paths(&path).map(|directory| directory.join(name)).find(|file| file.is_file());
    let is_of_system = SYSTEM.iter().any(|directory| Path::new(directory).join(name).is_file());
    own.filter(|_| !is_of_system).map_or_else(|| name.to_owned(), |file| file.display().to_string())
}
