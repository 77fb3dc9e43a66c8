//! TLS for every port of a node: certificates that can be replaced while it runs, ports that accept
//! both TLS and plain connections, and a small certificate authority. The only crate that uses
//! rustls. It reads no files and no clock of its own.

mod authority;
mod connector;
mod credentials;
mod error;
mod flaw;
mod name;
mod pem;
mod pinned;
mod policy;
mod stream;
#[cfg(test)]
mod tests;
mod verify;

pub use authority::{Authority, Subject, Validity};
pub use connector::{Connector, is_plain_reply, is_untrusted};
pub use credentials::Credentials;
pub use error::{CertificateFile, ChainError, CredentialsError, SigningError};
pub use flaw::{Flaw, explain_handshake};
pub use name::{EVERY_NODE, peer_name};
pub use pem::{KeyedCertificate, without_mark};
pub use policy::{Policy, Protocol, REFUSAL, failed_handshakes};
pub use stream::{PeerCertificate, Stream};
