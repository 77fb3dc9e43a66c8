//! A small certificate authority, for operators who have none of their own. New keys are ECDSA P-256.
//! The authority never issues a certificate that its own certificate does not verify.

use std::time::Duration;

use base::NodeId;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyIdMethod, KeyPair,
    KeyUsagePurpose, SigningKey,
};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;

use crate::error::{CredentialsError, SigningError};
use crate::name::certified_name;
use crate::pem::{self, KeyedCertificate};
use crate::verify::{self, Purpose};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The position of the issuer's name among the signed fields of a certificate (RFC 5280, 4.1).
const ISSUER_FIELD: usize = 3;

/// The positions of the signed fields and of the signature in a certificate (RFC 5280, 4.1).
const SIGNED_PART: usize = 0;
const SIGNATURE_PART: usize = 2;

/// The period in which a certificate is valid. It begins a day early, for machines whose clock is slow.
#[derive(Clone, Copy, Debug)]
pub struct Validity {
    pub now_ms: u64,
    pub days: u16,
}

/// Whom a certificate identifies.
#[derive(Clone, Copy, Debug)]
pub enum Subject<'a> {
    /// A node as a server for clients. The certificate is valid for the node's host name or IP address,
    /// for the names that all nodes share, and for loopback.
    Server { host: &'a str, shared_names: &'a [String] },
    /// One node as a peer of other nodes, or all nodes if the id is [`EVERY_NODE`](crate::EVERY_NODE).
    Peer(NodeId),
    /// A client with this name.
    Client(&'a str),
}

/// Signs certificates.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// The authority's name, as its certificate encodes it.
    name_der: Vec<u8>,
    /// The authority's certificate alone.
    root: RootCertStore,
    expiry_s: u64,
}

impl Authority {
    /// Creates the certificate and the key of a new authority.
    ///
    /// # Errors
    /// No key can be generated.
    pub fn create(validity: Validity) -> Result<KeyedCertificate, SigningError> {
        // The name is unique, so that an old and a new authority can be trusted together.
        let name = format!("Weir authority {}", validity.now_ms);
        let mut params = params(&name, Vec::new(), validity)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        Ok(keyed(params.self_signed(&key)?.der(), &key))
    }

    /// Opens the certificate authority that `own.key` belongs to. `own.certificate` may hold several
    /// authorities: an old and a new one, while the authority is being replaced.
    ///
    /// # Errors
    /// The certificate or the key does not decode, or they do not belong together.
    pub fn open(own: &KeyedCertificate) -> Result<Self, SigningError> {
        let (all, key) = own.parse()?;
        let key = KeyPair::try_from(&key)?;
        let (der, parsed) = all
            .iter()
            .filter_map(|der| Some((der, pem::decode(der)?)))
            .filter(|(_, it)| *it.public_key().subject_public_key.data == *key.public_key_raw())
            .max_by_key(|(_, it)| it.validity().not_after)
            .ok_or(CredentialsError::ForeignKey)?;
        let mut root = RootCertStore::empty();
        root.add(der.clone()).map_err(CredentialsError::Unsupported)?;
        let mut params = CertificateParams::default();
        params.key_identifier_method = key_identifier(&parsed);
        Ok(Self {
            issuer: Issuer::new(params, key),
            name_der: parsed.subject().as_raw().to_vec(),
            root,
            expiry_s: pem::expiry_s(der).unwrap_or(0),
        })
    }

    /// Creates a key and a signed certificate for a subject, and verifies the certificate as a peer or a
    /// client will.
    ///
    /// # Errors
    /// A name is invalid, or the authority may not sign for it, or has expired.
    pub fn issue(
        &self,
        subject: Subject<'_>,
        validity: Validity,
    ) -> Result<KeyedCertificate, SigningError> {
        if self.expiry_s < validity.now_ms / 1000 {
            return Err(SigningError::Expired);
        }
        let (name, hosts, purposes): (_, _, &[Purpose]) = match subject {
            Subject::Server { host, shared_names } => {
                (host.to_owned(), server_names(host, shared_names), &[Purpose::Server])
            }
            Subject::Peer(node) => {
                (certified_name(node), vec![certified_name(node)], &Purpose::OF_PEER)
            }
            Subject::Client(name) => (name.to_owned(), Vec::new(), &[Purpose::Client]),
        };
        let mut params = params(&name, hosts, validity)?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = Vec::from_iter(purposes.iter().map(|it| match it {
            Purpose::Server => ServerAuth,
            Purpose::Client => ClientAuth,
        }));
        // Python verifies strictly from 3.13 on, and requires this extension.
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        let draft = params.signed_by(&key, &self.issuer)?;
        let chain = [self.sign(draft.der())?];
        verify::chain(&chain, &self.root, purposes, validity.now_ms)
            .map_err(|source| SigningError::Unverified { name, source })?;
        Ok(keyed(&chain[0], &key))
    }

    /// Puts the authority's exact name into a certificate of rcgen, and signs it again. rcgen keeps
    /// one value for each attribute of a name, so it cannot write `DC=com,DC=corp`.
    fn sign(&self, draft: &[u8]) -> Result<CertificateDer<'static>, SigningError> {
        let mut parts = split(draft)?;
        let mut fields = split(&parts[SIGNED_PART])?;
        fields[ISSUER_FIELD].clone_from(&self.name_der);
        parts[SIGNED_PART] = join(&fields);
        let signature = self.issuer.key().sign(&parts[SIGNED_PART])?;
        parts[SIGNATURE_PART] =
            yasna::construct_der(|it| it.write_bitvec_bytes(&signature, signature.len() * 8));
        Ok(join(&parts).into())
    }
}

/// The elements of a DER sequence.
fn split(sequence: &[u8]) -> Result<Vec<Vec<u8>>, SigningError> {
    Ok(yasna::parse_der(sequence, |it| it.collect_sequence_of(|element| element.read_der()))?)
}

/// The DER sequence of these elements.
fn join(elements: &[Vec<u8>]) -> Vec<u8> {
    yasna::construct_der(|writer| {
        writer.write_sequence(|to| elements.iter().for_each(|it| to.next().write_der(it)));
    })
}

/// How the certificates that an authority signs refer to its key.
fn key_identifier(authority: &X509Certificate<'_>) -> KeyIdMethod {
    let stated = authority.iter_extensions().find_map(|it| match it.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
        _ => None,
    });
    stated.map_or(KeyIdMethod::Sha256, KeyIdMethod::PreSpecified)
}

fn server_names(host: &str, shared_names: &[String]) -> Vec<String> {
    let mut names = vec![host.to_owned()];
    for name in shared_names.iter().map(String::as_str).chain(["localhost", "127.0.0.1", "::1"]) {
        if !names.iter().any(|it| it == name) {
            names.push(name.to_owned());
        }
    }
    names
}

fn params(
    name: &str,
    hosts: Vec<String>,
    validity: Validity,
) -> Result<CertificateParams, SigningError> {
    let mut params = CertificateParams::new(hosts)
        .map_err(|source| SigningError::InvalidName { name: name.to_owned(), source })?;
    params.distinguished_name.push(DnType::CommonName, name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(validity.now_ms / 1000);
    params.not_before = now - DAY;
    params.not_after = now + DAY * u32::from(validity.days);
    Ok(params)
}

fn keyed(certificate: &[u8], key: &KeyPair) -> KeyedCertificate {
    KeyedCertificate { certificate: pem::encode(certificate), key: key.serialize_pem().into() }
}
