//! The user of a gRPC call or an HTTP request, from its `authorization` header: `Basic` names a
//! user, `Bearer <password>` is `default`. The header is never logged.

use std::sync::Arc;

use acl::{Command, DEFAULT, Object, Permission, Request};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use node_config::Password;
use shard_api::problem::{Problem, ProblemRecord};

use super::audit;
use super::denials::FAILED_LOGIN;
use super::directory::{Access, Login};
use super::tokens::{AccessToken, TokenError};
use crate::failure::{CallFailure, Code};

/// Why a call is not served.
#[derive(Debug)]
pub enum Rejection {
    NoPassword,
    WrongPassword,
    /// The user lacks a permission; the text describes the denial.
    Denied(String),
    Token(TokenError),
}

impl From<Rejection> for CallFailure {
    fn from(rejection: Rejection) -> Self {
        let unauthenticated = |text| Self::refused(Code::Unauthenticated, "UNAUTHENTICATED", text);
        match rejection {
            Rejection::NoPassword => unauthenticated(
                "the call has no password: send the metadata `authorization: Bearer <password>`",
            ),
            Rejection::WrongPassword => unauthenticated("wrong password"),
            Rejection::Denied(why) => Self::refused(Code::PermissionDenied, "NO_PERMISSION", why),
            Rejection::Token(error) => error.into(),
        }
    }
}

/// An authenticated caller.
#[derive(Debug)]
pub struct Caller {
    pub access: Arc<Access>,
    pub(super) login: Login,
    /// The password with which the caller has logged in; empty if it has sent none. Issuing a token needs it.
    pub(super) password: Password,
    /// What the caller may do as the holder of a token. `login` is then its issuer.
    pub token: Option<AccessToken>,
    from: String,
    /// What ACL LOG shows as the context: `grpc`, `http`, [`CONSOLE`], or for RESP `toplevel`, as in Redis.
    port: &'static str,
}

/// The name that ACL LOG gives the console, the port that people use in a browser.
pub const CONSOLE: &str = "console";

impl Caller {
    pub fn authenticate(
        access: &Arc<Access>,
        header: Option<&[u8]>,
        from: String,
        port: &'static str,
    ) -> Result<Self, Rejection> {
        Self::log_in(access, header.and_then(credentials), from, port)
    }

    /// Authenticates a caller. `credentials` are a user name and a password; without them the caller is
    /// `default`, if that user needs no password. A wrong password is recorded for ACL LOG.
    pub fn log_in(
        access: &Arc<Access>,
        credentials: Option<(Vec<u8>, Vec<u8>)>,
        from: String,
        port: &'static str,
    ) -> Result<Self, Rejection> {
        let login = match &credentials {
            None => access.anonymous().ok_or(Rejection::NoPassword)?,
            Some((name, password)) => {
                let mut login = access.log_in(name, Some(password));
                // A cluster without users and passwords ignores the header, which a proxy may have
                // added.
                if login.is_none() && !access.has_users() {
                    login = access.anonymous();
                }
                let Some(login) = login else {
                    access.denials.record(FAILED_LOGIN, port, name, format!("addr={from}"));
                    return Err(Rejection::WrongPassword);
                };
                login
            }
        };
        let password = Password::new(credentials.unwrap_or_default().1);
        Ok(Self { access: Arc::clone(access), login, password, token: None, from, port })
    }

    /// The user of a RESP connection, for a command that takes several steps.
    pub fn of_connection(access: &Arc<Access>, login: Login, from: String) -> Self {
        let password = Password::new("");
        Self { access: Arc::clone(access), login, password, token: None, from, port: "toplevel" }
    }

    /// Authenticates the holder of an access token.
    pub fn with_token(access: &Arc<Access>, text: &str, from: String) -> Result<Self, TokenError> {
        let token = AccessToken::verify(access, text)?;
        let login = token.issuer(access)?;
        let password = Password::new("");
        Ok(Self {
            access: Arc::clone(access),
            login,
            password,
            token: Some(token),
            from,
            port: "http",
        })
    }

