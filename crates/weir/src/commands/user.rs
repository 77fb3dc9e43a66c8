//! `weir user`: users in plain words, translated into rules of Redis's ACL.

use std::time::Duration;

use port_common::access::UserRequest;
use serde_json::{Value, json};
use weir_client::User;

use super::listing::{self, Row};
use super::{cluster, user_by_file};
use crate::cli::user::{Add, Command, Remove};
use crate::command_error::CommandError;
use crate::runtime::block_on;
use crate::{login, out};

/// What a consumer needs beside reading. ACL counts these commands as writes to the stream.
const CONSUMING: &str = "+xack +xnack +xclaim +xautoclaim +xgroup|create +xgroup|createconsumer \
    +xgroup|delconsumer";

/// The commands that change nothing.
const LOOKING: &str = "+@read -@dangerous";

pub(super) fn run(command: &Command) -> Result<(), CommandError> {
    match command {
        Command::Add(args) => block_on(add(args)),
        Command::Rm(args) => block_on(remove(args)),
        Command::Ls(args) => cluster::with_client(&args.cluster, async |client| {
            listing::print_rows(&client.users().await?, args.json);
            Ok(())
        }),
    }
}

async fn add(args: &Add) -> Result<(), CommandError> {
    let password = match &args.new_password_file {
        Some(path) => login::password(path)?,
        None => login::new_password(),
    };
    if password.is_empty() {
        return Err(CommandError::request("--new-password-file: the file is empty"));
    }
    let Some(dir) = &args.data_dir else { return add_with_login(args, &password).await };
    let request = UserRequest::new(&args.name, &rules(args, &password), args.replace)
        .map_err(|error| CommandError::request(error.to_string()))?;
    let timeout = Duration::from_secs(args.cluster.timeout);
    print_password(args, &password)?;
    user_by_file::add(dir, &request, timeout).await?;
    note_added(args);
    Ok(())
}

/// Prints a generated password before it takes effect. A password that nobody has seen could lock everybody out.
fn print_password(args: &Add, password: &str) -> Result<(), CommandError> {
    if args.new_password_file.is_some() {
        return Ok(());
    }
    out::try_print(password).map_err(|error| {
        CommandError::machine(format!("cannot write the password: {error}; nothing was changed"))
    })
}

fn note_added(args: &Add) {
    let name = &args.name;
    match args.new_password_file {
        Some(_) => out::note(format!("added the user {name}")),
        None => out::note(format!("added the user {name}; its password is not shown again")),
    }
}

async fn add_with_login(args: &Add, password: &str) -> Result<(), CommandError> {
    let name = &args.name;
    let failed = |error| cluster::failed(&args.cluster, &error);
    let client = cluster::connect(&args.cluster).await?;
    let users = client.users().await.map_err(failed)?;
    if !args.replace && users.iter().any(|user| user.name == *name) {
        return Err(CommandError::request(format!(
            "the user {name} exists; --replace replaces its rights and its password"
        )));
    }
    print_password(args, password)?;
    client.set_user(name, rules(args, password)).await.map_err(failed)?;
    note_added(args);
    let is_open =
        |user: &User| user.name == "default" && user.rules.iter().take(2).eq(["on", "nopass"]);
    if name != "default" && users.iter().any(is_open) {
        out::note(
            "clients without a password still act as `default`: give it one with `weir user add \
             default --admin --replace`",
        );
    } else if users.len() == 1 {
        out::note("/metrics needs a user, too: `weir user add NAME --monitoring` adds one");
    }
    Ok(())
}

fn rules(args: &Add, password: &str) -> Vec<String> {
    let commands = match args {
        Add { admin: true, .. } => "~* &* +@all",
        Add { monitoring: true, .. } => "+@connection -@dangerous +info",
        // Clients send INFO when they connect. A claim counts as a write, but returns entries, and
        // XNACK can copy them to a dead-letter stream.
        _ => "+@all -@dangerous +info -xclaim -xautoclaim -xnack",
    };
    let mut rules = vec!["reset".to_owned(), "on".to_owned(), format!(">{password}")];
    rules.extend(commands.split(' ').map(str::to_owned));
    rules.extend(args.read.iter().map(|pattern| format!("%R~{pattern}")));
    rules.extend(args.write.iter().map(|pattern| format!("%W~{pattern}")));
    if args.channel.iter().any(|pattern| pattern == "*") {
        rules.push("&*".to_owned())
    } else {
        rules.extend(args.channel.iter().map(|pattern| format!("&{pattern}")))
    }
    rules.extend(selector(&args.view, "%R", LOOKING));
    rules.extend(selector(&args.read, "%RW", CONSUMING));
    rules
}

/// The ACL selector that allows `commands` on the keys that match `patterns`; `None` without a pattern.
fn selector(patterns: &[String], permission: &str, commands: &str) -> Option<String> {
    let keys: String = patterns.iter().map(|pattern| format!("{permission}~{pattern} ")).collect();
    (!keys.is_empty()).then(|| format!("({keys}{commands})"))
}

async fn remove(args: &Remove) -> Result<(), CommandError> {
    let name = &args.name;
    let client = cluster::connect(&args.cluster).await?;
    if !client.delete_user(name).await.map_err(|error| cluster::failed(&args.cluster, &error))? {
        return Err(CommandError::request(format!(
            "there is no user {name}; `weir user ls` lists them"
        )));
    }
    out::print(format!("removed the user {name}"));
    Ok(())
}

impl Row for User {
    const HEAD: &[&str] = &["user", "login", "reads", "writes", "channels", "commands"];
    const EMPTY: &str = "no users";

    fn cells(&self) -> Vec<String> {
        let joined =
            |words: Vec<String>| listing::or_dash((!words.is_empty()).then(|| words.join(" ")));
        let after = |prefixes: &[&str]| {
            joined(
                self.rules
                    .iter()
                    .filter_map(|rule| prefixes.iter().find_map(|it| rule.strip_prefix(it)))
                    .map(|it| out::word(it.as_bytes()))
                    .collect(),
            )
        };
        let login =
            ["off", "nopass"].into_iter().find(|flag| self.rules.iter().any(|rule| rule == flag));
        let commands = self.rules.iter().filter(|rule| rule.starts_with(['+', '-', '(']));
        let commands = commands.map(|rule| {
            rule.replace(&format!("resetchannels -@all {CONSUMING}"), "as a consumer")
                .replace(&format!("resetchannels -@all {LOOKING}"), "only to look")
                .escape_debug()
                .to_string()
        });
        vec![
            out::word(self.name.as_bytes()),
            login.unwrap_or("password").to_owned(),
            after(&["~", "%R~", "%RW~"]),
            after(&["~", "%W~", "%RW~"]),
            after(&["&"]),
            joined(commands.collect()),
        ]
    }

    fn json(&self) -> Value {
        json!({"name": self.name, "rules": self.rules})
    }
}
