//! Sorts the commands of `gossamer --help` under headings, which clap has only for options.

use clap::Command;

const HEADINGS: [(&str, &[(&str, &str)]); 8] = [
    (
        "Everyday work",
        &[
            ("login", "Log in to a registry"),
            ("setup", "Set up npm, pip, Maven or another client for a repository"),
            ("ls", "List repositories, or their tags, packages and files"),
            ("get", "Download a stored file"),
            ("search", "Find repositories, packages, files, tags and digests"),
            ("repo", "Create, configure, promote, clean up and delete repositories"),
            ("package", "Delete packages, and what a cache has fetched"),
            ("push", "Upload files, RPMs, Debian packages, Go modules and OSTree commits"),
            ("access-token", "Manage the tokens of people and robots"),
            ("team", "Manage teams, their members and robots"),
            ("webhook", "Tell other systems of pushes and deletions"),
            ("usage", "Show what is stored and downloaded"),
            ("activity", "Show who did what"),
            ("whoami", "Show as whom you are logged in"),
            ("logout", "Forget your login"),
        ],
    ),
    (
        "Refusing what is unsafe",
        &[
            ("guards", "List what repositories, teams and the registry refuse"),
            ("advisories", "Sync advisories, and find what they affect"),
            ("block", "Refuse versions of a package by hand"),
            ("waiver", "Let a package pass in spite of an advisory"),
        ],
    ),
    (
        "Single formats",
        &[
            ("pypi", "Yank versions of Python packages"),
            ("yum", "Mirror and configure RPM repositories"),
            ("mirror", "Mirror trees of files"),
            ("ostree", "Mirror OSTree repositories"),
        ],
    ),
    (
        "Running a registry",
        &[
            ("dev", "Try one on this machine, without a login"),
            ("init", "Write the configuration of a private one"),
            ("serve", "Run one; with --init, set it up first"),
            ("format", "Add or remove a bundled format"),
            ("user", "Manage users and passwords"),
            ("rule", "Manage access rules"),
            ("export", "Print users, teams and settings as a file"),
            ("apply", "Make them match such a file"),
            ("import", "Copy the content of Nexus, Artifactory or another registry"),
            ("config", "Check configuration files"),
            ("doctor", "Find faults"),
        ],
    ),
    (
        "Storage",
        &[
            ("backup", "Back up a running registry"),
            ("restore", "Restore a backup, or one repository of it"),
            ("verify", "Check every digest in a backup or a registry"),
            ("repair", "Bring back lost content"),
            ("gc", "Delete what nothing keeps"),
            ("migrate", "Move to other storage"),
            ("upgrade", "Carry the settings of 0.4.0 into the catalog"),
            ("adopt", "Accept another core's store or catalog"),
        ],
    ),
    (
        "The mesh",
        &[
            ("mesh", "Show members, plugins, routes and processes"),
            ("explain", "Tell why a request is answered as it is"),
            ("events", "List, follow and replay events"),
            ("policy", "Test and roll out routing policies"),
            ("core", "Run a core"),
            ("agent", "Run or control the supervisor of plugins"),
            ("token", "Manage the tokens with which nodes join"),
            ("ca", "Show or rotate the certificate authority"),
        ],
    ),
    (
        "Plugins and jobs",
        &[
            ("plugin", "Add, write, test and run plugins"),
            ("sidecar", "Run a program in any language as a plugin"),
            ("job", "Write, run and deploy jobs"),
            ("manifest", "Check or run a single program"),
            ("driver", "List and write the ways to run programs"),
        ],
    ),
    (
        "This program",
        &[
            ("completions", "Print a completion script for your shell"),
            ("man", "Write manual pages"),
            ("version", "Print the version"),
            ("help", "Explain a command"),
        ],
    ),
];

pub(super) fn apply(command: Command) -> Command {
    let header = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, commands) in HEADINGS {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for (name, summary) in commands {
            template += &format!("  {literal}{name:14}{literal:#}{summary}\n");
        }
    }
    if command.find_subcommand("admin").is_some() {
        template += &format!("  {literal}{:14}{literal:#}Commands for the images of tasks\n", "admin");
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}");
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn every_command_stands_under_one_heading() {
        let mut command = Cli::command();
        command.build();
        let mut known: Vec<_> =
            command.get_subcommands().filter(|it| !it.is_hide_set()).map(Command::get_name).collect();
        let mut listed: Vec<_> =
            HEADINGS.iter().flat_map(|(_, commands)| *commands).map(|(name, _)| *name).collect();
        known.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, known);
    }
}
