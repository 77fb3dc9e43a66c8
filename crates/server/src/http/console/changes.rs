//! The changes that forms ask for. Each becomes a [`Change`]; one that destroys something has a
//! question, and is made only once that is confirmed.

use axum::http::StatusCode;
use base::{EntryId, NodeId};
use bytes::Bytes;
use futures::future::try_join_all;
use maud::html;
use shards::MemberChange;
use streams::Texts;
use streams::command::{Add, Command, GroupStart, Keep, Nack, NackMode, References, Trim};
use streams::policy::{Policy, Retention};
use streams::reply::{Deleted, Entry, Reply};

use super::view::layout::Page;
use super::view::link::Link;
use super::view::routes::{Action, Done, Endpoint, View};
use super::view::{names, parts, sentences, units};
use super::visit::Visit;
use crate::http::params::Params;
use crate::service::append::{self, Entries};
use crate::service::checks::{self, StatedPolicy};
use crate::service::failure::CallFailure;
use crate::service::limits::ITEMS_MAX;
use crate::service::members::NodeMembers;
use crate::service::rights::Operation;

/// What the browser gets for a form.
pub(super) enum Next {
    Show(Page),
    GoTo(Link),
}

struct Change {
    operation: Operation,
    command: Command,
    /// What the change will destroy, if anything.
    question: Option<String>,
    /// The page to show afterwards, and the word for [`done`].
    back: Link,
    done: Done,
}

pub(super) async fn make(visit: &Visit<'_>, action: Action) -> Result<Next, CallFailure> {
    let change = match action {
        Action::Drain | Action::Undrain => return drain(visit, action == Action::Drain).await,
        Action::Append | Action::Resend => return append(visit, action == Action::Resend).await,
        Action::CreateStream | Action::CreateGroup => create(visit)?,
        Action::SetRetention | Action::Trim | Action::DeleteStream => of_stream(visit, action)?,
        Action::DeleteEntries | Action::Discard | Action::Redrive => of_entries(visit, action)?,
        Action::SetPolicy | Action::Seek | Action::DeleteConsumer => of_group(visit, action)?,
        Action::Requeue | Action::Acknowledge => of_pending(visit, action == Action::Requeue)?,
        Action::RedriveAll | Action::DiscardAll => return super::bulk::step(visit, action).await,
    };
    let Change { operation, command, question, back, done } = change;
    let backend = visit.client.doing(operation)?;
    if let Some(page) = question.and_then(|question| confirmation(visit, &question, &back)) {
        return Ok(Next::Show(page));
    }
    let reply = backend.write(command, None).await.map_err(|failure| match failure.reason() {
        "LAST_ID_DIFFERS" => CallFailure::invalid("STREAM_EXISTS", "the stream exists already"),
        "GROUP_EXISTS" => CallFailure::invalid("GROUP_EXISTS", "the group exists already"),
        _ => failure,
    });
    let (count, kept) = counts(&reply?);
    Ok(Next::GoTo(back.with("done", done.word()).with("count", count).with("kept", kept)))
}

/// How many things a command has changed, and how many dead letters it has had to leave.
pub(super) fn counts(reply: &Reply<Entry>) -> (u64, u64) {
    let of = |all: &[Deleted], outcome| all.iter().filter(|it| **it == outcome).count() as u64;
    match reply {
        Reply::Count(count) => (*count, 0),
        Reply::Deleted(all) => (of(all, Deleted::Done), of(all, Deleted::Kept)),
        _ => (1, 0),
    }
}

/// The sentence for the change that has led to a page. A URL names it, and can't choose its words.
pub(super) fn done(params: &Params) -> Option<String> {
    let [count, kept] =
        ["count", "kept"].map(|name| params.number(name).ok().flatten().unwrap_or(0));
    let entries = units::entries(count);
    Some(match Done::of_word(params.get("done")?)? {
        Done::Appended => format!("Appended {entries}."),
        Done::Removed => format!("Removed {entries}."),
        Done::Requeued => format!("Requeued {entries}."),
        Done::Acknowledged => format!("Acknowledged {entries}."),
        Done::Redriven if kept == 0 => format!("Redrove {entries}."),
        Done::Redriven => format!(
            "Redrove {entries}. Left {}, whose entry or group no longer exists.",
            units::count(kept)
        ),
        Done::Created => "Created.".to_owned(),
        Done::Saved => "Saved.".to_owned(),
        Done::Deleted => "Deleted.".to_owned(),
        Done::Dismissed => "Removed the consumer.".to_owned(),
    })
}

/// The page that asks, and then repeats the form; `None` if the form is that repetition.
pub(super) fn confirmation(visit: &Visit<'_>, question: &str, back: &Link) -> Option<Page> {
    let repeated = visit
        .params
        .iter()
        .fold(Link::endpoint(Endpoint::Change), |link, (name, value)| link.with(name, value));
    let body = html! {
        form.card.narrow method="post" action="./change" {
            p { (question) }
            (parts::hidden(&repeated.with("confirmed", 1)))
            div.actions { button.danger { "Confirm" } a.button href=(back) { "Cancel" } }
        }
    };
    let mut page = Page::apart("Are you sure?", body);
    // A script that posts a form must not take the question for a success.
    page.status = StatusCode::ACCEPTED;
    (!visit.params.has("confirmed")).then_some(page)
}

