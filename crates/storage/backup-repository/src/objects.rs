//! Sends requests to a bucket or a directory, with retries. Every request is safe to repeat. Nothing
//! here knows what an object contains.

use std::error::Error as _;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, PutResult};

use crate::error::Error;

/// How many requests to the object store one operation has in flight at once.
pub(crate) const PARALLEL_REQUESTS: usize = 8;

/// The pause before the first retry. It doubles up to [`PAUSE_MAX`].
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(15);

/// The most attempts for one request. The pauses between them add up to 85 s, which outlasts the restart of a
/// server.
const ATTEMPTS_MAX: u32 = 13;

/// The most objects that S3 deletes in one request.
const DELETED_AT_ONCE: usize = 1000;

/// The text in an `object_store` error that indicates a request to the wrong region.
const REDIRECT: &str = "redirect without LOCATION";

/// The text in a rustls error that indicates that the server replied in plain HTTP.
const NO_TLS: &str = "InvalidContentType";

/// An object in a folder.
pub(crate) struct Listed {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// When the object was written, in milliseconds by the object store's clock.
    pub(crate) written_ms: i64,
}

/// Access to the objects of one backup repository, in a bucket or a directory.
#[derive(Clone)]
pub(crate) struct Objects {
    pub(crate) store: Arc<dyn ObjectStore>,
    /// The client for servers that refuse uploads with checksums; `None` for a directory.
    pub(crate) fallback: Option<Arc<Fallback>>,
    /// Whether failed requests are retried. False for a directory, whose errors are not temporary.
    pub(crate) retries: bool,
    /// Tells the user of a delay.
    pub(crate) note: fn(&str),
}

/// A second S3 client, for servers that refuse uploads with a checksum. Uploads normally have a
/// checksum, because a bucket with Object Lock demands it.
pub(crate) struct Fallback {
    without_checksums: Arc<dyn ObjectStore>,
    is_needed: AtomicBool,
}

impl Fallback {
    pub(crate) fn to(without_checksums: Arc<dyn ObjectStore>) -> Arc<Self> {
        Arc::new(Self { without_checksums, is_needed: AtomicBool::new(false) })
    }

    async fn put(
        &self,
        store: &dyn ObjectStore,
        path: &Path,
        content: &Bytes,
    ) -> object_store::Result<PutResult> {
        if !self.is_needed.load(Ordering::Relaxed) {
            match store.put(path, content.clone().into()).await {
                Err(error)
                    if matches!(status_of(&error), Some(400 | 501)) && names_checksum(&error) => {}
                result => return result,
            }
        }
        let put = self.without_checksums.put(path, content.clone().into()).await?;
        self.is_needed.store(true, Ordering::Relaxed);
        Ok(put)
    }
}

fn names_checksum(error: &object_store::Error) -> bool {
    error.to_string().to_lowercase().contains("checksum")
}

impl Objects {
    pub(crate) async fn put(&self, name: &str, content: Bytes) -> Result<(), Error> {
        let path = Path::from(name);
        let put = || async {
            match &self.fallback {
                Some(fallback) => fallback.put(&*self.store, &path, &content).await,
                None => self.store.put(&path, content.clone().into()).await,
            }
        };
        self.send("write", name, put).await.map(drop)
    }

    /// Reads a whole object; `None` if the object is missing.
    pub(crate) async fn get(&self, name: &str) -> Result<Option<Bytes>, Error> {
        let path = Path::from(name);
        let get = || async { self.store.get(&path).await?.bytes().await };
        self.send("read", name, || if_present(get())).await
    }

    /// Reads a range of an object's bytes; `None` if the object is missing.
    pub(crate) async fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> Result<Option<Bytes>, Error> {
        let path = Path::from(name);
        self.send("read", name, || if_present(self.store.get_range(&path, range.clone()))).await
    }

    /// When an object was written, by the store's clock; `None` if it is missing.
    pub(crate) async fn written_ms(&self, name: &str) -> Result<Option<i64>, Error> {
        let path = Path::from(name);
        let found = self.send("read", name, || if_present(self.store.head(&path))).await?;
        Ok(found.map(|meta| meta.last_modified.timestamp_millis()))
    }

