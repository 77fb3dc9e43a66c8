//! Commands on lists. Each becomes a plan, which is carried out as for any collection.

use bytes::Bytes;

use crate::api::collection::{
    Change, CollectionEvent, CollectionRefusal, CollectionType, End, Shape, Value,
};
use crate::api::error::{Refusal, Stop};
use crate::api::list::{ListChange, MoveItem};
use crate::api::reply::Reply;
use crate::data::values::collection::{Collection, Content, size};
use crate::data::values::list::Item;
use crate::data::values::listing::{listing, one};

use super::collection::{Edit, Plan, Puts, removal};
use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// Applies LMOVE as a push and a pop. The push comes first, because only it can be refused. That
    /// order also keeps a list with one item, and its expiry, when the item is moved within the list.
    pub(super) fn move_item(&mut self, request: &MoveItem) -> Outcome {
        let MoveItem { source, source_end, target, target_end } = request;
        let list = self.state.at(self.now_ms).collection(source, CollectionType::List)?;
        let Some(item) = list.and_then(|list| list.items_from(*source_end).next()) else {
            return Ok(one(Value::Nil));
        };
        let items = vec![item.value.clone()];
        let push = ListChange::Push { end: *target_end, items, creates_list: true };
        self.change_collection(target, &Change::List(push))?;
        let pop = ListChange::Pop { end: *source_end, count: None };
        self.change_collection(source, &Change::List(pop))
    }
}

/// Works out the edit, event and reply of a list command, without changing the list. An empty `list`
/// stands for a missing key.
pub(super) fn plan(list: &Collection, change: &ListChange) -> Result<Plan, Stop> {
    Ok(match change {
        ListChange::Push { end, creates_list: false, .. } if list.len() == 0 => {
            push(list, *end, &[])
        }
        ListChange::Push { end, items, .. } => push(list, *end, items),
        ListChange::Pop { end, count } => pop(list, *end, *count)?,
        ListChange::Set { index, item } => set(list, *index, item)?,
        ListChange::Remove { item, count } => {
            let event = CollectionEvent::Removed(CollectionType::List);
            removal(names(list.items_equal_to(item, *count)), event)
        }
        ListChange::Trim { first, last } => trim(list, *first, *last),
    })
}

fn push(list: &Collection, end: End, items: &[Bytes]) -> Plan {
    let mut puts = Puts::default();
    for (item, name) in items.iter().zip(list.names_beyond(end)) {
        puts.add(&name, Content::Item(item.clone()));
    }
    let reply = Reply::Count((list.len() + items.len()) as u64);
    Plan { edit: Edit::Put(puts), event: CollectionEvent::ItemsPushed(end), reply }
}

fn pop(list: &Collection, end: End, count: Option<u64>) -> Result<Plan, CollectionRefusal> {
    let popped = || list.items_from(end).take(size(count.unwrap_or(1)));
    let mut values = popped().map(|item| Value::Text(item.value.clone()));
    let reply = match count {
        None => one(values.next().unwrap_or(Value::Nil)),
        Some(_) if list.len() == 0 => Reply::Nil,
        Some(_) => listing(Shape::List, values)?,
    };
    Ok(Plan {
        edit: Edit::Remove(names(popped())),
        event: CollectionEvent::ItemsPopped(end),
        reply,
    })
}

fn set(list: &Collection, index: i64, item: &Bytes) -> Result<Plan, Stop> {
    if list.len() == 0 {
        return Err(Refusal::NoKey.into());
    }
    let replaced = list.item_at(index).ok_or(CollectionRefusal::IndexOutOfRange)?;
    let edit = Edit::Put(Puts::of(replaced.name, Content::Item(item.clone())));
    Ok(Plan { edit, event: CollectionEvent::Put(CollectionType::List), reply: Reply::Ok })
}

fn trim(list: &Collection, first: i64, last: i64) -> Plan {
    let kept = list.ranks_between(first, last);
    let removed = list.items(0..kept.start).chain(list.items(kept.end..list.len()));
    Plan {
        edit: Edit::Remove(names(removed)),
        event: CollectionEvent::ListTrimmed,
        reply: Reply::Ok,
    }
}

fn names<'a>(items: impl Iterator<Item = Item<'a>>) -> Vec<Bytes> {
    items.map(|item| item.name.clone()).collect()
}
