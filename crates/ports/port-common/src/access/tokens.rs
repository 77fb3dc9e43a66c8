//! Access tokens, with which a user lets a browser read or append to one stream or prefix for a while. A token is a
//! signed JWT, so no node stores it. Each use is checked against the token and against its issuer's newest rules.

pub mod issuing;

use std::time::Duration;

use acl::{Object, Request};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use serde::{Deserialize, Serialize};
use topology::TokenSecret;

use super::directory::{Access, Login};
use crate::failure::{CallFailure, Code};
use crate::rights::Operation;

const ALGORITHM: Algorithm = Algorithm::HS256;

/// How often an idle response checks its token. A change of the password file sends no notification.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Tells a token from a password that is some other JWT.
const TYPE: &str = "weir+jwt";

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("the token is damaged, was revoked, or is from another cluster")]
    Invalid,
    #[error("the token has expired")]
    Expired,
    #[error("the token does not allow this request")]
    OutOfScope,
}

#[derive(Debug, Serialize, Deserialize)]
struct Claims {
    #[serde(rename = "iss")]
    issuer: String,
    /// Tells the issuer from a later user of the same name.
    issuer_created: u64,
    /// A keyed hash of the password with which the issuer had logged in. The token ends with that password. `None` until the
    /// token is signed.
    issued_with: Option<String>,
    #[serde(rename = "sub")]
    subject: String,
    #[serde(rename = "exp")]
    expires_s: u64,
    #[serde(flatten)]
    scope: Scope,
    read: bool,
    append: bool,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Scope {
    Stream(String),
    Prefix(String),
}

/// A token whose signature is right.
#[derive(Debug)]
pub struct AccessToken {
    claims: Claims,
    signed_by: TokenSecret,
}

/// Whether a text claims to be an access token.
pub fn is_token(text: &str) -> bool {
    jsonwebtoken::decode_header(text).is_ok_and(|header| header.typ.as_deref() == Some(TYPE))
}

/// The HMAC of a password's hash. A token's holder can read its claims, so the plain hash would let it guess the
/// password offline.
fn keyed_hash(login_hash: &[u8], key: &[u8]) -> String {
    // The key also signs tokens. No token begins with this prefix, so the result is never a valid signature.
    let message = [b"password ", login_hash].concat();
    let signed = EncodingKey::from_secret(key)
        .and_then(|key| jsonwebtoken::crypto::sign(&message, &key, ALGORITHM));
    signed.expect("HMAC takes any key that is not empty")
}

impl Claims {
    fn sign(&self, key: &[u8]) -> String {
        let header = Header { typ: Some(TYPE.to_owned()), ..Header::new(ALGORITHM) };
        let signed =
            EncodingKey::from_secret(key).and_then(|key| jsonwebtoken::encode(&header, self, &key));
        signed.expect("HMAC takes any key that is not empty")
    }

    fn verify(text: &str, key: &[u8]) -> Option<Self> {
        let mut validation = Validation::new(ALGORITHM);
        // Each use checks the expiry, by the node's own clock.
        validation.validate_exp = false;
        let key = DecodingKey::from_secret(key).ok()?;
        Some(jsonwebtoken::decode(text, &key, &validation).ok()?.claims)
    }

    fn allows(&self, request: &Request<'_>) -> bool {
        let is_requested = |operation: Operation| operation.command().name == request.command.name;
        let is_read = [Operation::Range, Operation::RangeBack, Operation::Follow]
            .into_iter()
            .any(is_requested);
        let is_in_scope = |object: &Object<'_>| match (object, &self.scope) {
            (Object::Key(key, _), Scope::Stream(stream)) => *key == stream.as_bytes(),
            (Object::Key(key, _), Scope::Prefix(prefix)) => key.starts_with(prefix.as_bytes()),
            _ => false,
        };
        (self.read && is_read || self.append && is_requested(Operation::Append))
            && request.objects.iter().all(is_in_scope)
    }
}

