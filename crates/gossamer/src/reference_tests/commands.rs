//! Generates `commands.md` from the tree of clap. Only the text before the first section is written by hand.

use clap::{Arg, ArgAction, CommandFactory as _};

use super::page::{assert_current, code_list, table};
use crate::cli::Cli;

/// A command as the page shows it.
pub(super) struct Command {
    /// With its parents, as in `gossamer agent status`.
    pub(super) name: String,
    /// Without those that it inherits, and without `--help` and `--version`.
    pub(super) arguments: Vec<Arg>,
    about: String,
    usage: String,
}

#[test]
fn the_page_of_commands_is_current() {
    let commands = commands();
    let top_level = commands.iter().filter(|command| command.depth() == 1);
    let overview: Vec<_> = top_level.map(Command::overview_row).collect();
    let overview = table(&["command", "what it does"], &overview);
    let sections: Vec<_> = commands.iter().map(Command::section).collect();
    assert_current("commands.md", |page| {
        let (introduction, _) = page.split_once("\n## ").unwrap();
        format!("{introduction}\n## Overview\n\n{overview}\n\n{}\n", sections.join("\n\n"))
    });
}

/// All commands that `--help` shows, each before its subcommands.
pub(super) fn commands() -> Vec<Command> {
    let mut root = Cli::command();
    root.build();
    with_subcommands(&root, "gossamer".to_owned(), &[])
}

fn with_subcommands(command: &clap::Command, name: String, of_parent: &[&Arg]) -> Vec<Command> {
    let all_arguments: Vec<_> = command.get_arguments().collect();
    let mut arguments = Vec::new();
    for argument in &all_arguments {
        let is_inherited =
            argument.is_global_set() && of_parent.iter().any(|other| other.get_id() == argument.get_id());
        let is_built_in = matches!(argument.get_action(), ArgAction::Help | ArgAction::Version);
        if !is_inherited && !is_built_in && !argument.is_hide_set() {
            arguments.push(Arg::clone(argument));
        }
    }
    let about = sentence(command.get_long_about().or(command.get_about()), &name);
    let usage = command.clone().render_usage().to_string();

    let mut commands = vec![Command { name: name.clone(), arguments, about, usage }];
    for subcommand in command.get_subcommands() {
        if !subcommand.is_hide_set() && subcommand.get_name() != "help" {
            let name = format!("{name} {}", subcommand.get_name());
            commands.extend(with_subcommands(subcommand, name, &all_arguments));
        }
    }
    commands
}

impl Command {
    fn depth(&self) -> usize {
        self.name.matches(' ').count()
    }

    fn overview_row(&self) -> Vec<String> {
        let anchor = self.name.replace(' ', "-");
        let word = self.name.trim_start_matches("gossamer ");
        vec![format!("[`{word}`](#{anchor})"), self.about.clone()]
    }

    fn section(&self) -> String {
        let level = if self.depth() <= 1 { "##" } else { "###" };
        let usage = code_list(self.usage.trim_start_matches("Usage:").lines().map(str::trim));
        let mut text = format!("{level} {}\n\n{}\n\nUsage: {usage}", self.name, self.about);
        let rows: Vec<_> = self.arguments.iter().map(|argument| self.argument_row(argument)).collect();
        if !rows.is_empty() {
            text += &format!("\n\n{}", table(&["argument", "meaning"], &rows));
        }
        text
    }

    fn argument_row(&self, argument: &Arg) -> Vec<String> {
        let short = argument.get_short().map(|letter| format!("-{letter}"));
        let spellings = short.into_iter().chain([argument.to_string()]);

        let help = argument.get_long_help().or(argument.get_help());
        let mut meaning = sentence(help, &format!("{argument} of {}", self.name));
        if argument.get_action().takes_values() {
            let values = argument.get_possible_values();
            if !values.is_empty() {
                meaning += &format!(" Values: {}.", code_list(values.iter().map(|value| value.get_name())));
            }
            let defaults = argument.get_default_values();
            if !defaults.is_empty() {
                meaning += &format!(" Default: {}.", code_list(defaults.iter().map(|value| value.display())));
            }
        }
        if let Some(variable) = argument.get_env() {
            meaning += &format!(" Variable: `{}`.", variable.display());
        }
        vec![code_list(spellings), meaning]
    }
}

/// The help on one line, with the full stop that clap takes from a doc comment.
fn sentence(help: Option<&clap::builder::StyledStr>, of_what: &str) -> String {
    let text = help.unwrap_or_else(|| panic!("{of_what} needs a doc comment")).to_string();
    let words: Vec<_> = text.split_whitespace().collect();
    format!("{}.", words.join(" ").trim_end_matches('.'))
}
