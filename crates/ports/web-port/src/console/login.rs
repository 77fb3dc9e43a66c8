//! Logging in and out, and the cookie that names a session.

use std::net::SocketAddr;

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use maud::html;
use port_common::access::caller::{CONSOLE, Caller};

use super::sessions::{Credentials, Sessions};
use super::view::layout::Page;
use super::view::link::Link;
use super::view::routes::{Endpoint, View};
use crate::guard;
use crate::params::Params;
use crate::site::Site;

/// The parts of a console request that are needed to authenticate its caller, or to log in or out.
pub(super) struct Login<'a> {
    pub(super) site: &'a Site,
    pub(super) sessions: &'a Sessions,
    pub(super) headers: &'a HeaderMap,
    pub(super) from: SocketAddr,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KnownBy {
    Session,
    /// The caller has no session: it was authenticated by the `Authorization` header, or as the user
    /// `default` if that needs no password.
    Request,
}

impl Login<'_> {
    /// Authenticates the caller by its session cookie, or else by the `Authorization` header or as the
    /// user `default`. `None` if all of these fail.
    pub(super) fn caller(&self) -> Option<(Caller, KnownBy)> {
        let Self { site, sessions, headers, from } = self;
        let token = self.token().unwrap_or_default();
        if let Some(credentials) = sessions.find(token, site.clock.monotonic()) {
            match Caller::log_in(&site.access, Some(credentials), from.to_string(), CONSOLE) {
                Ok(caller) => return Some((caller, KnownBy::Session)),
                Err(_) => sessions.end(token),
            }
        }
        let header = headers.get(header::AUTHORIZATION).map(HeaderValue::as_bytes);
        let caller = Caller::authenticate(&site.access, header, from.to_string(), CONSOLE).ok()?;
        Some((caller, KnownBy::Request))
    }

    /// Checks the user and password of the login form, and returns the `Set-Cookie` header for a new
    /// session.
    pub(super) fn log_in(&self, form: &Params) -> Option<String> {
        let Self { site, sessions, from, .. } = self;
        let name = form.get("user").map_or(acl::DEFAULT, str::trim);
        let password = form.get("password").unwrap_or_default();
        let credentials: Credentials = (name.into(), password.into());
        Caller::log_in(&site.access, Some(credentials.clone()), from.to_string(), CONSOLE).ok()?;
        self.log_out();
        Some(self.cookie(&sessions.begin(credentials, site.clock.monotonic())))
    }

    /// Returns the header `Set-Cookie` that deletes the cookie.
    pub(super) fn log_out(&self) -> String {
        self.sessions.end(self.token().unwrap_or_default());
        self.cookie("") + "; Max-Age=0"
    }

    /// The name of the session cookie. It includes the node's id, because browsers send a cookie to all ports
    /// of a host.
    fn cookie_name(&self) -> String {
        format!("weir-{}", self.site.settings.node)
    }

    /// Builds the `Set-Cookie` value. It omits `Path`, so the cookie applies to the console's directory even if
    /// a proxy serves the console under another path.
    fn cookie(&self, token: &str) -> String {
        let is_secure =
            guard::text(self.headers, "origin").is_some_and(|it| it.starts_with("https://"));
        let secure = if is_secure { "; Secure" } else { "" };
        format!("{}={token}; HttpOnly; SameSite=Lax{secure}", self.cookie_name())
    }

    fn token(&self) -> Option<&str> {
        let name = self.cookie_name();
        let lines = self.headers.get_all(header::COOKIE).iter().filter_map(|it| it.to_str().ok());
        let mut cookies =
            lines.flat_map(|line| line.split(';')).filter_map(|it| it.trim().split_once('='));
        cookies.find(|(other, _)| *other == name).map(|(_, token)| token)
    }
}

/// Renders the login page. `view` and `query` name the page to show after the login. `notice` says what
/// has failed.
pub(super) fn form(view: View, query: &str, notice: Option<&str>) -> Page {
    let target = Link::endpoint(Endpoint::Login).with("page", view.word()).with("query", query);
    let body = html! {
        form.card.narrow method="post" action=(target) {
            @if let Some(notice) = notice { p.notice.bad role="alert" { (notice) } }
            label {
                span.label { "User" }
                input name="user" placeholder="default" autocomplete="username"
                    autocapitalize="off";
            }
            label {
                span.label { "Password" }
                input type="password" name="password" autocomplete="current-password";
            }
            div { button.primary { "Log in" } }
            p.muted { "With the user and the password of your Redis clients." }
        }
    };
    let mut page = Page::apart("Log in", body);
    page.status = StatusCode::UNAUTHORIZED;
    page
}
