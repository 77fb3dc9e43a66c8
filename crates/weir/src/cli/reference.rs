//! Checks that docs/reference/command-line.md ends in what the help of each command says. `scripts/fix` has the
//! test write that part. It is built from the definitions, because rendered help depends on the terminal
//! and shows the values of environment variables.

use clap::{Arg, Args, Command, CommandFactory};

use super::{Cli, Cluster};

fn reference() -> String {
    let mut connection = Cluster::augment_args(Command::new("connection"));
    connection.build();
    let connection = arguments_of(&connection);
    let mut page = format!("\n## Connection options\n\n{}", table(&connection));
    let mut cli = Cli::command();
    cli.build();
    page.extend(subcommands_of(&cli).map(|command| section(command, "weir", &connection)));
    page
}

/// The section of a command, followed by those of its subcommands.
fn section(command: &Command, parent: &str, connection: &[&Arg]) -> String {
    let name = format!("{parent} {}", command.get_name());
    let level = "#".repeat(name.split(' ').count());
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string);
    let mut text = format!("\n{level} {name}\n\n{}\n", about.unwrap_or_default());
    let mut arguments = arguments_of(command);
    if connection.iter().all(|shared| arguments.iter().any(|it| it.get_id() == shared.get_id())) {
        arguments.retain(|it| connection.iter().all(|shared| it.get_id() != shared.get_id()));
        text += "\nThis command takes the [connection options](#connection-options).\n";
    }
    if !arguments.is_empty() {
        text += &format!("\n{}", table(&arguments));
    }
    text.extend(subcommands_of(command).map(|inner| section(inner, &name, connection)));
    text
}

fn subcommands_of(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|it| !it.is_hide_set() && it.get_name() != "help")
}

fn arguments_of(command: &Command) -> Vec<&Arg> {
    command.get_arguments().filter(|it| !it.is_hide_set() && it.get_id() != "help").collect()
}

fn table(arguments: &[&Arg]) -> String {
    let rows = arguments.iter().map(|it| format!("| `{it}` | {} |\n", meaning(it)));
    format!("| argument | meaning |\n|---|---|\n{}", rows.collect::<String>())
}

fn meaning(argument: &Arg) -> String {
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string);
    let mut sentences = vec![help.unwrap_or_default().trim_end_matches('.').to_owned()];
    if argument.is_required_set() {
        sentences.push("Required".to_owned());
    }
    if argument.get_action().takes_values() {
        let choices = argument.get_possible_values();
        let choices = Vec::from_iter(choices.iter().map(|it| format!("`{}`", it.get_name())));
        sentences.extend((!choices.is_empty()).then(|| format!("One of {}", choices.join(", "))));
        let defaults = argument.get_default_values().iter();
        sentences.extend(defaults.map(|it| format!("Default: `{}`", it.display())));
    }
    sentences.extend(argument.get_env().map(|name| format!("Variable: `{}`", name.display())));
    sentences.retain(|sentence| !sentence.is_empty());
    sentences.join(". ").replace('|', "\\|").replace("\n\n", " ").replace('\n', " ")
}

#[test]
fn the_reference_is_what_the_help_says() {
    test_size::check_reference("command-line.md", &reference());
}
