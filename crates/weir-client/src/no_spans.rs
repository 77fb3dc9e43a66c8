//! Takes the place of `spans.rs` without the feature `opentelemetry`.

use crate::entry::Fields;
use crate::{Entry, Error, Verdict};

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tracing;

pub(crate) struct Span;

impl Tracing {
    pub(crate) fn sending<'a>(self, _: &[u8], _: impl IntoIterator<Item = &'a mut Fields>) -> Span {
        Span
    }

    pub(crate) fn sending_repeatedly(self, _: &[u8], _: &mut Fields) -> Span {
        Span
    }

    pub(crate) fn processing(self, _: &[u8], _: &[u8], _: &Entry, _: u64) -> Span {
        Span
    }

    pub(crate) fn processing_batch<'a>(
        self,
        _: &[u8],
        _: &[u8],
        _: impl ExactSizeIterator<Item = &'a Entry>,
    ) -> Span {
        Span
    }
}

impl Span {
    pub(crate) fn end<T>(self, result: Result<T, Error>) -> Result<T, Error> {
        result
    }

    pub(crate) async fn around(self, handler: impl Future<Output = Verdict>) -> Verdict {
        handler.await
    }
}
