//! The HTML that surrounds the content of every console page, such as the navigation.

use axum::http::StatusCode;
use maud::{DOCTYPE, Markup, html};

use super::link::Link;
use super::routes::{Endpoint, View};
use super::{form, names, units};

/// The entries of the navigation: their pages and their names.
const SECTIONS: [(View, &str); 6] = [
    (View::Overview, "Overview"),
    (View::Streams, "Streams"),
    (View::Groups, "Groups"),
    (View::DeadLetters, "Dead letters"),
    (View::Cluster, "Cluster"),
    (View::Users, "Users"),
];

pub(crate) struct Page {
    pub(crate) title: String,
    /// The navigation entry that this page belongs to.
    section: Option<View>,
    /// The link to this page's parent, such as the page of its stream, and the link's text.
    parent: Option<(Link, String)>,
    /// Whether the console's script refreshes this page each second.
    is_live: bool,
    /// For the response to a form: the address that the script puts into the browser's history. The button Back would
    /// otherwise have to send the form again.
    address: Option<Link>,
    pub(crate) status: StatusCode,
    /// The problems of the whole cluster, if the page lists them. Other pages don't wait for the peers, and count the
    /// problems that this node sees.
    pub(crate) problems_count: Option<usize>,
    /// The page's content. On a live page it must consist of elements with ids, because the console's script
    /// replaces elements by id.
    body: Markup,
}

/// The data for the HTML that surrounds a page's content, whichever page the request asks for.
pub(crate) struct Frame<'a> {
    pub(crate) cluster: &'a str,
    pub(crate) node: base::NodeId,
    pub(crate) visitor: Visitor<'a>,
    pub(crate) problems_count: usize,
    /// The message, such as "Saved.", that reports the result of the user's last change.
    pub(crate) done: Option<String>,
}

pub(crate) enum Visitor<'a> {
    /// A visitor who is not authenticated, and sees only the login page.
    Stranger,
    /// A visitor who acts as the user `default` without having given a password.
    Anonymous {
        may_log_in: bool,
    },
    User {
        name: &'a [u8],
        has_session: bool,
    },
}

impl Page {
    pub(crate) fn new(section: View, title: impl Into<String>, body: Markup) -> Self {
        Self { section: Some(section), ..Self::apart(title, body) }
    }

    /// A page that belongs to no entry of the navigation.
    pub(crate) fn apart(title: impl Into<String>, body: Markup) -> Self {
        Self {
            title: title.into(),
            section: None,
            parent: None,
            is_live: false,
            address: None,
            status: StatusCode::OK,
            problems_count: None,
            body,
        }
    }

    pub(crate) fn listing_problems(self, count: usize) -> Self {
        Self { problems_count: Some(count), ..self }
    }

    pub(crate) fn live(self, is_live: bool) -> Self {
        Self { is_live, ..self }
    }

    pub(crate) fn standing_for(self, address: Link) -> Self {
        Self { address: Some(address), ..self }
    }

    pub(crate) fn below(self, link: Link, name: &[u8]) -> Self {
        Self { parent: Some((link, names::short(name))), ..self }
    }

    pub(crate) fn in_frame(&self, frame: &Frame<'_>) -> Markup {
        html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (self.title) " · Weir" }
                    link rel="icon" href="./icon.svg";
                    link rel="stylesheet" href="./console.css";
                    script type="module" src="./console.js" {}
                }
                body {
                    a.skip href="#main" { "Skip to the content" }
                    (self.header(frame))
                    (self.main(frame))
                }
            }
        }
    }

    fn header(&self, frame: &Frame<'_>) -> Markup {
        let is_stranger = matches!(frame.visitor, Visitor::Stranger);
        html! {
            header {
                a.brand href="./" { img src="./icon.svg" alt="" width="22" height="22"; "Weir" }
                @if !is_stranger {
                    (self.navigation())
                    (frame.corner())
                }
            }
        }
    }

    fn navigation(&self) -> Markup {
        let current = |view| (self.section == Some(view)).then_some("page");
        html! {
            nav aria-label="Pages" {
                @for (view, name) in SECTIONS {
                    a href=(Link::to(view)) aria-current=[current(view)] { (name) }
                }
            }
        }
    }

    fn main(&self, frame: &Frame<'_>) -> Markup {
        html! {
            main #main data-live[self.is_live] data-address=[&self.address] {
                div.title #title {
                    @if let Some((link, name)) = &self.parent {
                        a href=(link) { bdi { (name) } }
                        span aria-hidden="true" { "/" }
                    }
                    h1 { bdi { (self.title) } }
                }
                // The script shows this when it gets no answer.
                p.notice.bad #stale role="status" hidden {
                    "This node does not answer, so this page is out of date. "
                    "Every node has a console."
                }
                @if let Some(done) = &frame.done { p.notice.good #done role="status" { (done) } }
                (self.body)
            }
        }
    }
}

impl Frame<'_> {
    /// The right end of the header: the number of problems, the node, and who is looking.
    fn corner(&self) -> Markup {
        let problems = units::counted(self.problems_count as u64, "problem", "problems");
        html! {
            div.who #who {
                @if self.problems_count > 0 { a.tag.bad href="./" { (problems) } }
                span.muted { (self.cluster) " · node " (self.node) }
                (self.visitor.name_or_login())
            }
        }
    }
}

impl Visitor<'_> {
    fn name_or_login(&self) -> Markup {
        match *self {
            Self::Stranger | Self::Anonymous { may_log_in: false } => Markup::default(),
            Self::Anonymous { may_log_in: true } => html! {
                a href=(Link::endpoint(Endpoint::Login)) { "Log in" }
            },
            Self::User { name, has_session } => html! {
                (names::shown(name))
                @if has_session { (form::button(&Link::endpoint(Endpoint::Logout), "Log out")) }
            },
        }
    }
}
