//! Copies hashes, sets, sorted sets and lists with their times to live, one whole collection at a time.
//! They are chosen by a pattern, as strings are.

use std::collections::BTreeMap;

use backup_format::{COLLECTIONS_BYTES_MAX, ELEMENT_OVERHEAD_BYTES};
use bytes::Bytes;
use resp::Value;

use super::cursor::PAGE_ITEMS_MAX;
use super::error::ImportError;
use super::progress::{Observer, Omission, Step};
use super::reply;
use super::server::{Request, Server, request, word};
use super::values::NO_EXPIRY;

/// The number of list items read per request. A page must fit into one reply of Weir even if every item has the
/// maximum size.
const LIST_PAGE_ITEMS: usize = 30;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CollectionType {
    Hash,
    Set,
    SortedSet,
    List,
}

/// The value or score of each element by its name; empty in a set. The name of a list's item is its
/// index, with zeros before it so that the names are sorted as the items are.
type Elements = BTreeMap<Bytes, Bytes>;

impl CollectionType {
    pub(super) const ALL: [Self; 4] = [Self::Hash, Self::Set, Self::SortedSet, Self::List];

    /// As TYPE returns it.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Hash => "hash",
            Self::Set => "set",
            Self::SortedSet => "zset",
            Self::List => "list",
        }
    }

    /// Makes the target's collection equal to the source's, and reads it back. Unless it `replaces`, it
    /// only adds elements, which continues an interrupted copy. Returns `false` if the source's
    /// collection is gone meanwhile.
    pub(super) async fn copy(
        self,
        source: &mut Server,
        target: &mut Server,
        key: &[u8],
        replaces: bool,
        observer: Observer<'_>,
    ) -> Result<bool, ImportError> {
        let original = self.read(source, key).await?;
        let left_ms = source.query(&[b"PTTL", key], reply::integer).await?;
        let expiry = match left_ms {
            _ if original.is_empty() => return Ok(false),
            NO_EXPIRY => request(&[b"PERSIST", key]),
            1.. => request(&[b"PEXPIRE", key, &word(left_ms)]),
            _ => return Ok(false),
        };
        if self == Self::Hash && has_expiring_field(source, key, &original).await? {
            observer(Step::Omitted(Omission::FieldExpiry, key));
        }
        let of_type = target.query(&[b"TYPE", key], reply::bytes).await?;
        if of_type != "none" && of_type != self.name() {
            return Err(ImportError::CollectionOfOtherType { key: key.to_vec() });
        }
        let earlier = self.read(target, key).await?;
        if !replaces && earlier.iter().any(|(name, content)| original.get(name) != Some(content)) {
            return Err(ImportError::CollectionExists { key: key.to_vec() });
        }
        let mut requests = self.changes(key, &earlier, &original);
        requests.push(expiry);
        for page in requests.chunks(PAGE_ITEMS_MAX) {
            target.call_all(page).await?;
        }
        match self.read(target, key).await? {
            copy if copy == original => Ok(true),
            copy if copy.is_empty() && left_ms != NO_EXPIRY => Ok(false),
            _ => Err(ImportError::CollectionChanged { key: key.to_vec() }),
        }
    }

    /// The requests that turn the `earlier` elements into the `wanted` ones.
    fn changes(self, key: &[u8], earlier: &Elements, wanted: &Elements) -> Vec<Request> {
        let surplus = earlier.keys().filter(|name| !wanted.contains_key(*name));
        let removals = surplus.map(|name| match self {
            Self::Hash => request(&[b"HDEL", key, name]),
            Self::Set => request(&[b"SREM", key, name]),
            Self::SortedSet => request(&[b"ZREM", key, name]),
            Self::List => request(&[b"RPOP", key]),
        });
        let indexed = wanted.iter().enumerate();
        let differing = indexed.filter(|(_, (name, content))| earlier.get(*name) != Some(content));
        let puts = differing.map(|(index, (name, content))| match self {
            Self::Hash => request(&[b"HSET", key, name, content]),
            Self::Set => request(&[b"SADD", key, name]),
            Self::SortedSet => request(&[b"ZADD", key, content, name]),
            Self::List if index < earlier.len() => request(&[b"LSET", key, &word(index), content]),
            Self::List => request(&[b"RPUSH", key, content]),
        });
        removals.chain(puts).collect()
    }

    /// Reads page by page, so that a large collection doesn't hold up its server.
    async fn read(self, server: &mut Server, key: &[u8]) -> Result<Elements, ImportError> {
        let mut elements = Elements::new();
        let mut bytes = 0;
        let mut cursor = Some(word(0));
        while let Some(from) = cursor {
            let (next, found) = self.read_page(server, key, &from, elements.len()).await?;
            bytes += found.iter().map(Bytes::len).sum::<usize>();
            if bytes + elements.len() * ELEMENT_OVERHEAD_BYTES > COLLECTIONS_BYTES_MAX {
                return Err(ImportError::CollectionTooLarge { key: key.to_vec() });
            }
            let mut found = found.into_iter();
            while let Some(first) = found.next() {
                let (name, content) = match self {
                    Self::Hash => (first, found.next()),
                    Self::Set => (first, None),
                    Self::SortedSet => (first, found.next().map(canonical_score)),
                    Self::List => (format!("{:020}", elements.len()).into(), Some(first)),
                };
                elements.insert(name, content.unwrap_or_default());
            }
            cursor = next;
        }
        Ok(elements)
    }

    /// The next cursor, unless this page is the last, and the page's texts. A list has no scan, so its
    /// page begins at the index `read_count`, and its cursor only says that another page may follow.
    async fn read_page(
        self,
        server: &mut Server,
        key: &[u8],
        cursor: &Bytes,
        read_count: usize,
    ) -> Result<(Option<Bytes>, Vec<Bytes>), ImportError> {
        let scan: &[u8] = match self {
            Self::Hash => b"HSCAN",
            Self::Set => b"SSCAN",
            Self::SortedSet => b"ZSCAN",
            Self::List => {
                let last = word(read_count + LIST_PAGE_ITEMS - 1);
                let words = [b"LRANGE", key, &word(read_count), &last];
                let texts = |page: &Value| reply::items(page)?.iter().map(reply::bytes).collect();
                let items: Vec<Bytes> = server.query(&words, texts).await?;
                return Ok(((items.len() == LIST_PAGE_ITEMS).then_some(last), items));
            }
        };
        let words = [scan, key, cursor, b"COUNT", &word(PAGE_ITEMS_MAX)];
        let (next, found) = server.query(&words, reply::scanned).await?;
        Ok((Some(next).filter(|next| next != "0"), found))
    }
}

/// Whether one of these fields of a hash has a time to live. A server without `HPTTL` has none.
async fn has_expiring_field(
    server: &mut Server,
    key: &[u8],
    fields: &Elements,
) -> Result<bool, ImportError> {
    let names = Vec::from_iter(fields.keys().map(|name| &name[..]));
    for page in names.chunks(PAGE_ITEMS_MAX) {
        let count = word(page.len());
        let words = [&[b"HPTTL", key, b"FIELDS", &count], page].concat();
        let Some(times) = server.try_call(&words).await? else { return Ok(false) };
        if reply::items(&times).unwrap_or_default().iter().any(|it| it.as_integer() >= Some(0)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Versions of Redis write the same score with different digits, and Weir has no negative zero.
fn canonical_score(text: Bytes) -> Bytes {
    let score = std::str::from_utf8(&text).ok().and_then(|text| text.parse::<f64>().ok());
    score.map_or(text, |score| format!("{:e}", score + 0.0).into())
}
