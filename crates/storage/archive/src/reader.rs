//! Reads parts from files, and checks whole stripes. It returns nothing that it has not verified.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use zstd::bulk::Decompressor;

use crate::files::Files;
use crate::layout::Malformed;
use crate::layout::records::{Extent, Stripe};
use crate::layout::stripe::{self, FileOffset, Table};
use crate::numbers::Numbers;
use crate::recent::Recent;

/// Memory for the frames that were read last, whose next parts are usually read next.
const FRAMES_BYTES: usize = 2 << 20;

/// The memory overhead of one cached table.
const TABLE_OVERHEAD_BYTES: usize = 200;

/// A stripe of at most this size is read together with its table, in one read.
const SHORT_STRIPE_BYTES: u64 = 64 << 10;

/// Why parts can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Cause {
    #[error("the file is missing")]
    Missing,
    #[error("the file is cut short")]
    Cut,
    #[error("the disk cannot read it: {0}")]
    Unreadable(io::Error),
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

#[derive(Debug)]
pub(crate) enum ReadError {
    /// Parts of the extent are lost on this node: their numbers, and the cause.
    Damaged(Numbers, Cause),
    /// The operating system refused the read. The file itself may be intact.
    Refused(io::Error),
}

pub(crate) struct StripeReader {
    files: Arc<Files>,
    tables: Recent<FileOffset, Arc<Table>>,
    frames: Recent<FileOffset, Arc<Vec<u8>>>,
    /// A pool of idle decompressors. It grows to the highest number of threads that have decompressed at the
    /// same time.
    decompressors: Mutex<Vec<Decompressor<'static>>>,
}

struct StripeBytes<'a> {
    files: &'a Files,
    stripe: &'a Stripe,
    /// All bytes of the stripe, if they were read at once.
    whole: Option<Bytes>,
}

impl StripeReader {
    pub(crate) fn new(files: Arc<Files>, tables_bytes: usize) -> Self {
        Self {
            files,
            tables: Recent::new(tables_bytes),
            frames: Recent::new(FRAMES_BYTES.min(tables_bytes)),
            decompressors: Mutex::default(),
        }
    }

    /// The value of a part that the extent lists.
    pub(crate) fn read(&self, extent: &Extent, number: u64) -> Result<Bytes, ReadError> {
        let stripe = &extent.stripe;
        let mut bytes = StripeBytes { files: &self.files, stripe, whole: None };
        let all_lost = |cause| ReadError::of(cause, extent.live.clone());
        let table = self.table(extent, &mut bytes).map_err(all_lost)?;
        let found = table.find(number).ok_or(Malformed::PartMissing.into());
        let (frame, position) = found.map_err(all_lost)?;
        let content = self.content(&bytes, frame.bytes.clone());
        let value = content.and_then(|content| Ok(stripe::value_at(&content, position)?));
        value.map_err(|cause| match cause {
            Cause::Missing => all_lost(cause),
            Cause::Cut | Cause::Unreadable(_) | Cause::Malformed(_) => {
                ReadError::of(cause, table.numbers_in(&frame).within(&extent.live))
            }
        })
    }

    /// Reads an extent from the disk, whatever is cached, and verifies all checksums.
    pub(crate) fn check(&self, extent: &Extent) -> Result<(), ReadError> {
        let stripe = &extent.stripe;
        self.files.uncache(stripe.start, stripe.bytes_on_disk());
        let mut bytes = StripeBytes { files: &self.files, stripe, whole: None };
        // If that fails, frames are read one by one, so that a bad sector costs only its own.
        drop(bytes.read_whole());
        let table = read_table(extent, &bytes);
        let table = table.map_err(|cause| ReadError::of(cause, extent.live.clone()))?;
        let mut lost = Numbers::default();
        let mut first_cause = None;
        for frame in table.frames() {
            let read = bytes.get(frame.bytes.clone());
            let place = stripe.at(frame.bytes.start);
            let Err(cause) = read.and_then(|it| Ok(place.verify(&it).map(drop)?)) else { continue };
            let listed = table.numbers_in(&frame).within(&extent.live);
            if !listed.is_empty() {
                lost.insert_all(&listed);
                first_cause.get_or_insert(cause);
            }
        }
        first_cause.map_or(Ok(()), |cause| Err(ReadError::of(cause, lost)))
    }

    /// Whether the table of an extent's stripe is whole on the disk.
    pub(crate) fn has_table(&self, extent: &Extent) -> bool {
        let bytes = StripeBytes { files: &self.files, stripe: &extent.stripe, whole: None };
        read_table(extent, &bytes).is_ok()
    }

    fn table(&self, extent: &Extent, bytes: &mut StripeBytes<'_>) -> Result<Arc<Table>, Cause> {
        let stripe = &extent.stripe;
        if let Some(table) = self.tables.get(&stripe.start) {
            return Ok(table);
        }
        if stripe.bytes_on_disk() <= SHORT_STRIPE_BYTES {
            bytes.read_whole()?;
        }
        let table = Arc::new(read_table(extent, bytes)?);
        let weight = stripe.table_bytes as usize + TABLE_OVERHEAD_BYTES;
        self.tables.insert(stripe.start, table.clone(), weight);
        Ok(table)
    }

    fn content(&self, bytes: &StripeBytes<'_>, frame: Range<u64>) -> Result<Arc<Vec<u8>>, Cause> {
        let place = bytes.stripe.at(frame.start);
        if let Some(content) = self.frames.get(&place) {
            return Ok(content);
        }
        let frame = bytes.get(frame)?;
        let spare = self.decompressors.lock().pop();
        let mut zstd = spare.unwrap_or_default();
        let content = stripe::decode_frame(place, &frame, &mut zstd);
        self.decompressors.lock().push(zstd);
        let content = Arc::new(content?);
        self.frames.insert(place, content.clone(), content.len());
        Ok(content)
    }
}

fn read_table(extent: &Extent, bytes: &StripeBytes<'_>) -> Result<Table, Cause> {
    let stripe = &extent.stripe;
    let start = u64::from(stripe.frames_bytes);
    let table = Table::decode(stripe.at(start), &bytes.get(start..stripe.bytes_on_disk())?)?;
    if table.series != extent.series || !extent.live.without(&table.numbers).is_empty() {
        return Err(Malformed::PartMissing.into());
    }
    Ok(table)
}

impl StripeBytes<'_> {
    fn read_whole(&mut self) -> Result<(), Cause> {
        self.whole = Some(self.get(0..self.stripe.bytes_on_disk())?);
        Ok(())
    }

    /// `range` counts from the start of the stripe.
    fn get(&self, range: Range<u64>) -> Result<Bytes, Cause> {
        if range.end > self.stripe.bytes_on_disk() {
            return Err(Malformed::Length.into());
        }
        if let Some(whole) = &self.whole {
            return Ok(whole.slice(range.start as usize..range.end as usize));
        }
        let read = self.files.read(self.stripe.at(range.start), range.end - range.start);
        read.map(Bytes::from).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Cause::Missing,
            io::ErrorKind::UnexpectedEof => Cause::Cut,
            _ => Cause::Unreadable(error),
        })
    }
}

impl ReadError {
    fn of(cause: Cause, lost: Numbers) -> Self {
        match cause {
            Cause::Unreadable(error) if !is_damage(&error) => Self::Refused(error),
            cause => Self::Damaged(lost, cause),
        }
    }
}

/// Whether the device or the file system reports bad data. The lack of a permission, of memory or of
/// a descriptor says nothing about the file.
fn is_damage(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EIO | libc::EBADMSG | libc::EUCLEAN | libc::ENODATA))
}