    /// Completes once the caller's token is no longer valid, and never without a token.
    pub async fn token_ended(&self) -> TokenError {
        match &self.token {
            Some(token) => token.ended(&self.access).await,
            None => std::future::pending().await,
        }
    }

    pub fn name(&self) -> &[u8] {
        &self.login.name
    }

    pub(crate) fn is_person(&self) -> bool {
        self.port == CONSOLE
    }

    /// Whether nobody can act as this user without its password.
    pub fn needs_password(&self) -> bool {
        self.access.log_in(&self.login.name, None).is_none()
    }

    /// Whether the user's newest rules allow every request.
    pub fn may_do_everything(&self) -> bool {
        self.token.is_none()
            && self.login.user.may_do_everything()
            && !self.access.is_outdated(&self.login)
    }

    /// Checks a request by the user's newest rules.
    pub fn check<'a>(
        &self,
        command: &'static Command,
        objects: impl IntoIterator<Item = Object<'a>>,
    ) -> Result<(), Rejection> {
        if self.may_do_everything() {
            return Ok(());
        }
        let request =
            Request { command, first_argument: None, objects: objects.into_iter().collect() };
        let Login { name, user, .. } = match &self.token {
            Some(token) => token.admit(&self.access, &request).map_err(Rejection::Token)?,
            None => self.access.refreshed(&self.login).ok_or(Rejection::WrongPassword)?,
        };
        let Err(denial) = user.check(&request) else { return Ok(()) };
        let client = format!("addr={}", self.from);
        self.access.denials.record(denial.parts(), self.port, &name, client);
        if command.categories.contains(&"admin") {
            self.audit(command.name, audit::DENIED);
        }
        Err(Rejection::Denied(denial.explain(&name)))
    }

    /// Whether [`Caller::check`] would pass by the rules at the login. It records nothing.
    pub fn may<'a>(
        &self,
        command: &'static Command,
        objects: impl IntoIterator<Item = Object<'a>>,
    ) -> bool {
        let objects = objects.into_iter().collect();
        self.login.user.check(&Request { command, first_argument: None, objects }).is_ok()
    }

    /// Whether the user may use a key or channel at all.
    pub fn sees(&self, object: Object<'_>) -> bool {
        self.login.user.allows(object)
    }

    /// The least key from `from` on that the user may see, or a lesser one.
    pub(crate) fn first_key_from(&self, from: &[u8]) -> Option<Bytes> {
        self.login.user.first_key_from(from).map(Bytes::copy_from_slice)
    }

    /// Whether the metrics of a stream are shown to the user. A user whose rules name no key and no channel is a
    /// monitoring user, and sees all.
    pub fn sees_metrics_of(&self, key: &[u8]) -> bool {
        self.sees(Object::Key(key, Permission::ANY)) || !self.login.user.has_patterns()
    }

    /// A problem without the names of keys that the user may not use.
    pub fn shown(&self, problem: &Problem) -> ProblemRecord {
        problem.for_reader(|key| {
            self.sees(match key {
                Some(key) => Object::Key(key, Permission::ANY),
                None => Object::AllKeys(Permission::ANY),
            })
        })
    }

    pub fn audit(&self, action: &str, result: &str) {
        audit::record(&self.login.name, &self.from, action, result);
    }
}

/// The user and the password in a header. The scheme's name is case-insensitive (RFC 9110, 11.1).
fn credentials(header: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let split = |text: &[u8], at: u8| {
        let mut parts = text.splitn(2, |byte| *byte == at);
        Some((parts.next()?.to_vec(), parts.next()?.to_vec()))
    };
    let (scheme, rest) = split(header, b' ')?;
    match &scheme.to_ascii_lowercase()[..] {
        b"bearer" => Some((DEFAULT.into(), rest)),
        b"basic" => split(&STANDARD.decode(rest.trim_ascii()).ok()?, b':'),
        _ => None,
    }
}
