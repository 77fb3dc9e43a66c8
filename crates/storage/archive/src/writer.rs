//! Writes one file: collects parts into frames, and frames into stripes.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use base::DiskFile;
use base::planted::{Bug, is_planted};

use crate::compressor::Compressor;
use crate::files::{Files, about};
use crate::inventory::Claim;
use crate::layout::records::{Extent, FileFacts, Stripe};
use crate::layout::stripe::{self, FileOffset, Table};
use crate::numbers::Numbers;
use crate::options::Options;
use crate::series::Series;

/// Bytes that are collected for one write.
const WRITE_BYTES: usize = 1 << 20;

/// Bytes written between two syncs. Syncing a whole file at once would occupy the disk and delay the journal
/// for a long time.
const SYNC_BYTES: u64 = 8 << 20;

/// An archive file that is being written. If the writer is dropped, the file is deleted later.
pub(crate) struct FileWriter {
    claim: Claim,
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    frame_bytes: u64,
    stripe_bytes: u64,
    compressor: Compressor,
    /// Buffered bytes that are yet to be written to the file, at the offset `written`.
    unwritten: Vec<u8>,
    written: u64,
    synced: u64,
    open: Option<OpenStripe>,
    extents: Vec<Extent>,
    /// [`FileFacts::parts_bytes`] of the stripes that are complete.
    parts_bytes: u64,
}

struct OpenStripe {
    start: FileOffset,
    table: Table,
    live: Numbers,
    /// The size of its parts.
    bytes: u64,
    /// The frame that is being filled, and the number of its parts.
    content: Vec<u8>,
    content_parts: u32,
}

/// A durable file that no checkpoint lists yet. Dropping it has the file deleted.
pub(crate) struct NewFile {
    pub(crate) claim: Claim,
    pub(crate) extents: Vec<Extent>,
}

impl FileWriter {
    pub(crate) fn create(files: &Files, claim: Claim, options: &Options) -> io::Result<Self> {
        Ok(Self {
            file: files.create(claim.file())?,
            path: files.path(claim.file()),
            claim,
            frame_bytes: options.frame_bytes,
            stripe_bytes: options.stripe_bytes,
            compressor: Compressor::new()?,
            unwritten: Vec::new(),
            written: 0,
            synced: 0,
            open: None,
            extents: Vec::new(),
            parts_bytes: 0,
        })
    }

    /// The size of the parts so far.
    pub(crate) fn parts_bytes(&self) -> u64 {
        self.parts_bytes + self.open.as_ref().map_or(0, |open| open.bytes)
    }

    /// Whether this part can continue the open stripe: it has the same series and a higher number than
    /// the stripe's last part.
    pub(crate) fn is_continued_by(&self, series: Series, number: u64) -> bool {
        self.open.as_ref().is_some_and(|open| {
            let numbers = open.table.numbers.span();
            open.table.series == series && numbers.is_some_and(|it| *it.end() < number)
        })
    }

    pub(crate) fn push(&mut self, series: Series, number: u64, value: &[u8]) -> io::Result<()> {
        let is_full = self.open.as_ref().is_some_and(|open| open.bytes >= self.stripe_bytes);
        if is_full || !self.is_continued_by(series, number) {
            self.end_stripe();
        }
        let start = self.end();
        let open = self.open.get_or_insert_with(|| OpenStripe::new(start, series));
        open.push(number, value);
        if open.content.len() as u64 >= self.frame_bytes {
            self.end_frame();
        }
        if self.unwritten.len() >= WRITE_BYTES {
            self.write()?;
        }
        Ok(())
    }

    /// For each stripe, its series and the numbers of its live parts. A checkpoint will list only these parts.
    pub(crate) fn live_mut(&mut self) -> impl Iterator<Item = (Series, &mut Numbers)> {
        let open = self.open.as_mut().map(|open| (open.table.series, &mut open.live));
        self.extents.iter_mut().map(|extent| (extent.series, &mut extent.live)).chain(open)
    }

    /// Makes the file and its name durable.
    pub(crate) fn finish(mut self, files: &Files, now_ms: u64) -> io::Result<NewFile> {
        self.end_stripe();
        self.write()?;
        if !is_planted(Bug::ArchiveNotSynced) {
            self.sync()?;
        }
        files.sync_dir()?;
        self.claim.set_facts(FileFacts {
            bytes_on_disk: self.written,
            parts_bytes: self.parts_bytes,
            written_ms: now_ms,
        });
        Ok(NewFile { claim: self.claim, extents: self.extents })
    }

    fn end(&self) -> FileOffset {
        FileOffset { file: self.claim.file(), offset: self.written + self.unwritten.len() as u64 }
    }

    fn end_frame(&mut self) {
        let place = self.end();
        let Some(open) = self.open.as_mut().filter(|open| open.content_parts > 0) else { return };
        let bytes =
            stripe::put_frame(&mut self.unwritten, place, &open.content, &mut self.compressor);
        let pushed = open.table.push(narrow(bytes as u64), open.content_parts);
        pushed.expect("a stripe is far below 4 GiB");
        open.content.clear();
        open.content_parts = 0;
    }

    fn end_stripe(&mut self) {
        self.end_frame();
        let Some(open) = self.open.take() else { return };
        self.compressor.restart();
        let place = self.end();
        let table = open.table.encode(place);
        self.unwritten.extend_from_slice(&table);
        let count = open.table.numbers.count();
        let stripe = Stripe {
            start: open.start,
            frames_bytes: narrow(place.offset - open.start.offset),
            table_bytes: narrow(table.len() as u64),
            part_bytes: narrow(open.bytes.div_ceil(count).max(1)),
        };
        self.parts_bytes += count * u64::from(stripe.part_bytes);
        self.extents.push(Extent { series: open.table.series, stripe, live: open.live });
    }

    fn write(&mut self) -> io::Result<()> {
        let written = self.file.write_at(&self.unwritten, self.written);
        written.map_err(|error| about(&self.path, &error))?;
        self.written += self.unwritten.len() as u64;
        self.unwritten.clear();
        if self.written - self.synced >= SYNC_BYTES {
            self.sync()?;
        }
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.synced < self.written {
            self.file.sync().map_err(|error| about(&self.path, &error))?;
            self.synced = self.written;
        }
        Ok(())
    }
}

impl OpenStripe {
    fn new(start: FileOffset, series: Series) -> Self {
        Self {
            start,
            table: Table::new(series),
            live: Numbers::default(),
            bytes: 0,
            content: Vec::new(),
            content_parts: 0,
        }
    }

    fn push(&mut self, number: u64, value: &[u8]) {
        self.table.numbers.insert(number..=number);
        self.live.insert(number..=number);
        self.bytes += value.len() as u64;
        stripe::put_value(&mut self.content, value);
        self.content_parts += 1;
    }
}

fn narrow(bytes: u64) -> u32 {
    u32::try_from(bytes).expect("a stripe is far below 4 GiB")
}
