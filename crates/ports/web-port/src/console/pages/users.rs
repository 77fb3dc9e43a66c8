//! The users and their rights.

use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::rights::Operation;

use crate::console::view::layout::Page;
use crate::console::view::routes::View;
use crate::console::view::table::{Column, table};
use crate::console::view::{names, parts};
use crate::console::visit::Visit;

const COLUMNS: [Column; 3] = [Column::text("User"), Column::text("Login"), Column::text("Rights")];

pub(crate) fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    visit.client.doing(Operation::ListUsers)?;
    let access = &visit.site.access;
    let rows = access.all().into_iter().map(|login| {
        let flags = access.with_passwords(&login).flags();
        row(&login.name, &flags, &login.user)
    });
    let text = "Users are those of Redis's ACL. This one can look, and change nothing:";
    let command =
        format!("{} ACL SETUSER viewer on '>PASSWORD' '~*' +@read +info", visit.redis_cli());
    let body = html! {
        section.card aria-label="Users" { (table(&COLUMNS, rows)) }
        (parts::card("add", "Add a user", parts::empty(text, Some(command))))
    };
    Ok(Page::new(View::Users, "Users", body))
}

fn row(name: &[u8], flags: &[&str], user: &acl::User) -> Markup {
    html! {
        td { (names::shown(name)) }
        td {
            @if flags.contains(&"off") {
                span.tag { "turned off" }
            } @else if flags.contains(&"nopass") {
                span.tag.warn { "no password" }
            } @else {
                span.tag.good { "password" }
            }
        }
        td.name { (names::text(&rights(user))) }
    }
}

/// The rules of a user, without its flags and the hashes of its passwords, which come first.
fn rights(user: &acl::User) -> Vec<u8> {
    let skipped = user.flags().len() + user.hashes().len();
    user.rules()[skipped..].join(&b' ')
}
