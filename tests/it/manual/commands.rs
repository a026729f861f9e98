//! Each `gossamer` command that the manual prints, checked against the program's help.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use gossamer_tests::tool;

use super::DOCS;
use crate::PROGRAMS;

/// What `-h` lists for one command. It leaves out earlier spellings, which the manual should not teach.
struct Help {
    commands: Vec<String>,
    /// With whether each takes a value.
    options: BTreeMap<String, bool>,
}

impl Help {
    fn of(command: &[String]) -> Self {
        let text = tool::run(Command::new(PROGRAMS.gossamer).args(command).arg("-h"));
        let mut help = Self { commands: Vec::new(), options: BTreeMap::new() };
        // An entry is indented less than the further lines of its description.
        for line in text.lines().filter(|line| line.starts_with("  ") && !line.starts_with("       ")) {
            let entry = line.trim().split("  ").next().unwrap();
            if entry.starts_with('-') {
                let names = entry.split([' ', ',', '[', '=', '.']).filter(|word| word.starts_with('-'));
                help.options.extend(names.map(|name| (name.to_owned(), entry.contains(" <"))));
            } else if entry.starts_with(char::is_lowercase) && !entry.contains(' ') {
                help.commands.push(entry.to_owned());
            }
        }
        help
    }
}

/// The help of the commands that were looked up so far.
#[derive(Default)]
struct Program(BTreeMap<Vec<String>, Help>);

impl Program {
    /// The first of the words after `gossamer` that the program does not know.
    fn unknown<'a>(&mut self, words: &'a [String]) -> Option<&'a str> {
        let mut command = Vec::new();
        let mut words = words.iter().take_while(|word| !["--", "help"].contains(&word.as_str()));
        while let Some(word) = words.next() {
            let help = self.0.entry(command.clone()).or_insert_with(|| Help::of(&command));
            if word.starts_with('-') && word != "-" {
                let Some(&takes_value) = help.options.get(word.split('=').next().unwrap()) else {
                    return Some(word);
                };
                if takes_value && !word.contains('=') {
                    words.next();
                }
            } else if help.commands.contains(word) {
                command.push(word.clone());
            } else if !help.commands.is_empty() {
                // A word without small letters is a placeholder.
                return word.contains(char::is_lowercase).then_some(word);
            }
        }
        None
    }
}

/// The lines of a page's blocks for a shell, and its inline code.
fn code(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (number, part) in page.split("```").enumerate() {
        if number % 2 == 0 {
            found.extend(part.split('`').skip(1).step_by(2).map(|span| span.replace('\n', " ")));
        } else if part.starts_with("sh") {
            found.extend(part.replace("\\\n", " ").lines().map(str::to_owned));
        }
    }
    found
}

/// The words up to the end of a shell's command. Quoted text stays in its word.
fn words(text: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let (mut quote, mut depth) = (None, 0);
    for letter in text.chars() {
        match letter {
            _ if quote == Some(letter) => quote = None,
            _ if quote.is_some() => {}
            '\'' | '"' => quote = Some(letter),
            '(' => depth += 1,
            ')' if depth > 0 => depth -= 1,
            _ if depth > 0 => {}
            '|' | ';' | '&' | '#' | '<' | '>' | ')' => break,
            ' ' => {
                words.push(String::new());
                continue;
            }
            _ => {}
        }
        words.last_mut().unwrap().push(letter);
    }
    words.retain(|word| !word.is_empty());
    words
}

/// The arguments of each `gossamer` on a page.
fn commands(page: &str) -> Vec<Vec<String>> {
    let mut found = Vec::new();
    for line in code(page) {
        for (at, name) in line.match_indices("gossamer ") {
            let before = &line[..at];
            let begins_word = at == 0 || before.ends_with([' ', '(', '\'', '"']);
            // keytool has an alias of this name.
            if begins_word && !before.ends_with("-alias ") {
                found.push(words(&line[at + name.len()..]));
            }
        }
    }
    found
}

#[test]
fn every_command_and_option_in_the_manual_exists() {
    let mut program = Program::default();
    let (mut count, mut mistakes) = (0, Vec::new());
    for folder in ["guides", "formats", "operating", "jobs"] {
        for entry in fs::read_dir(Path::new(DOCS).join(folder)).unwrap() {
            let path = entry.unwrap().path();
            for command in commands(&fs::read_to_string(&path).unwrap()) {
                count += 1;
                if let Some(word) = program.unknown(&command) {
                    mistakes.push(format!("{}: {word} in `gossamer {}`", path.display(), command.join(" ")));
                }
            }
        }
    }
    assert!(mistakes.is_empty(), "{mistakes:#?}");
    assert!(count > 400, "only {count} commands were found");
}

#[test]
fn a_wrong_command_or_option_is_found_in_blocks_and_in_prose() {
    let page = "Run `gossamer repo\nkep a` or `gossamer gc --dry-run | grep --color a`.
```sh
gossamer agent --config agent.toml statsu
a=$(gossamer repo set 'a --b' --refuse high \\
  --refuze low)
gossamer block add npm 'a@<1' --reason \"$(date --utc)\" --forever
```";
    let (mut program, commands) = (Program::default(), commands(page));
    let found = Vec::from_iter(commands.iter().map(|command| program.unknown(command)));
    assert_eq!(found, [Some("kep"), None, Some("statsu"), Some("--refuze"), Some("--forever")]);
}