async fn drain(visit: &Visit<'_>, drains: bool) -> Result<Next, CallFailure> {
    let node = NodeId(visit.params.number("node")?.unwrap_or(0));
    let backend = visit.client.doing(Operation::ChangeNodes)?;
    let back = Link::to(View::Cluster);
    let question = format!(
        "Drain node {node}? It gives up its leaderships, and its shards where other nodes can take them."
    );
    if let Some(page) = confirmation(visit, &question, &back).filter(|_| drains) {
        return Ok(Next::Show(page));
    }
    let change = if drains { MemberChange::Drain(node) } else { MemberChange::Undrain(node) };
    backend.permit.change_nodes(&NodeMembers(visit.site.node.clone()), change).await?;
    Ok(Next::GoTo(back.with("done", Done::Saved.word())))
}

async fn append(visit: &Visit<'_>, is_copy: bool) -> Result<Next, CallFailure> {
    let key = visit.name("key")?;
    let backend = visit.client.doing(Operation::Append)?;
    let entries = if is_copy {
        let id = visit.selected()?[0];
        let question =
            format!("Append a copy of entry {id} to {}? Every group gets it.", names::short(&key));
        if let Some(page) = confirmation(visit, &question, &Link::entry(&key, id)) {
            return Ok(Next::Show(page));
        }
        Vec::from_iter(visit.client.doing(Operation::Range)?.entry(&key, id).await?)
    } else {
        let json = visit.params.get("fields").unwrap_or_default();
        Entries::of_json(json.as_bytes(), visit.site.settings.entry_bytes_max)?.all
    };
    let is_list = entries.len() > 1;
    let ids = try_join_all(append::propose(&backend, &key, entries, None)).await;
    let ids = ids.map_err(|failure| if is_list { failure.after_changes() } else { failure })?;
    Ok(Next::GoTo(Link::stream(&key).with("done", Done::Appended.word()).with("count", ids.len())))
}

fn create(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    if key.is_empty() {
        return Err(CallFailure::invalid("NO_STREAM", "the stream needs a name"));
    }
    let back = Link::stream(&key);
    let (operation, command) = match visit.params.get("group").map(names::bytes) {
        Some(group) => {
            let start = if visit.params.has("end") {
                GroupStart::Last
            } else {
                GroupStart::After(EntryId::MIN)
            };
            (
                Operation::CreateGroup,
                Command::GroupCreate { key, group, start, make_stream: true, entries_read: None },
            )
        }
        // As in Redis, an entry that is trimmed at once. The condition protects a stream that exists.
        None => {
            let add = Add {
                key,
                fields: Texts::of(["", ""]),
                trim: Some(exact(Keep::Newest(0))),
                ..Add::default()
            };
            (Operation::Append, Command::AddIfLast { last_id: EntryId::MIN, add })
        }
    };
    Ok(Change { operation, command, question: None, back, done: Done::Created })
}

fn exact(keep: Keep) -> Trim {
    Trim { keep, approximate: false, limit: None, references: References::Keep }
}

fn of_stream(visit: &Visit<'_>, action: Action) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let name = names::short(&key);
    let back = Link::stream(&key);
    let length = visit.params.number("length")?;
    Ok(match action {
        Action::SetRetention => {
            let age_ms =
                visit.params.get("age").map(|it| units::parse_ms("age", it)).transpose()?;
            let bytes =
                visit.params.get("size").map(|it| units::parse_bytes("size", it)).transpose()?;
            let [age_ms, bytes, entries] =
                [age_ms, bytes, length].map(|limit| limit.filter(|it| *it > 0));
            let kept = Retention { age_ms, bytes, entries };
            let question = format!(
                "Let {name} keep {}? Entries beyond that are removed for good.",
                sentences::retention(kept)
            );
            // For the command, 0 removes a limit.
            let [age_ms, bytes, entries] = [age_ms, bytes, entries].map(|limit| limit.or(Some(0)));
            let changes = Retention { age_ms, bytes, entries };
            let command = Command::SetRetention { key, changes, duration_ms: None, ids_max: None };
            let question = (kept != Retention::default()).then_some(question);
            Change {
                operation: Operation::SetRetention,
                command,
                question,
                back,
                done: Done::Saved,
            }
        }
        Action::Trim => {
            let (keep, which) = match (length, visit.place("before")?) {
                (Some(count), None) => {
                    (Keep::Newest(count), format!("but the newest {}", units::count(count)))
                }
                (None, Some(id)) => (Keep::From(id), format!("before {}", place(id))),
                _ => return Err(CallFailure::invalid("NO_KEEP", "fill in one of the two fields")),
            };
            let question = Some(format!(
                "Remove all entries of {name} {which}, also those that groups have not handled?"
            ));
            Change {
                operation: Operation::Trim,
                command: Command::Trim { key, trim: exact(keep) },
                question,
                back,
                done: Done::Removed,
            }
        }
        _ => Change {
            operation: Operation::DeleteStream,
            command: Command::Remove { keys: vec![key] },
            question: Some(format!(
                "Delete {name}, with all its entries and groups? Only a backup brings it back."
            )),
            back: Link::to(View::Streams),
            done: Done::Deleted,
        },
    })
}

