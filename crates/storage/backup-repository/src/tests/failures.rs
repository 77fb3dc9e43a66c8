//! A request fails at each place of a backup and a prune, in memory and on disk.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt, PutMultipartOptions, PutOptions, PutPayload, PutResult,
};

use super::*;

type Answer<T> = object_store::Result<T>;

/// Lets one request fail.
#[derive(Clone, Debug)]
struct Failing {
    store: Arc<dyn ObjectStore>,
    requests_count: Arc<AtomicUsize>,
    failing: usize,
    /// The request takes effect, and only its reply is lost.
    is_done_anyway: bool,
}

impl Failing {
    async fn send<T>(&self, request: impl Future<Output = Answer<T>>) -> Answer<T> {
        if self.requests_count.fetch_add(1, Ordering::SeqCst) != self.failing {
            return request.await;
        }
        if self.is_done_anyway {
            drop(request.await);
        }
        Err(object_store::Error::Generic { store: "failing", source: "an injected error".into() })
    }
}

impl fmt::Display for Failing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.store.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for Failing {
    async fn put_opts(&self, at: &Path, payload: PutPayload, how: PutOptions) -> Answer<PutResult> {
        self.send(self.store.put_opts(at, payload, how)).await
    }

    async fn get_opts(&self, at: &Path, how: GetOptions) -> Answer<GetResult> {
        self.send(self.store.get_opts(at, how)).await
    }

    fn delete_stream(
        &self,
        all: BoxStream<'static, Answer<Path>>,
    ) -> BoxStream<'static, Answer<Path>> {
        let own = self.clone();
        let delete = move |at: Path| {
            let own = own.clone();
            async move { own.send(own.store.delete(&at)).await.map(|()| at) }
        };
        all.and_then(delete).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Answer<ObjectMeta>> {
        let own = self.clone();
        let listed = self.store.list(prefix);
        stream::once(async move { own.send(async { Ok(listed) }).await }).try_flatten().boxed()
    }

    async fn put_multipart_opts(
        &self,
        _: &Path,
        _: PutMultipartOptions,
    ) -> Answer<Box<dyn MultipartUpload>> {
        unreachable!("a chunk is written at once")
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> Answer<ListResult> {
        unreachable!("folders are listed whole")
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Answer<()> {
        unreachable!("nothing is copied")
    }
}

/// Returns false if the work has fewer requests.
async fn fail_once(mut repository: Repository, failing: usize, is_done_anyway: bool) -> bool {
    let random = SeededEntropy::new(0);
    let old = [shard(0..3, 8)];
    let new = [shard(2..5, 8)];
    let first = back_up(&repository, 1, &old).await.unwrap();
    let requests_count = Arc::new(AtomicUsize::new(0));
    let mut faulty = repository.clone();
    let store = faulty.objects.store;
    faulty.objects.store = Arc::new(Failing {
        store,
        requests_count: requests_count.clone(),
        failing,
        is_done_anyway,
    });
    let second = back_up(&faulty, 2, &new).await;
    let pruned = prune(&faulty, &random).await;
    let has_failed = requests_count.load(Ordering::SeqCst) > failing;
    let place = format!("request {failing}, done anyway: {is_done_anyway}");
    if repository.objects.retries || !has_failed {
        assert!(second.is_ok() && pruned.is_ok(), "{place}: {second:?} {pruned:?}");
    }

    let listed = repository.list().await.unwrap().backups;
    assert!(!listed.is_empty() && second.iter().all(|it| listed.contains(it)), "{place}");
    for backup in &listed {
        let expected = flat(if *backup == first { &old } else { &new });
        assert_eq!(restored(&repository, backup).await.unwrap(), expected, "{place}");
    }
    // Nothing that the failure has left stays for good.
    repository.abandoned_after = Duration::ZERO;
    let third = back_up(&repository, 3, &[shard([9], 8)]).await.unwrap();
    prune(&repository, &random).await.unwrap();
    assert_eq!(stored_bytes(&repository).await, third.totals.uploaded_bytes, "{place}");
    has_failed
}

#[tokio::test(start_paused = true)]
async fn a_bucket_outlasts_an_error_at_any_request() {
    for is_done_anyway in [false, true] {
        let mut failing = 0;
        while fail_once(in_memory(), failing, is_done_anyway).await {
            failing += 1;
        }
        assert!(failing > 20, "{failing}");
    }
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn an_error_at_any_request_to_a_directory_harms_no_backup() {
    for is_done_anyway in [false, true] {
        for failing in 0.. {
            let dir = tempfile::tempdir().unwrap();
            Repository::prepare_directory(dir.path()).unwrap();
            let location = Location::Directory(dir.path().to_owned());
            let repository = Repository::open(&location, [], |_| ()).unwrap();
            if !fail_once(repository, failing, is_done_anyway).await {
                assert!(failing > 20, "{failing}");
                break;
            }
        }
    }
}