impl AccessToken {
    pub(super) fn verify(access: &Access, text: &str) -> Result<Self, TokenError> {
        let secret = access.token_secret().ok_or(TokenError::Invalid)?;
        let claims = Claims::verify(text, &secret.0).ok_or(TokenError::Invalid)?;
        Ok(Self { claims, signed_by: secret })
    }

    /// Names the issuer and the subject. No user has such a name, because of its space.
    pub fn holder(&self) -> String {
        format!("{} {}", self.claims.issuer, self.claims.subject)
    }

    fn time_left(&self, access: &Access) -> Duration {
        Duration::from_secs(self.claims.expires_s)
            .saturating_sub(Duration::from_millis(access.clock.wall_ms()))
    }

    /// The issuer with its newest rules, if the token is still valid.
    pub(super) fn issuer(&self, access: &Access) -> Result<Login, TokenError> {
        if self.time_left(access).is_zero() {
            return Err(TokenError::Expired);
        }
        let is_revoked = access.token_secret().as_ref() != Some(&self.signed_by);
        let issuer = access.find(self.claims.issuer.as_bytes());
        issuer
            .filter(|it| !is_revoked && it.created == self.claims.issuer_created && it.user.is_on())
            .filter(|it| self.has_password(access, it))
            .ok_or(TokenError::Invalid)
    }

    /// Whether the issuer still has the password with which it has issued the token.
    fn has_password(&self, access: &Access, issuer: &Login) -> bool {
        self.claims.issued_with.as_ref().is_some_and(|issued_with| {
            let user = access.with_passwords(issuer);
            user.login_hashes().any(|it| keyed_hash(it, &self.signed_by.0) == *issued_with)
        })
    }

    /// Returns the issuer, whose rules must allow the request, too.
    pub(super) fn admit(
        &self,
        access: &Access,
        request: &Request<'_>,
    ) -> Result<Login, TokenError> {
        let issuer = self.issuer(access)?;
        self.claims.allows(request).then_some(issuer).ok_or(TokenError::OutOfScope)
    }

    pub(super) async fn ended(&self, access: &Access) -> TokenError {
        loop {
            let revision = access.revision();
            if let Err(error) = self.issuer(access) {
                return error;
            }
            let wait = self.time_left(access).min(CHECK_INTERVAL);
            drop(tokio::time::timeout(wait, access.newer_than(revision)).await);
        }
    }
}

impl From<TokenError> for CallFailure {
    fn from(error: TokenError) -> Self {
        let (code, reason) = match error {
            TokenError::Invalid => (Code::Unauthenticated, "TOKEN_INVALID"),
            TokenError::Expired => (Code::Unauthenticated, "TOKEN_EXPIRED"),
            TokenError::OutOfScope => (Code::PermissionDenied, "NO_PERMISSION"),
        };
        Self::refused(code, reason, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &[u8] = &[7; 64];

    fn claims() -> Claims {
        Claims {
            issuer: "default".into(),
            issuer_created: 0,
            issued_with: Some(keyed_hash(b"", KEY)),
            subject: "ada".into(),
            expires_s: 900,
            scope: Scope::Stream("s".into()),
            read: true,
            append: false,
        }
    }

    #[test]
    fn fuzz_access_tokens() {
        let signed = claims().sign(KEY);
        // The header names the algorithm `none`.
        let unsigned = format!("eyJhbGciOiJub25lIn0.{}.", signed.split('.').nth(1).unwrap());
        let stronger = jsonwebtoken::encode(
            &Header::new(Algorithm::HS512),
            &claims(),
            &EncodingKey::from_secret(KEY).unwrap(),
        )
        .unwrap();
        for forged in [unsigned, stronger, claims().sign(&[8; 64])] {
            assert!(Claims::verify(&forged, KEY).is_none(), "{forged}");
        }
        fuzz::feed_varied("access tokens", 5_000, &[signed.clone().into()], |bytes| {
            let text = String::from_utf8_lossy(bytes);
            let is_accepted = Claims::verify(&text, KEY).is_some();
            assert_eq!(is_accepted, text == signed);
            is_token(&text) && is_accepted
        });
    }
}
