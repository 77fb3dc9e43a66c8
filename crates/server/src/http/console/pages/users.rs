//! The users and their rights.

use maud::html;

use crate::http::console::view::layout::Page;
use crate::http::console::view::routes::View;
use crate::http::console::view::{names, parts};
use crate::http::console::visit::Visit;
use crate::service::failure::CallFailure;
use crate::service::rights::Operation;

pub(crate) fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    visit.client.doing(Operation::ListUsers)?;
    let access = &visit.site.access;
    let rows = html! {
        @for login in access.all() {
            @let flags = access.with_passwords(&login).flags();
            tr {
                td { (names::shown(&login.name)) }
                td {
                    @if flags.contains(&"off") { span.tag { "turned off" } }
                    @else if flags.contains(&"nopass") { span.tag.warn { "no password" } }
                    @else { span.tag.good { "password" } }
                }
                td.name { (names::text(&rights(&login.user))) }
            }
        }
    };
    let command =
        format!("{} ACL SETUSER viewer on '>PASSWORD' '~*' +@read +info", visit.redis_cli());
    let body = html! {
        section.card aria-label="Users" { (parts::table(&["User", "Login", "Rights"], rows)) }
        (parts::empty("Users are those of Redis's ACL. This adds one who can look, and change nothing:", Some(command)))
    };
    Ok(Page::new(View::Users, "Users", body))
}

/// The rules of a user, without its flags and the hashes of its passwords.
fn rights(user: &acl::User) -> Vec<u8> {
    user.rules()[user.flags().len() + user.hashes().len()..].join(&b' ')
}
