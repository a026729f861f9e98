//! Checks a file of variables, in the syntax of systemd's `EnvironmentFile=`.
//!
//! Plugins read their settings from the environment of their process, so a child with these variables judges the values.

use anyhow::{Context as _, anyhow, bail, ensure};
use serde_json::Value;
use tokio::process::Command;

use super::{Verdict, variables};

pub(super) async fn check(text: &str) -> Verdict {
    let mut warnings = Vec::new();
    let mut child = Command::new(std::env::current_exe()?);
    child.args(["config", "variables"]).env_clear();
    // Others, such as LD_PRELOAD, must not act on a mere check.
    for (name, value) in parse(text)? {
        if variables::is_read(&name) {
            child.env(name, value);
        } else if name.to_ascii_uppercase().starts_with("GOSSAMER_") {
            warnings.push(format!("{name} is no setting of Gossamer; docs/reference/settings.md lists them"));
        }
    }
    let answer = child.output().await.context("cannot start a process with these variables")?;
    let verdict: Result<Vec<String>, String> =
        serde_json::from_slice(&answer.stdout).context("the process with these variables gave no verdict")?;
    warnings.extend(verdict.map_err(|problem| anyhow!(problem))?);
    warnings.extend(String::from_utf8_lossy(&answer.stderr).lines().filter_map(logged_warning));
    Ok(warnings)
}

/// Refuses the encodings that Gossamer reads in its own files, but systemd does not.
pub(super) fn check_encoding(bytes: &[u8]) -> anyhow::Result<()> {
    let is_plain = str::from_utf8(bytes).is_ok_and(|text| !text.contains(['\0', '\u{feff}']));
    ensure!(is_plain, "systemd cannot read all of it; save it as UTF-8 without a byte order mark");
    Ok(())
}

fn logged_warning(line: &str) -> Option<String> {
    let line: Value = serde_json::from_str(line).ok()?;
    (line.get("level")? == "WARN").then_some(line.get("message")?.as_str()?.to_owned())
}

/// Errors quote nothing, because any line may hold a secret.
pub(in crate::command) fn parse(text: &str) -> anyhow::Result<Vec<(String, String)>> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut variables = Vec::new();
    let mut lines = (1_usize..).zip(text.lines());
    while let Some((number, line)) = lines.next() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        let Some((name, rest)) = line.split_once('=').filter(|(name, _)| is_name(name.trim_end())) else {
            bail!("line {number}: systemd ignores it; write NAME=VALUE, without `export`");
        };
        let mut written = rest.to_owned();
        let value = loop {
            if let Some(value) = unquote(written.trim()) {
                break value;
            }
            let (_, next) = lines.next().with_context(|| format!("line {number}: the value has no end"))?;
            written = format!("{written}\n{next}");
        };
        variables.push((name.trim_end().to_owned(), value));
    }
    Ok(variables)
}

fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| !first.is_ascii_digit())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// `None` if the value goes on in the next line. Quotes count only at its beginning, and `#` begins no comment.
fn unquote(written: &str) -> Option<String> {
    let mut characters = written.chars().peekable();
    let mut quote = characters.next_if(|first| ['"', '\''].contains(first));
    let mut value = String::new();
    while let Some(character) = characters.next() {
        if Some(character) == quote {
            quote = None;
        } else if character == '\\' && quote != Some('\'') {
            match characters.next()? {
                '\n' => {}
                next if quote.is_some() && !"\"\\`$".contains(next) => value.extend(['\\', next]),
                next => value.push(next),
            }
        } else {
            value.push(character);
        }
    }
    quote.is_none().then_some(value)
}

#[cfg(test)]
mod tests {
    #[test]
    fn values_are_read_as_systemd_reads_them() {
        let text = "# a\r\n; b\n A = one two \nB='x\\y\nz'\nC=\"a\\\"\\n\"\nD=a\\\nb # c\nE=\n";
        let values: Vec<_> = super::parse(text).unwrap().into_iter().map(|(_, value)| value).collect();
        assert_eq!(values, ["one two", "x\\y\nz", "a\"\\n", "ab # c", ""]);
        assert_eq!(super::parse("\nA='b").unwrap_err().to_string(), "line 2: the value has no end");
    }
}
