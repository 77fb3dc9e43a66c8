//! `weir config grow`: the files for a single node with its data, and for the machines that join it.
//! It changes none of the files that the node uses.

use std::path::Path;

use node_config::Config;

use super::edit::Edited;
use super::nodes::{self, NewNode, WITHOUT_TLS, shell_word};
use super::zones;
use crate::cli::setup::{CERTIFICATE_DAYS, Grow};
use crate::command_error::CommandError;
use crate::commands::certs::Issuer;
use crate::files::{self, Readers};
use crate::local::files::member_text;
use crate::{login, out};

pub(super) fn run(args: &Grow) -> Result<(), CommandError> {
    let dir = &args.machines.dir;
    nodes::check_unused(dir)?;
    let config = crate::commands::server::load(&args.config)?;
    let mut machines = args.machines.clone();
    // Its clients keep their port.
    machines.hosts[0].port.get_or_insert(config.node.listen.resp.port());
    let mut nodes = nodes::place(&machines, Vec::new(), config.node.id.0)?;
    for node in &mut nodes {
        node.has_web = config.node.web.is_enabled;
    }
    let (own, new) = nodes.split_first().expect("--hosts is required");
    let tls = nodes::use_tls(&args.encryption, &nodes);
    check(args, &config, tls)?;

    let mut cluster = Edited::read(&config.cluster.file)?;
    if !cluster.set_member(own) {
        return Err(nodes::not_listed(&config.cluster, own.id));
    }
    let mut cluster = cluster.text();
    cluster.extend(new.iter().map(|node| member_text(node.id, &node.host, node.port)));
    let own_text = own_text(args, &config, own, tls)?;

    write_password(dir, &config)?;
    let issuer = tls.then(|| Issuer::open(dir, CERTIFICATE_DAYS, &args.encryption.shared_name));
    nodes::sign(&nodes, issuer.transpose()?)?;
    own.write(dir, &cluster, &own_text)?;
    out::print(format!("{}: {}", own.title(), own_step(&args.config, &own.dir(dir))));
    nodes::write_new(dir, &cluster, new, tls)?;
    files::write(&dir.join("cluster.toml"), cluster, Readers::All)?;

    out::print(
        "\nOn each machine:\n  chown -R weir /etc/weir && systemctl enable weir && systemctl restart weir",
    );
    out::print("\nThen:");
    nodes::print_variables(dir, &nodes, tls);
    out::print(format!("  weir node add{}", nodes::config_options(dir, new)));
    note_for_clients(own, config.node.security.password_file.is_some(), tls);
    zones::warn(dir);
    Ok(())
}

fn check(args: &Grow, config: &Config, tls: bool) -> Result<(), CommandError> {
    let listed = config.cluster.members.len();
    let security = &config.node.security;
    let has_certificates = security.clients.files.is_some() || security.peers.files.is_some();
    let why = if listed > 1 {
        format!(
            "{} lists {listed} nodes, and only a single node grows this way: use `weir config add`",
            config.cluster.file.display()
        )
    } else if args.machines.hosts.len() < 2 {
        "--hosts: name this machine first, and then the new ones".to_owned()
    } else if has_certificates && !tls {
        "the node uses TLS, so the new ones need certificates, too: use --tls. To keep your \
         authority, first put its ca.pem and ca.key into --dir"
            .to_owned()
    } else {
        return Ok(());
    };
    Err(CommandError::request(why))
}

/// The node's own `node.toml`, for its new host.
fn own_text(
    args: &Grow,
    config: &Config,
    own: &NewNode,
    tls: bool,
) -> Result<String, CommandError> {
    let mut file = Edited::read(&args.config)?;
    file.set_place(own, tls)?;
    // Started from any directory, the file must lead to the data, and never to an empty directory.
    let data_dir = std::path::absolute(&config.node.data_dir)
        .map_err(|error| CommandError::request(format!("node.data_dir: {error}")))?;
    file.set("node", "data_dir", &*data_dir.to_string_lossy())?;
    file.set("node", "cluster", "cluster.toml")?;
    file.set("security", "password_file", "password")?;
    if tls {
        file.require_tls()?;
    }
    Ok(file.text())
}

/// Copies the node's password file, or else makes one.
fn write_password(dir: &Path, config: &Config) -> Result<(), CommandError> {
    let path = dir.join("password");
    match &config.node.security.password_file {
        Some(own) => files::write(&path, files::read(own.path())?, Readers::Owner)?,
        None if path.exists() => {}
        None => files::write(&path, login::new_password() + "\n", Readers::Owner)?,
    }
    Ok(())
}

/// The instruction that tells the user how to make the existing node use its new files in `new_dir`.
fn own_step(config: &Path, new_dir: &Path) -> String {
    match config.parent() {
        Some(old_dir) if config.ends_with("node.toml") && !old_dir.as_os_str().is_empty() => {
            format!("copy the files in {} to {}", new_dir.display(), old_dir.display())
        }
        Some(_) | None => {
            let file = shell_word(&new_dir.join("node.toml"));
            format!("stop it, and start it with: weir server --config {file}")
        }
    }
}

fn note_for_clients(own: &NewNode, has_password: bool, tls: bool) {
    let needs = match (has_password, tls) {
        (true, false) => None,
        (true, true) => Some("TLS"),
        (false, false) => Some("the password"),
        (false, true) => Some("the password and TLS"),
    };
    if let Some(needs) = needs {
        out::note(format!("From the restart of node {} on, its clients need {needs}.", own.id));
    }
    if !tls {
        out::note(WITHOUT_TLS);
    }
}
