//! The console: pages that the node renders, one style sheet, and a small script that keeps them fresh.
//! This file routes a request, admits its caller, and puts the page into its frame.

mod changes;
mod export;
mod forms;
mod history;
mod job_selection;
mod listing;
mod login;
mod pages;
mod reads;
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
use port_common::checks;
use port_common::failure::{CallFailure, Code};
use port_common::limits::ITEMS_MAX;
use shard_api::problem::ProblemRecord;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::params::Params;
use super::site::{Site, counted_status_of};
use changes::Next;
use history::{History, OwnFigures};
use login::{KnownBy, Login};
use sessions::Sessions;
use view::layout::{Frame, Page, Visitor};
use view::link::Link;
use view::parts;
use view::routes::{Endpoint, View};
use visit::Visit;

/// The files that pages refer to, with their types.
const ASSETS: [(&str, &str, &str); 3] = [
    ("console.css", "text/css; charset=utf-8", include_str!("console/assets/console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("console/assets/console.js")),
    ("icon.svg", "image/svg+xml", include_str!("console/assets/icon.svg")),
];

/// The time limit for building a page. After it, the console shows the cluster's problems instead. The limit is
/// longer than a failover.
const PAGE_TIMEOUT: Duration = Duration::from_secs(4);

/// The largest body of a login form. It is small because unauthenticated clients send it.
const LOGIN_BYTES_MAX: usize = 16 << 10;

/// The most fields in a form: enough for `ITEMS_MAX` selected items and the form's other fields. The number is
/// limited because a parsed field takes far more memory than its text.
const FORM_FIELDS_MAX: u64 = ITEMS_MAX as u64 + 100;

/// The pages that may read streams at once. Each may hold the entries of a search.
const READING_PAGES_MAX: usize = 32;

pub(super) struct Console {
    site: Site,
    sessions: Sessions,
    history: History,
    reading_pages: Semaphore,
}

/// What a request's method and path ask for.
enum Route {
    LoginForm,
    LogIn,
    LogOut,
    Visit(Task),
}

/// A console request that requires an authenticated caller.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Task {
    Show(View),
    Change,
    Export,
}

impl Console {
    pub(super) fn new(site: Site, own: OwnFigures) -> Self {
        Self {
            site,
            sessions: Sessions::default(),
            history: History::new(own),
            reading_pages: Semaphore::new(READING_PAGES_MAX),
        }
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
        if head.method == Method::POST {
            self.site.check_origin(&head.headers)?;
        }
        let login =
            Login { site: &self.site, sessions: &self.sessions, headers: &head.headers, from };
        let query = head.uri.query().unwrap_or_default();
        let route = Route::of(&head.method, name).ok_or_else(no_such_page)?;
        let task = match route {
            Route::LoginForm => {
                return Ok(self.to_stranger(&login::form(View::Overview, "", None)));
            }
            Route::LogIn => return self.log_in(&login, query, body).await,
            Route::LogOut => return Ok(go_with_cookie(&Link::to(View::Overview), login.log_out())),
            Route::Visit(task) => task,
        };
        let Some((caller, known_by)) = login.caller() else {
            return Ok(self.to_stranger(&login_before(task, query)));
        };
        let client = self.site.admit(caller, &head.headers)?;
        let mut params = Params::of_query(Some(query));
        // The body counts against the limit for all bodies until the change is made.
        let received;
        if task == Task::Change {
            received = self.site.receive(body).await?;
            params = with_form(params, &received.bytes)?;
        }
        let now_ms = self.site.clock.wall_ms();
        let visit = Visit { site: &self.site, history: &self.history, client, params, now_ms };
        Ok(self.perform(task, &visit, known_by).await)
    }

    async fn perform(&self, task: Task, visit: &Visit<'_>, known_by: KnownBy) -> Response {
        let mut done = None;
        let shown = match task {
            Task::Show(view) => {
                done = changes::done(visit);
                self.show(visit, view).await
            }
            Task::Export => match export::download(visit).await {
                Ok(download) => return download,
                Err(failure) => Err(failure),
            },
            Task::Change => {
                self.site.wait_for_users().await;
                match changes::make(visit).await {
                    Ok(Next::GoTo(link)) => return go_to(&link),
                    Ok(Next::Show(page)) => Ok(page),
                    Err(failure) => Err(failure),
                }
            }
        };
        let (_, diagnosis) = self.site.survey().await;
        let problems = visit.client.shown(&diagnosis.problems);
        let page = shown.unwrap_or_else(|failure| {
            let page = failed(&failure, &problems);
            let may_pass =
                page.status.is_server_error() || page.status == StatusCode::TOO_MANY_REQUESTS;
            match task {
                Task::Show(_) => page.live(may_pass),
                Task::Change => page.standing_for(Link::to(View::Overview)),
                Task::Export => page,
            }
        });
        let visitor = visitor(visit, known_by);
        let problems_count = page.problems_count.unwrap_or(problems.len());
        respond(&page, &Frame { visitor, problems_count, done, ..self.frame() })
    }

    async fn show(&self, visit: &Visit<'_>, view: View) -> Result<Page, CallFailure> {
        // These two ask no shard, so they open without a majority.
        if matches!(view, View::Overview | View::Cluster) {
            return render(visit, view).await;
        }
        let _place = self.reading_pages.try_acquire().map_err(|_| too_many_pages())?;
        let (status, _) = self.site.survey().await;
        if let Some(missing) = status.waits_for() {
            let why =
                format!("no majority of the nodes is reachable: this node waits for {missing}");
            return Err(unavailable(why));
        }
        let page = async {
            self.site.wait_for_users().await;
            render(visit, view).await
        };
        let seconds = PAGE_TIMEOUT.as_secs();
        let late = |_| unavailable(format!("no shard has answered within {seconds} s"));
        timeout(PAGE_TIMEOUT, Box::pin(page)).await.map_err(late)?
    }

    async fn log_in(
        &self,
        login: &Login<'_>,
        query: &str,
        body: Body,
    ) -> Result<Response, CallFailure> {
        let received = self.site.receive_at_most(LOGIN_BYTES_MAX, body).await?;
        let form = with_form(Params::of_query(Some(query)), &received.bytes)?;
        let view = form.get("page").and_then(View::of_word).unwrap_or(View::Overview);
        let query = form.get("query").unwrap_or_default();
        let link = Link::to(view).with_all(Params::of_query(Some(query)).iter());
        let Some(cookie) = login.log_in(&form) else {
            let page = login::form(view, query, Some("Wrong user or password."));
            return Ok(self.to_stranger(&page.standing_for(link)));
        };
        Ok(go_with_cookie(&link, cookie))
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

impl Route {
    fn of(method: &Method, name: &str) -> Option<Self> {
        let is_read = [Method::GET, Method::HEAD].contains(method);
        let is_post = method == Method::POST;
        if let Some(view) = View::of_word(name) {
            return is_read.then_some(Self::Visit(Task::Show(view)));
        }
        match Endpoint::of_word(name)? {
            Endpoint::Login if is_read => Some(Self::LoginForm),
            Endpoint::Login => is_post.then_some(Self::LogIn),
            Endpoint::Logout => is_post.then_some(Self::LogOut),
            Endpoint::Change => is_post.then_some(Self::Visit(Task::Change)),
            Endpoint::Export => is_read.then_some(Self::Visit(Task::Export)),
        }
    }
}

async fn render(visit: &Visit<'_>, view: View) -> Result<Page, CallFailure> {
    match view {
        View::Overview => Ok(pages::overview::show(visit).await),
        View::Cluster => Ok(pages::cluster::show(visit).await),
        View::Streams => pages::streams::show(visit).await,
        View::Stream => pages::stream::show(visit).await,
        View::Entry => pages::entry::show(visit).await,
        View::Scheduled => pages::scheduled::show(visit).await,
        View::Defaults => pages::defaults::show(visit).await,
        View::Groups => pages::groups::show(visit).await,
        View::Group => pages::group::show(visit).await,
        View::Jobs => pages::jobs::show(visit).await,
        View::DeadLetters => pages::dead_letters::show(visit).await,
        View::Users => pages::users::show(visit),
    }
}

/// The login page for an unauthenticated visitor who has asked for `task`. After the login a view is shown,
/// but a change is never repeated.
fn login_before(task: Task, query: &str) -> Page {
    match task {
        Task::Show(view) => login::form(view, query, None),
        Task::Export => login::form(View::Stream, query, None),
        Task::Change => {
            let notice = "You are not logged in, so nothing was changed. Log in and try again.";
            login::form(View::Overview, "", Some(notice)).standing_for(Link::to(View::Overview))
        }
    }
}

fn with_form(params: Params, body: &[u8]) -> Result<Params, CallFailure> {
    let fields_count = memchr::memchr_iter(b'&', body).count() as u64 + 1;
    checks::at_most("the number of the form's fields", fields_count, FORM_FIELDS_MAX)?;
    Ok(params.and(body))
}

fn visitor<'a>(visit: &'a Visit<'_>, known_by: KnownBy) -> Visitor<'a> {
    let caller = &visit.client.caller;
    let has_session = known_by == KnownBy::Session;
    if has_session || caller.needs_password() {
        Visitor::User { name: caller.name(), has_session }
    } else {
        Visitor::Anonymous { may_log_in: visit.site.access.has_users() }
    }
}

fn unavailable(why: String) -> CallFailure {
    CallFailure::refused(Code::Unavailable, "NO_LEADER", why)
}

fn too_many_pages() -> CallFailure {
    let why = format!("this node is preparing {READING_PAGES_MAX} pages; try again");
    CallFailure::refused(Code::ResourceExhausted, "OVERLOADED", why)
}

fn no_such_page() -> CallFailure {
    CallFailure::refused(Code::NotFound, "NO_SUCH_PATH", "there is no such page")
}

/// Renders the error page. For a server error, the page also lists the cluster's problems.
fn failed(failure: &CallFailure, problems: &[ProblemRecord]) -> Page {
    let status = counted_status_of(failure);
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

fn go_with_cookie(link: &Link, cookie: String) -> Response {
    ([(header::SET_COOKIE, cookie)], go_to(link)).into_response()
}