    /// The objects in a folder, without those in folders below it.
    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<Listed>, Error> {
        let path = Path::from(folder);
        let listed = |meta: ObjectMeta| {
            let name = meta.location.as_ref().strip_prefix(folder)?.strip_prefix('/')?;
            (!name.contains('/')).then(|| Listed {
                name: name.to_owned(),
                bytes: meta.size,
                written_ms: meta.last_modified.timestamp_millis(),
            })
        };
        let list = || {
            let all = self.store.list(Some(&path));
            all.try_filter_map(|meta| std::future::ready(Ok(listed(meta)))).try_collect()
        };
        self.send("list", folder, list).await
    }

    /// Deletes objects, of which some may be missing.
    pub(crate) async fn delete(&self, names: &[String]) -> Result<(), Error> {
        for names in names.chunks(DELETED_AT_ONCE) {
            let delete = || async {
                let paths: Vec<_> = names.iter().map(|name| Ok(Path::from(&**name))).collect();
                let mut results = self.store.delete_stream(stream::iter(paths).boxed());
                while let Some(result) = results.next().await {
                    if_present(std::future::ready(result)).await?;
                }
                Ok(())
            };
            self.send("delete", &names[0], delete).await?;
        }
        Ok(())
    }

    async fn send<T, F: Future<Output = object_store::Result<T>>>(
        &self,
        verb: &str,
        name: &str,
        request: impl Fn() -> F,
    ) -> Result<T, Error> {
        let mut pause = PAUSE_FIRST;
        let mut attempt = 1;
        loop {
            let error = match request().await {
                Ok(reply) => return Ok(reply),
                Err(error) => error,
            };
            let action = format!("{verb} {name}");
            let cause = cause(&error);
            if self.retries && is_refusal(&error) {
                return Err(Error::Refused { action, cause });
            }
            if !self.retries || attempt == ATTEMPTS_MAX {
                return Err(Error::Failed { action, cause });
            }
            attempt += 1;
            (self.note)(&format!("cannot {action}: {cause}; attempt {attempt} of {ATTEMPTS_MAX}"));
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }
}

async fn if_present<T>(
    request: impl Future<Output = object_store::Result<T>>,
) -> object_store::Result<Option<T>> {
    match request.await {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        result => result.map(Some),
    }
}

/// Parses the HTTP status code from an error's message. For most responses, `object_store` provides the code
/// nowhere else.
fn status_of(error: &object_store::Error) -> Option<u16> {
    error.to_string().split_once("status code: ")?.1.get(..3)?.parse().ok()
}

/// Whether the error is permanent, so that a retry would fail in the same way.
fn is_refusal(error: &object_store::Error) -> bool {
    let text = error.to_string();
    match status_of(error) {
        Some(408 | 409 | 429) => false,
        // S3 answers 400 if an upload stalls.
        Some(300..500) => !matches!(element(&text, "Code"), Some("RequestTimeout")),
        Some(_) => false,
        None => {
            let root = root_cause(error);
            text.contains(REDIRECT)
                || root.contains(NO_TLS)
                || root.contains("invalid peer certificate")
                || root.contains("URL scheme")
        }
    }
}

/// Why a request failed, in few words.
pub(crate) fn cause(error: &object_store::Error) -> String {
    let text = error.to_string();
    let root = root_cause(error);
    match (element(&text, "Code"), element(&text, "Message")) {
        (Some(code), Some(message)) => format!("{code}: {}", message.trim_end_matches('.')),
        _ if text.contains(REDIRECT) => "the bucket is in another region: set AWS_REGION".into(),
        _ if root.contains(NO_TLS) => "the server has no TLS: write http:// in its endpoint".into(),
        _ => root.lines().next().unwrap_or_default().trim_end_matches([':', ' ']).to_owned(),
    }
}

fn root_cause(error: &object_store::Error) -> String {
    let sources = std::iter::successors(error.source(), |&source| source.source());
    sources.last().map_or_else(|| error.to_string(), ToString::to_string)
}

/// The text of an element in the XML of an error.
fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    rest.split_once('<').map(|(content, _)| content)
}
