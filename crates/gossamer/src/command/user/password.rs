//! Reads a password from a file, from standard input, or from a terminal without echo. Never from the command line.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Read, Write as _};
use std::path::Path;

use anyhow::Context as _;
use gossamer_access::password::PASSWORD_BYTES_MAX;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use crate::exit::{Class, Failure};

/// The password from the first line of `file` or of standard input. On a terminal, the user has to type it twice.
pub(in crate::command) fn read(file: Option<&Path>) -> anyhow::Result<String> {
    match file {
        Some(path) if path != Path::new("-") => {
            let text = gossamer_disk::text::read(path);
            text.and_then(|text| first_line(text.as_bytes()))
                .with_context(|| format!("cannot read {}", path.display()))
        }
        Some(_) => first_line(io::stdin().lock()).context("cannot read standard input"),
        None if io::stdin().is_terminal() => ask_twice(),
        None => first_line(io::stdin().lock()).context("cannot read standard input"),
    }
}

/// Like [`read`], for a password that exists: it is typed once.
pub(in crate::command) fn read_known(file: Option<&Path>) -> anyhow::Result<String> {
    if file.is_none() && io::stdin().is_terminal() { ask("Password: ") } else { read(file) }
}

/// The password that is about to be changed. The new one is in `new_file`, or comes from standard input.
pub(super) fn read_old(file: Option<&Path>, new_file: Option<&Path>) -> anyhow::Result<String> {
    if file.is_none() && io::stdin().is_terminal() {
        return ask("Present password: ");
    }
    let is_input = |file: Option<&Path>| file.is_none_or(|path| path == Path::new("-"));
    let is_missing = file.is_none() || (is_input(file) && is_input(new_file));
    anyhow::ensure!(!is_missing, "name a file with your present password in --old-password-file");
    read(file)
}

fn first_line(from: impl Read) -> io::Result<String> {
    let mut line = String::new();
    // One byte more than a password may have, a byte order mark and an end of line: longer passwords are rejected later.
    BufReader::new(from.take(PASSWORD_BYTES_MAX as u64 + 6)).read_line(&mut line)?;
    let end = line.trim_end_matches(['\n', '\r']).len();
    line.truncate(end);
    Ok(line.trim_start_matches('\u{feff}').to_owned())
}

fn ask_twice() -> anyhow::Result<String> {
    let password = ask("Password: ")?;
    if ask("Repeat the password: ")? == password {
        Ok(password)
    } else {
        Err(Failure::new(Class::Failed, "the two passwords differ").advise("Nothing was changed.").into())
    }
}

fn ask(prompt: &str) -> anyhow::Result<String> {
    let mut terminal =
        File::options().read(true).write(true).open("/dev/tty").context("cannot open the terminal")?;
    write!(terminal, "{prompt}")?;
    let echo_off = EchoOff::begin(&terminal)?;
    let line = first_line(&terminal).context("cannot read the terminal")?;
    drop(echo_off);
    writeln!(terminal)?;
    Ok(line)
}

/// A terminal with echo turned off. Dropping this restores it.
struct EchoOff<'a> {
    terminal: &'a File,
    before: Termios,
}

impl<'a> EchoOff<'a> {
    fn begin(terminal: &'a File) -> io::Result<Self> {
        let before = tcgetattr(terminal)?;
        let mut silent = before.clone();
        silent.local_modes.remove(LocalModes::ECHO);
        tcsetattr(terminal, OptionalActions::Flush, &silent)?;
        Ok(Self { terminal, before })
    }
}

impl Drop for EchoOff<'_> {
    fn drop(&mut self) {
        // If the terminal is gone there is nothing left to restore.
        let _ = tcsetattr(self.terminal, OptionalActions::Flush, &self.before);
    }
}

#[cfg(test)]
mod tests {
    use super::first_line;

    #[test]
    fn a_password_is_the_first_line_and_keeps_its_spaces() {
        for (text, password) in [("a b \nrest", "a b "), ("x\r\n", "x"), ("", ""), ("\n", ""), ("ä", "ä")] {
            assert_eq!(first_line(text.as_bytes()).unwrap(), password, "{text:?}");
        }
        assert!(first_line(&[0xff, b'\n'][..]).is_err());
    }
}
