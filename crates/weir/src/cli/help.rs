//! `weir --help`, with the commands grouped by task. clap lists them under one heading only.

use clap::{Command, CommandFactory};

use super::Cli;

const TASKS: [(&str, &[&str]); 7] = [
    ("Try Weir", &["demo", "dev", "bench"]),
    ("Work with streams", &["append", "read", "stream", "group", "import"]),
    ("Set up a cluster", &["config", "certs", "server", "user", "token"]),
    ("Watch and change a cluster", &["status", "health", "node", "shards", "upgrade", "vacuum"]),
    ("Back up", &["backup", "backups", "restore"]),
    ("Recover", &["verify", "archive", "repair", "promote", "unfence"]),
    ("About this program", &["completions", "version", "help"]),
];

/// The definition of the command line, with the grouped help.
pub(crate) fn grouped() -> Command {
    let cli = Cli::command();
    let heading = cli.get_styles().get_header();
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (task, names) in TASKS {
        template += &format!("\n{heading}{task}:{heading:#}\n{}", list(&cli, names));
    }
    template += &format!("\n{heading}Options:{heading:#}\n{{options}}");
    cli.help_template(template)
}

/// A line for each of these commands, which clap wraps to the terminal's width.
fn list(cli: &Command, names: &[&'static str]) -> String {
    let line = |name: &&'static str| match cli.find_subcommand(name) {
        Some(command) => Command::new(name).about(command.get_about().cloned().unwrap_or_default()),
        // clap adds `help` only when it parses.
        None => Command::new(name).about("Print this message, or the help of a command"),
    };
    let mut list = Command::new("list")
        .subcommands(names.iter().map(line))
        .disable_help_subcommand(true)
        .max_term_width(100)
        .help_template("{subcommands}");
    list.render_help().ansi().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_belongs_to_exactly_one_task() {
        let mut cli = Cli::command();
        cli.build();
        let mut commands = Vec::from_iter(cli.get_subcommands().map(Command::get_name));
        let mut listed = Vec::from_iter(TASKS.iter().flat_map(|(_, names)| *names).copied());
        commands.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, commands);
    }

    #[test]
    fn the_help_has_each_command_under_its_task() {
        let help = grouped().render_help().to_string();
        assert!(help.contains("\nBack up:\n  backup   Back up a cluster"), "{help}");
    }
}