/// An id, with its time if it has one.
fn place(id: EntryId) -> String {
    match units::time(id.ms) {
        time if time.is_empty() => id.to_string(),
        time => format!("{id} ({time} UTC)"),
    }
}

fn selected(visit: &Visit<'_>) -> Result<Vec<EntryId>, CallFailure> {
    let ids = visit.selected()?;
    checks::at_most("the number of ids", ids.len() as u64, ITEMS_MAX.into())?;
    Ok(ids)
}

fn of_entries(visit: &Visit<'_>, action: Action) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let ids = selected(visit)?;
    let back = if action == Action::DeleteEntries {
        Link::stream(&key)
    } else {
        visit.filtered(Link::dead_letters(&key))
    };
    if action == Action::Redrive {
        let command = Command::Redrive { key, ids, add_missing: visit.params.has("add_missing") };
        return Ok(Change {
            operation: Operation::Redrive,
            command,
            question: None,
            back,
            done: Done::Redriven,
        });
    }
    let question = Some(format!(
        "Delete {} of {} for good?",
        units::entries(ids.len() as u64),
        names::short(&key)
    ));
    Ok(Change {
        operation: Operation::DeleteEntries,
        command: Command::Delete { key, ids },
        question,
        back,
        done: Done::Removed,
    })
}

fn of_group(visit: &Visit<'_>, action: Action) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let group = visit.name("group")?;
    let name = names::short(&group);
    let back = Link::group(&key, &group);
    Ok(match action {
        Action::SetPolicy => {
            let policy = Some(policy(visit)?).filter(|it| **it != Policy::default());
            let question = policy.is_none().then(|| {
                format!("Remove the policy of {name}? Nothing is then delivered again by itself.")
            });
            Change {
                operation: Operation::SetPolicy,
                command: Command::SetPolicy { key, group, policy },
                question,
                back,
                done: Done::Saved,
            }
        }
        Action::Seek => {
            let (start, place) = match visit.params.get("to").unwrap_or_default().trim() {
                "start" => (GroupStart::After(EntryId::MIN), "the first entry".to_owned()),
                "end" => (GroupStart::Last, "the next new entry".to_owned()),
                text => {
                    let id = units::parse_place("to", text, visit.now_ms)?;
                    (GroupStart::After(id.previous().unwrap_or(id)), place(id))
                }
            };
            let question = format!(
                "Let {name} go on from {place}? It skips earlier entries, and gets later ones even if it has had them."
            );
            let command = Command::GroupSetId { key, group, start, entries_read: None };
            Change {
                operation: Operation::SeekGroup,
                command,
                question: Some(question),
                back,
                done: Done::Saved,
            }
        }
        _ => {
            let consumer = visit.name("consumer")?;
            let question = format!(
                "Remove the consumer {}? If {name} has a policy, its pending entries go to other consumers. If not, they are never delivered again.",
                names::short(&consumer)
            );
            let command = Command::ConsumerDelete { key, group, consumer };
            Change {
                operation: Operation::DeleteConsumer,
                command,
                question: Some(question),
                back,
                done: Done::Deleted,
            }
        }
    })
}

fn policy(visit: &Visit<'_>) -> Result<Box<Policy>, CallFailure> {
    let params = &visit.params;
    let steps = params.get("backoff").into_iter().flat_map(|text| text.split(','));
    let stated = StatedPolicy {
        ack_wait_ms: params.get("ack_wait").map_or(Ok(0), |it| units::parse_ms("ack_wait", it))?,
        backoff_ms: steps.map(|it| units::parse_ms("backoff", it)).collect::<Result<_, _>>()?,
        deliveries_max: params.number("deliveries_max")?.unwrap_or(0),
        dead_letter_key: params.get("dead_letter_stream").map_or_else(Bytes::new, names::bytes),
        protect: params.has("protect"),
    };
    stated.checked()
}

fn of_pending(visit: &Visit<'_>, is_requeue: bool) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let group = visit.name("group")?;
    let ids = selected(visit)?;
    let back = Link::group(&key, &group);
    if is_requeue {
        let nack =
            Nack { key, group, mode: NackMode::Silent, ids, deliveries: Some(0), force: false };
        let command = Command::NackFor { nack, delay_ms: 0 };
        return Ok(Change {
            operation: Operation::Requeue,
            command,
            question: None,
            back,
            done: Done::Requeued,
        });
    }
    let question = format!(
        "Acknowledge {}? No consumer of {} gets them again.",
        units::entries(ids.len() as u64),
        names::short(&group)
    );
    let command = Command::Ack { key, group, ids };
    Ok(Change {
        operation: Operation::Acknowledge,
        command,
        question: Some(question),
        back,
        done: Done::Acknowledged,
    })
}
