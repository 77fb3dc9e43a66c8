//! The console: pages that the node renders, one style sheet, and a small script that keeps them fresh.
//! This file routes a request, admits its caller, and puts the page into its frame.

mod bulk;
mod changes;
mod export;
mod history;
mod login;
mod pages;
mod scan;
mod sessions;
mod view;
mod visit;

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use maud::html;
use shards::ClusterView;
use tokio::time::timeout;

use super::params::{self, Params};
use super::site::{Site, status_of};
use crate::metrics::figures::ProblemFigures;
use crate::service::failure::{CallFailure, Code};
use changes::Next;
use history::{History, OwnFigures};
use login::Login;
use sessions::Sessions;
use view::layout::{Frame, Page, Visitor};
use view::link::Link;
use view::parts;
use view::routes::{Action, Endpoint, View};
use visit::Visit;

/// The files that pages refer to, with their types.
const ASSETS: [(&str, &str, &str); 3] = [
    ("console.css", "text/css; charset=utf-8", include_str!("console/assets/console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("console/assets/console.js")),
    ("icon.svg", "image/svg+xml", include_str!("console/assets/icon.svg")),
];

/// A page that takes longer shows the cluster's problems instead. A failover takes less.
const PAGE_TIMEOUT: Duration = Duration::from_secs(4);

/// Strangers may send this much.
const LOGIN_BYTES_MAX: usize = 16 << 10;

pub(super) struct Console {
    site: Site,
    sessions: Sessions,
    history: History,
}

impl Console {
    pub(super) fn new(site: Site, own: OwnFigures) -> Self {
        Self { site, sessions: Sessions::default(), history: History::new(own) }
    }

    pub(super) fn site(&self) -> &Site {
        &self.site
    }

    pub(super) async fn serve(&self, from: SocketAddr, request: Request) -> Response {
        let (head, body) = request.into_parts();
        let name = head.uri.path().strip_prefix('/').unwrap_or_default();
        if let Some((_, kind, text)) = ASSETS.into_iter().find(|(asset, ..)| *asset == name) {
            let headers = [(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "max-age=300")];
            return (headers, text).into_response();
        }
        let answered = self.answer(name, &head, body, from).await;
        answered.unwrap_or_else(|failure| self.to_stranger(&failed(&failure, &[])))
    }

    async fn answer(
        &self,
        name: &str,
        head: &Parts,
        body: Body,
        from: SocketAddr,
    ) -> Result<Response, CallFailure> {
        let Self { site, sessions, history } = self;
        let is_post = head.method == Method::POST;
        if is_post {
            site.check_origin(&head.headers)?;
        }
        let login = Login { site, sessions, headers: &head.headers, from };
        let mut params = Params::of_query(head.uri.query());
        let endpoint = Endpoint::of_word(name);
        match (is_post, endpoint) {
            (true, Some(Endpoint::Login)) => {
                return Ok(self.log_in(
                    &login,
                    params.and(&site.receive_at_most(LOGIN_BYTES_MAX, body).await?.bytes),
                ));
            }
            (true, Some(Endpoint::Logout)) => {
                return Ok((
                    [(header::SET_COOKIE, login.log_out())],
                    go_to(&Link::to(View::Overview)),
                )
                    .into_response());
            }
            _ => {}
        }
        let Some((caller, has_session)) =
            login.caller().filter(|_| endpoint != Some(Endpoint::Login))
        else {
            return Ok(self.to_stranger(&login::form(
                name,
                head.uri.query().unwrap_or_default(),
                false,
            )));
        };
        let client = site.admit(caller, &head.headers)?;
        let received = if is_post { Some(site.receive(body).await?) } else { None };
        params = received.iter().fold(params, |params, it| params.and(&it.bytes));
        let visit = Visit { site, history, client, params, now_ms: site.clock.wall_ms() };

        let next = match (&head.method, endpoint) {
            (&Method::POST, Some(Endpoint::Change)) => change(&visit).await,
            (&Method::GET, Some(Endpoint::Export)) => match export::download(&visit).await {
                Ok(download) => return Ok(download),
                Err(failure) => Err(failure),
            },
            (&Method::GET | &Method::HEAD, _) => show(&visit, name).await.map(Next::Show),
            _ => Err(no_such_page()),
        };
        let (_, diagnosis) = site.survey().await;
        let page = match next {
            Ok(Next::GoTo(link)) => return Ok(go_to(&link)),
            Ok(Next::Show(page)) => page,
            Err(failure) => {
                failed(&failure, &Vec::from_iter(diagnosis.problems.iter().map(ProblemFigures::of)))
            }
        };
        let caller = &visit.client.caller;
        let visitor = match has_session || caller.needs_password() {
            true => Visitor::User { name: caller.name(), has_session },
            false => Visitor::Anonymous { may_log_in: site.access.revision() > 0 },
        };
        let done = changes::done(&visit.params).filter(|_| !is_post);
        Ok(respond(
            &page,
            &Frame { visitor, problems_count: diagnosis.problems.len(), done, ..self.frame() },
        ))
    }

    fn log_in(&self, login: &Login<'_>, form: Params) -> Response {
        let page = form.get("page").and_then(View::of_word).unwrap_or(View::Overview);
        let query = form.get("query").unwrap_or_default();
        let Some(cookie) = login.log_in(&form) else {
            return self.to_stranger(&login::form(page.word(), query, true));
        };
        let link = Params::of_query(Some(query))
            .iter()
            .fold(Link::to(page), |link, (name, value)| link.with(name, value));
        ([(header::SET_COOKIE, cookie)], go_to(&link)).into_response()
    }

    fn frame(&self) -> Frame<'_> {
        let settings = &self.site.settings;
        Frame {
            cluster: &settings.cluster_name,
            node: settings.node,
            visitor: Visitor::Stranger,
            problems_count: 0,
            done: None,
        }
    }

    fn to_stranger(&self, page: &Page) -> Response {
        respond(page, &self.frame())
    }
}

async fn show(visit: &Visit<'_>, name: &str) -> Result<Page, CallFailure> {
    let view = View::of_word(name).ok_or_else(no_such_page)?;
    let page = Box::pin(async {
        match view {
            View::Overview => Ok(pages::overview::show(visit).await),
            View::Cluster => Ok(pages::cluster::show(visit).await),
            View::Streams => pages::streams::show(visit).await,
            View::Stream => pages::stream::show(visit).await,
            View::Entry => pages::entry::show(visit).await,
            View::Group => pages::group::show(visit).await,
            View::DeadLetters => pages::dead_letters::show(visit).await,
            View::Users => pages::users::show(visit),
        }
    });
    // These two ask no shard, so they open without a majority.
    if matches!(view, View::Overview | View::Cluster) {
        return page.await;
    }
    let unavailable = |why: String| CallFailure::refused(Code::Unavailable, "NO_LEADER", why);
    if let Some(missing) = visit.site.node.missing() {
        return Err(unavailable(format!(
            "no majority of the nodes is reachable: this node waits for {missing}"
        )));
    }
    let page = async {
        visit.site.wait_for_users().await;
        page.await
    };
    let late =
        |_| unavailable(format!("no shard has answered within {} s", PAGE_TIMEOUT.as_secs()));
    timeout(PAGE_TIMEOUT, page).await.map_err(late)?
}

async fn change(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    visit.site.wait_for_users().await;
    let word = visit.params.get("action").unwrap_or_default();
    let unknown = || params::invalid("action", word, "one of the console's");
    changes::make(visit, Action::of_word(word).ok_or_else(unknown)?).await
}

fn no_such_page() -> CallFailure {
    CallFailure::refused(Code::NotFound, "NO_SUCH_PATH", "there is no such page")
}

/// The page for a failure. If the cluster is at fault, it has the problems.
fn failed(failure: &CallFailure, problems: &[ProblemFigures]) -> Page {
    let status = status_of(failure);
    let body = html! {
        div #failure { (parts::failure(failure)) }
        @if status.is_server_error() { (parts::problems(problems)) }
        div.actions #back { button type="button" data-back { "Go back" } }
    };
    let mut page = Page::apart(status.canonical_reason().unwrap_or("Failed"), body);
    page.status = status;
    page
}

fn respond(page: &Page, frame: &Frame<'_>) -> Response {
    (page.status, Html(page.in_frame(frame).into_string())).into_response()
}

fn go_to(link: &Link) -> Response {
    (StatusCode::SEE_OTHER, [(header::LOCATION, link.to_string())]).into_response()
}
