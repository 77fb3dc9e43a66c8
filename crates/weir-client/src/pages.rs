//! Lists that a node returns page by page, and the names in them.

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use crate::Error;

/// The items of all pages. `page` gets a page token, and returns the items and the next token.
pub(crate) fn items<M, T, F>(
    page: impl Fn(Bytes) -> F + Send + 'static,
) -> BoxStream<'static, Result<T, Error>>
where
    M: Into<T> + Send + 'static,
    T: Send + 'static,
    F: Future<Output = Result<(Vec<M>, Bytes), Error>> + Send + 'static,
{
    let pages = stream::try_unfold(Some(Bytes::new()), move |token| {
        let page = token.map(&page);
        async move {
            let Some(page) = page else { return Ok::<_, Error>(None) };
            let (items, next) = page.await?;
            let items = stream::iter(items).map(|item| Ok(item.into()));
            Ok(Some((items, Some(next).filter(|next| !next.is_empty()))))
        }
    });
    pages.try_flatten().boxed()
}

/// Takes a name from a response's text field, or from its bytes field if the text is empty.
pub(crate) fn name(text: String, bytes: Bytes) -> Bytes {
    if text.is_empty() { bytes } else { text.into() }
}
