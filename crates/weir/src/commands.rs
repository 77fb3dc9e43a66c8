//! The commands, one file each.

mod append;
mod archive;
mod backup;
mod backup_dir;
mod backup_files;
mod backup_meter;
mod backup_replicas;
mod backup_repository;
mod backup_stopped;
mod backups;
mod bench;
mod certs;
mod cluster;
mod completions;
mod config;
mod confirm;
mod demo;
pub(crate) mod dev;
mod group;
mod health;
mod import;
mod listing;
mod node;
mod progress;
mod promote;
mod read;
mod repair;
mod restore;
mod server;
mod shards;
mod status;
mod stopped;
mod stream;
mod token;
mod unfence;
mod upgrade;
mod user;
mod user_by_file;
mod vacuum;
mod verify;
mod version;

use crate::cli::{Command, UpgradeCommand};
use crate::command_error::CommandError;

/// Runs one command to its end.
pub(crate) fn run(command: Command) -> Result<(), CommandError> {
    match command {
        Command::Demo(args) => demo::run(args),
        Command::Dev(args) => dev::run(&args),
        Command::Server(args) => server::run(&args),
        Command::Config(command) => config::run(&command),
        Command::Certs(command) => certs::run(&command),
        Command::Status(args) => status::run(&args),
        Command::Append(args) => append::run(&args),
        Command::Read(args) => read::run(&args),
        Command::Stream(command) => stream::run(&command),
        Command::Group(command) => group::run(&command),
        Command::User(command) => user::run(&command),
        Command::Token(command) => token::run(&command),
        Command::Node(command) => node::run(&command),
        Command::Shards(command) => shards::run(&command),
        Command::Archive(command) => archive::run(&command),
        Command::Vacuum(args) => crate::runtime::block_on(vacuum::run(&args)),
        Command::Upgrade(args) => match args.command {
            UpgradeCommand::Finish(args) => upgrade::finish(&args),
        },
        Command::Backup(args) => backup::run(&args),
        Command::Backups(command) => backups::run(&command),
        Command::Restore(args) => restore::run(&args),
        Command::Import(args) => import::run(&args),
        Command::Bench(args) => bench::run(&args),
        Command::Verify(args) => verify::run(&args),
        Command::Repair(args) => repair::run(&args),
        Command::Promote(args) => promote::run(&args),
        Command::Unfence(args) => unfence::run(&args),
        Command::Health(args) => health::run(&args),
        Command::Completions(args) => completions::run(&args),
        Command::Version => {
            version::print();
            Ok(())
        }
    }
}
