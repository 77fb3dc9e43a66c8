//! Logging in and out, and the cookie that names a session.

use std::net::SocketAddr;

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use maud::html;

use super::sessions::Sessions;
use super::view::layout::Page;
use super::view::link::Link;
use super::view::routes::Endpoint;
use crate::access::caller::{CONSOLE, Caller};
use crate::http::guard;
use crate::http::params::Params;
use crate::http::site::Site;

/// One request, as far as its login is concerned.
pub(super) struct Login<'a> {
    pub(super) site: &'a Site,
    pub(super) sessions: &'a Sessions,
    pub(super) headers: &'a HeaderMap,
    pub(super) from: SocketAddr,
}

impl Login<'_> {
    /// The caller by its session, or else by the header `Authorization` or as `default`. Also returns
    /// whether it has a session.
    pub(super) fn caller(&self) -> Option<(Caller, bool)> {
        let Self { site, sessions, headers, from } = self;
        let token = self.token().unwrap_or_default();
        if let Some(credentials) = sessions.find(token, site.clock.monotonic()) {
            match Caller::log_in(&site.access, Some(credentials), from.to_string(), CONSOLE) {
                Ok(caller) => return Some((caller, true)),
                Err(_) => sessions.end(token),
            }
        }
        let header = headers.get(header::AUTHORIZATION).map(HeaderValue::as_bytes);
        Some((Caller::authenticate(&site.access, header, from.to_string(), CONSOLE).ok()?, false))
    }

    /// Checks the form, and returns the header `Set-Cookie` for a new session.
    pub(super) fn log_in(&self, form: &Params) -> Option<String> {
        let Self { site, sessions, from, .. } = self;
        let name = form.get("user").map_or(acl::DEFAULT, str::trim);
        let credentials = (name.into(), form.get("password").unwrap_or_default().into());
        Caller::log_in(&site.access, Some(Clone::clone(&credentials)), from.to_string(), CONSOLE)
            .ok()?;
        self.log_out();
        Some(self.cookie(&sessions.begin(credentials, site.clock.monotonic())))
    }

    /// Returns the header `Set-Cookie` that deletes the cookie.
    pub(super) fn log_out(&self) -> String {
        self.sessions.end(self.token().unwrap_or_default());
        self.cookie("") + "; Max-Age=0"
    }

    /// Browsers send a cookie to all ports of a host, so each node has a name of its own.
    fn cookie_name(&self) -> String {
        format!("weir-{}", self.site.settings.node)
    }

    /// Without `Path`, the cookie is for the console's directory, whatever a proxy calls that.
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

/// The form. `page` and `query` are those of the view to show afterwards.
pub(super) fn form(page: &str, query: &str, has_failed: bool) -> Page {
    let body = html! {
        form.card.narrow method="post" action=(Link::endpoint(Endpoint::Login).with("page", page).with("query", query)) {
            @if has_failed { p.notice.bad role="alert" { "Wrong user or password." } }
            label { span.label { "User" } input name="user" placeholder="default" autocomplete="username" autocapitalize="off"; }
            label { span.label { "Password" } input type="password" name="password" autocomplete="current-password"; }
            div { button.primary { "Log in" } }
            p.muted { "With the user and the password of your Redis clients." }
        }
    };
    let mut page = Page::apart("Log in", body);
    page.status = StatusCode::UNAUTHORIZED;
    page
}
