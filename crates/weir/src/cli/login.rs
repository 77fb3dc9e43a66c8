//! The arguments with which a command authenticates and encrypts.

use std::path::PathBuf;

use clap::Args;

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Login {
    /// The user to act as [default: default].
    #[arg(long, value_name = "NAME", env = "WEIR_USER")]
    pub(crate) user: Option<String>,
    /// A file with the user's password.
    #[arg(long, value_name = "FILE", env = "WEIR_PASSWORD_FILE")]
    pub(crate) password_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) tls: Tls,
}

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Tls {
    /// Connect with TLS, and trust the authorities in this file.
    #[arg(long = "tls-ca", value_name = "FILE", env = "WEIR_TLS_CA")]
    pub(crate) authorities: Option<PathBuf>,
    /// A certificate for nodes that ask for one.
    #[arg(long = "tls-cert", value_name = "FILE", env = "WEIR_TLS_CERT", requires_all = ["authorities", "private_key"])]
    pub(crate) certificate: Option<PathBuf>,
    /// The key of --tls-cert.
    #[arg(long = "tls-key", value_name = "FILE", env = "WEIR_TLS_KEY", requires = "certificate")]
    pub(crate) private_key: Option<PathBuf>,
}
