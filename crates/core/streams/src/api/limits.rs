//! Every limit of the state machine, with its reason. `apply` depends on them, so changing one is a
//! change of format.

use script::Cost;

/// Entries in a block; Redis's `stream-node-max-entries`. Visible in `~` trimming.
pub const BLOCK_ENTRIES_DEFAULT: u64 = 100;

/// The most entries a block can be configured to hold: its deleted entries are a bitmap of this
/// size.
pub const BLOCK_ENTRIES_MAX: usize = 128;

/// Bytes in a block; Redis's `stream-node-max-bytes`. Visible in `~` trimming.
pub const BLOCK_BYTES_DEFAULT: u64 = 4096;

/// The most bytes a block can be configured to hold: reading one entry reads its whole block, and
/// each checkpoint writes the open block of a stream whole.
pub const BLOCK_BYTES_MAX: u64 = 1 << 20;

/// How many consecutive block numbers one page of a stream's index covers. The store keys of these
/// blocks differ only in the last byte, so one prefix removes them all.
pub const PAGE_BLOCKS: u64 = 256;

/// The most that one `~` trim without LIMIT removes, in blocks' worth of entries; Redis's number.
pub const TRIM_BLOCKS_MAX_DEFAULT: u64 = 100;

/// While a group has `SPARSE_TRIM_BLOCKED_MIN` blocked entries, only one of this many appends carries out its
/// trim with ACKED and `~`: about one for each block.
pub const SPARSE_TRIM_APPENDS: u64 = 100;
pub const SPARSE_TRIM_BLOCKED_MIN: u64 = 1000;

/// The most entries that one read delivers, whatever its COUNT: their blocks are in memory at once.
/// XPENDING lists at most as many pending entries.
pub const READ_ENTRIES_MAX: u64 = 1_000_000;

/// The most replies kept for one gateway until it confirms that its clients have them.
pub const KEPT_REPLIES_MAX: usize = 4096;

/// The most bytes of replies kept for one gateway.
pub const KEPT_REPLY_BYTES_MAX: usize = 4 << 20;

/// A request or a reply of at most this size needs no reservation of memory. The limits on connections bound their sum.
pub const UNRESERVED_BYTES_MAX: u64 = 16 << 10;

/// The longest name of a key, a group or a consumer. Names stay in memory, and a checkpoint writes
/// many of them into one part.
pub const NAME_BYTES_MAX: usize = 1 << 20;

/// The most bytes that the replies and copies of one run of commands may take; the rest of the run is
/// not applied. The replies travel to the gateway in one message, and the gateway sends the rest again.
pub const RUN_REPLY_BYTES_MAX: u64 = 32 << 20;

/// The most bytes of blocks that one command or query reads, beyond one block. All streams of one read
/// share this limit.
pub const READ_BYTES_MAX: u64 = 64 << 20;

/// Once a read over several streams has delivered an entry and read this many bytes of blocks, it
/// leaves out all further streams. Each stream may exceed its share of [`READ_BYTES_MAX`] by a
/// block.
pub const READ_BYTES_ALL_MAX: u64 = 80 << 20;

/// The most field names and values that one read delivers, its first entry aside: each takes 32
/// bytes of memory in addition to its text.
pub const READ_TEXTS_MAX: u64 = 4 << 20;

/// The bytes of blocks that one query for the rest of a long range reads: about as much as a connection
/// buffers.
pub const RANGE_REST_BYTES: u64 = 1 << 20;

/// Once the replies of a transaction take this many bytes, its further reads are refused: every
/// replica has all replies in memory at once. The step that crosses the limit is still answered.
pub const TRANSACTION_REPLY_BYTES_MAX: u64 = READ_BYTES_MAX;

/// The most bytes that one command copies, a whole transaction included: they stay in memory until
/// a checkpoint has them. Of the first stream copied, only the blocks count against this limit.
pub const COPY_BYTES_MAX: u64 = 64 << 20;

/// The steps and bytes that one run of a script may use: enough to move 20,000 jobs with two commands
/// each, or to return 100,000 small entries. Raft's heartbeats wait while a script runs, so the script
/// must end well within an election timeout.
pub const SCRIPT_BUDGET: Cost = Cost { steps: 5_000_000, bytes: 96 << 20 };

/// [`SCRIPT_BUDGET`] before rules V13.
pub const SCRIPT_BUDGET_SMALL: Cost = Cost { steps: 250_000, bytes: 16 << 20 };

/// What the scripts of one command may cost, a whole transaction included: the blocks of the
/// entries that their calls return, the bytes that they handle, and their steps. The call or script
/// that crosses the limit is still completed.
pub const SCRIPTS_BYTES_MAX: u64 = 64 << 20;

/// The bytes charged against `SCRIPTS_BYTES_MAX` for each step of a script. The scripts of a
/// transaction therefore have about 8 million steps together.
pub const SCRIPT_STEP_BYTES: usize = 8;

/// The divisor for the cost of a block that the scripts of a command have read before. The block is
/// charged only this fraction of its bytes, because it is searched again, but not fetched.
pub const BLOCK_AGAIN_PART: u64 = 16;

/// Once the copies, savepoints and scripts of a log entry have cost this much, its further transactions
/// and scripts are not applied. Their gateways send them again, and heartbeats get a turn in between.
pub const LOG_ENTRY_COST_BYTES_MAX: u64 = 8 << 20;

/// What the commands of one node may cost in a log entry that others have used up, so that no node is crowded
/// out.
pub const SENDER_COST_BYTES_MIN: u64 = LOG_ENTRY_COST_BYTES_MAX / 16;

/// The cost of an entry that a command delivers, settles, changes or removes.
pub const HANDLED_ITEM_BYTES: u64 = 256;

/// The items of work for rewriting a page of outcomes or scheduled entries, which mostly has to be fetched first.
pub const REWRITTEN_PAGE_ITEMS: u64 = 32;

/// The items of work for rewriting a page that was among the last [`RECENT_PARTS`] parts that its timetable has written.
/// Such a page is still in memory.
pub const REWRITTEN_RECENT_PAGE_ITEMS: u64 = 2;
pub const RECENT_PARTS: u64 = 64;

/// The most items that the steps of a transaction may walk through after another step has done so: a second or two.
pub const REPEATED_ITEMS_MAX: u64 = 2_000_000;

/// The most pages of indexes in which one command deletes entries by their ids: some 25 MB of memory until a checkpoint.
/// A whole transaction counts as one command. No command with at most [`ITEMS_MAX`] ids exceeds it.
pub const DELETION_PAGES_MAX: usize = ITEMS_MAX as usize;

/// The most ids in one step of an erasure.
pub const ERASED_IDS_MAX: usize = 250;

/// The most jobs that one step of an erasure examines: its ids, in each group that it visits. Each may rewrite two pages
/// of outcomes.
pub const ERASED_JOBS_MAX: usize = 1000;

/// The most streams that one step of a vacuum examines, and whose open blocks one command blanks. Each may have to be loaded.
pub const BLANKED_STREAMS_MAX: usize = 100;

/// The most bytes of entries that one command copies into dead letters or out of them, beyond one entry. A whole
/// transaction counts as one command. The copies stay in memory until a checkpoint has them.
pub const LETTERS_BYTES_MAX: u64 = 32 << 20;

/// A script gets a savepoint, so that it can be undone, if it has handled this many bytes since its
/// last change: about 1,000 short values. With fewer values, the script would have to spend thousands
/// of steps on each to exceed its budget.
pub const LARGE_SCRIPT_BYTES: u64 = 32 << 10;

/// A transaction gets a savepoint, so that it can be undone, if its steps may return or copy this many
/// bytes. The threshold is far below the transaction's limits, because the size is only an estimate.
pub const LARGE_TRANSACTION_BYTES: u64 = 1 << 20;

/// The most items, such as consumers, that a savepoint copies: up to 0.1 s of work.
pub const SAVED_ITEMS_MAX: u64 = 250_000;

/// The most deliveries, settlements or ids in a message, entries in an atomic append, and items in a
/// page of a list. A shard handles that many in about a millisecond.
pub const ITEMS_MAX: u32 = 1000;

/// The greatest MAXPENDING, PERKEY and MAXBACKLOG. No node has the memory for that many pending entries.
pub const PENDING_LIMIT_MAX: u64 = 1_000_000_000;

/// The most items that the savepoint of even a small script may copy once the script removes elements
/// from a collection, since it may be moving jobs. The copy takes less time than the script's commit.
pub const SAVED_ITEMS_FEW: u64 = 2000;

/// The most items that a savepoint copies of a list that it shares with its stream.
pub(crate) const SAVED_LEAF_ITEMS: u64 = 512;

/// The bytes charged for each item that a savepoint copies, on the scale of [`SCRIPT_STEP_BYTES`].
pub const SAVED_ITEM_BYTES: u64 = 32;

/// By how much a transaction or script may exceed the limit of strings or of collections, once it has
/// made a change that can't be undone.
pub const OVERSHOOT_BYTES_MAX: usize = 32 << 20;

/// The largest reply that a script's call may get; a larger reply ends the script. The interpreter has
/// no room for such a reply, and converting it first would take several times its size.
pub const SCRIPT_REPLY_BYTES_MAX: usize = 32 << 20;

/// The most steps that matching one name against one pattern takes, some 200 us.
/// That suffices to try a pattern of 100 bytes at each byte of a name of 1,000.
pub const PATTERN_STEPS_MAX: usize = 1 << 17;

/// The extra pattern-matching steps that a scan may take for each byte of a name, so that simple
/// patterns work on names of any length.
pub const PATTERN_STEPS_PER_BYTE: usize = 8;

/// The most expired keys that one tick removes. The rest waits for the next tick, already invisible
/// to clients.
pub const EXPIRE_KEYS_MAX: usize = 1000;

/// XAUTOCLAIM examines COUNT times this many pending entries at most; Redis's number.
pub const AUTO_CLAIM_SCAN_FACTOR: u64 = 10;

/// The most pending entries that one read with CLAIM skips because they are no longer in the stream.
/// The read marks them, so the next read does not meet them again.
pub const CLAIM_DELETED_MAX: u64 = 1000;

/// The greatest delivery count; Redis stores a signed number.
pub const DELIVERIES_MAX: u64 = i64::MAX as u64;

/// The longest time for which a stream remembers producers' ids; Redis's maximum.
pub const IDEMPOTENCE_MS_MAX: u64 = 86_400_000;

/// The most ids that a stream remembers of each producer; Redis's maximum.
pub const IDEMPOTENCE_IDS_MAX: u64 = 10_000;

/// The most ids that a stream remembers for its whole duration, of all producers together.
pub const GUARANTEED_IDS_MAX: usize = 84_000;

/// For how long a stream remembers an id that newer ones have pushed out. A job is delivered again well
/// within this time.
pub const SURPLUS_ID_MS: u64 = 10 * 60_000;

/// The most memory that the request ids of one stream are charged.
pub const IDEMPOTENCE_BYTES_MAX: usize = 64 << 20;

/// The memory that a request id is charged, whatever its length.
pub const REQUEST_ID_BYTES: usize = 96;

/// The most expired ids that an append forgets. The leader's upkeep forgets the others.
pub const APPEND_EXPIRED_IDS_MAX: usize = 256;

/// The most expired ids that any other command forgets: a few milliseconds of work.
pub const EXPIRED_IDS_MAX: usize = 10_000;

/// The greatest MAXDELIVER of a policy. Pending entries are sorted by delivery count up to it, and
/// a group read looks at each count that occurs.
pub const POLICY_DELIVERIES_MAX: u64 = 100;

/// The most steps of BACKOFF. Each takes eight bytes of memory in every group with a policy.
pub const POLICY_STEPS_MAX: usize = 32;

/// The longest ACKWAIT, step of BACKOFF or DELAY: 30 days.
pub const POLICY_MS_MAX: u64 = 30 * 86_400_000;

/// The shortest and the longest delay of a `RETRY` settlement in a group without BACKOFF. It doubles with each delivery.
pub const DEFAULT_BACKOFF_MS: std::ops::RangeInclusive<u64> = 1000..=300_000;

/// The longest name of the field of ORDERBY, FAIRBY or PRIORITYBY. Every description of the group's policy has it.
pub const ORDER_FIELD_BYTES_MAX: usize = 1024;

/// The most blocked entries of a group; at this limit the group reads no further in its stream. Each
/// blocked entry takes some 70 bytes of memory, or 250 if no other entry has its key.
pub const ORDER_BLOCKED_MAX: u64 = 1 << 20;

/// The most snoozed entries of a group that take no place under MAXPENDING. Without a bound, workers that
/// snooze every job would make the whole stream pending.
pub const SNOOZED_WITHOUT_PLACE_MAX: u64 = 10_000;

/// The most entries that one read looks at in a group with ORDERBY, beside those that it delivers: a
/// few milliseconds of work. The streams of one read share them.
pub const ORDER_SCAN_MAX: u64 = 10_000;

/// While memory is short, a group reads the keys of blocked entries only until it has so many entries to deliver. Those take
/// about as much memory as the queue itself.
pub const READY_IN_SHORTAGE: u64 = 100;

/// Such a group must know the keys of all its pending entries before it delivers new ones. It reads these keys once at most
/// so many are unknown.
pub const PENDING_KEYS_IN_SHORTAGE: usize = 1000;

/// The most entries that a read with a high COUNT looks at in a group with FAIRBY: up to 0.1 s of work.
pub const FAIR_SCAN_MAX: u64 = 100_000;

/// The most deliveries in the window of RATE. The group stores the time of each.
pub const RATE_DELIVERIES_MAX: u64 = 10_000;

/// The longest reason for giving an entry back; a longer reason is truncated. A reason is one line for
/// people to read, and stays in memory.
pub const REASON_BYTES_MAX: usize = 1024;

/// The most memory that the reasons of one group's pending entries take. They all fit into one reply.
pub const GROUP_REASONS_BYTES_MAX: usize = 1 << 20;

/// The most outcomes that a group keeps. Beyond that, the oldest one goes for each new one.
pub const OUTCOMES_MAX: u64 = 1_000_000;

/// The longest result of a job. A reply with one result needs no reservation of memory.
pub const RESULT_BYTES_MAX: usize = 8 << 10;

/// The longest saved value of a job. A job has either such a value or a result, so the same replies have room for it.
pub const SAVED_BYTES_MAX: usize = RESULT_BYTES_MAX;

/// The most late jobs that one command of the leader's upkeep ends: a few milliseconds of work.
pub const LATE_JOBS_MAX: usize = 2000;

/// The longest result or reason that an outcome stores in its page. A longer one is stored as a separate part,
/// which takes no memory.
pub const OUTCOME_INLINE_BYTES_MAX: usize = 100;

/// The most outcomes that a command adds to the pages in one step. Each takes some 300 bytes of memory meanwhile.
pub const RECORDED_OUTCOMES_MAX: usize = 2000;

/// The most expired outcomes that one command removes: a few milliseconds of work.
pub const EXPIRED_OUTCOMES_MAX: usize = 2000;

/// A reply lists the state of no further job once its results and reasons have this many bytes.
pub const JOB_STATES_BYTES: usize = 1 << 20;

/// The most dead letters without references that one search examines, and the most bytes of their blocks: a few
/// milliseconds of work.
pub const SEARCHED_LETTERS_MAX: u64 = 10_000;
pub const SEARCHED_LETTERS_BYTES_MAX: u64 = 4 << 20;

/// The most cancelled jobs that a group has yet to pass. Each takes some 30 bytes of memory.
pub const CANCELLED_AHEAD_MAX: usize = 1 << 20;

/// The most cancelled jobs of a group that still run and keep their keys. The leader's upkeep examines them all.
pub const CANCELLED_RUNNING_MAX: usize = 10_000;

/// The shortest interval of XSCHEDULE EVERY. Each repetition costs a log entry.
pub const REPEAT_MS_MIN: u64 = 10;

/// The most bytes of a cron expression and its time zone together. Both are stored in the page that
/// holds their scheduled entry.
pub const CRON_BYTES_MAX: usize = 256;

/// The greatest JITTER: a delay is at most doubled.
pub const JITTER_PERCENT_MAX: u64 = 100;

/// The most blocking keys that XGROUP HOLDS lists: the value of each is read from a block.
pub const HOLDS_KEYS_MAX: u64 = 1000;

/// The most bytes of a value that XGROUP HOLDS shows, so that its reply fits a message.
pub const HOLDS_VALUE_BYTES_MAX: usize = 256;

/// The most entries of deleted consumers that one command gives back, and the most pending entries
/// that one tick examines: some 2 ms of work.
pub const UPKEEP_ENTRIES_MAX: usize = 1000;

/// The longest name of a scheduled entry. A page holds several names, and the first name of each page
/// stays in memory.
pub const SCHEDULED_NAME_BYTES_MAX: usize = 256;

/// How far ahead an entry may be scheduled: ten years. A time in microseconds, or a point in time
/// that is given as a delay, lies beyond that.
pub const SCHEDULED_AHEAD_MS_MAX: u64 = 3653 * 86_400_000;

/// The largest page of scheduled entries or of their names. A change writes its page whole.
pub const SCHEDULED_PAGE_BYTES_MAX: usize = 4096;

/// The most bytes of fields that a scheduled entry stores inline in its page. Longer fields are stored
/// as a separate part.
pub const SCHEDULED_INLINE_BYTES_MAX: usize = 256;

/// The most scheduled entries that one command appends: about a millisecond of work.
pub const SCHEDULED_STEP_ENTRIES_MAX: usize = 1000;

/// A command appends no further scheduled entry once it has moved this many bytes.
pub const SCHEDULED_STEP_BYTES: usize = 1 << 20;

/// The most entries that XSCHEDULED lists, whatever its COUNT.
pub const SCHEDULED_LIST_ENTRIES_MAX: u64 = 1000;

/// XSCHEDULED lists no further entry once their fields have this many bytes.
pub const SCHEDULED_LIST_BYTES: usize = 1 << 20;

/// The longest string. A checkpoint writes a changed string whole, and a kept reply contains it.
pub const STRING_BYTES_MAX: usize = 1 << 20;

/// The most memory that the strings of one shard take by default: all of them stay in memory.
pub const STRINGS_BYTES_MAX: usize = 128 << 20;

/// The memory that a string is charged in addition to its key and its value.
pub const STRING_OVERHEAD_BYTES: usize = 1024;

/// The most bytes in the name and the value of an element. A checkpoint writes a changed one whole.
pub const ELEMENT_BYTES_MAX: usize = 1 << 20;

/// The most memory that the collections of one shard take by default: all of them stay in memory.
pub const COLLECTIONS_BYTES_MAX: usize = 128 << 20;

/// The memory that a collection is charged in addition to its key and its elements.
pub const COLLECTION_OVERHEAD_BYTES: usize = 2048;

/// The memory that an element is charged in addition to its name and its value.
pub const ELEMENT_OVERHEAD_BYTES: usize = 256;

/// A collection with at most so many elements is small: it has no index of their names.
pub const SMALL_COLLECTION_ELEMENTS_MAX: usize = 8;

/// What a small collection is charged in place of [`COLLECTION_OVERHEAD_BYTES`].
pub const SMALL_COLLECTION_OVERHEAD_BYTES: usize = 400;

/// What an element of a small collection is charged in place of [`ELEMENT_OVERHEAD_BYTES`].
pub const SMALL_ELEMENT_OVERHEAD_BYTES: usize = 80;

/// The largest reply about a collection. A reply must fit into a message, and the reply to a pop is
/// kept for a retry.
pub const LISTING_BYTES_MAX: usize = 32 << 20;

/// The fewest elements that one step of a collection scan examines, unless the collection has fewer.
/// Programs written for Redis count on getting a small collection whole.
pub const ELEMENT_SCAN_MIN: u64 = 128;

/// The most elements that one step of a collection scan examines, whatever its COUNT.
pub const ELEMENT_SCAN_MAX: u64 = 1000;

/// One step of a scan examines no further element once it has seen this many bytes. Each step of
/// matching a pattern counts as a byte.
pub const ELEMENT_SCAN_BYTES: usize = 1 << 20;

/// The most dead letters that one step of a redrive examines: each is read and deleted on its own.
pub const REDRIVE_ENTRIES_MAX: u64 = 250;

/// A page of streams or groups ends once its names have this many bytes, so that it fits a message.
pub const PAGE_NAMES_BYTES: usize = 256 << 10;

/// The size above which a key is cut into pieces for a backup. A piece must fit into a log entry
/// without delaying other commands; only a single part can exceed this.
pub const PIECE_BYTES: usize = 256 << 10;

/// The most bytes of blocks in a span (consecutive immutable parts) of a backup; only a single block
/// can exceed this. A span is sent in one message, and sent again whole if one of its blocks is
/// removed.
pub const SPAN_BYTES_MAX: u64 = 8 << 20;

/// For a backup, an index page that lacks some of its blocks is cut into spans at every block number
/// that is a multiple of this. After a trim, the next backup sends at most one such span again.
pub const SHORT_SPAN_BLOCKS: u64 = 16;

/// How long the pieces of an interrupted restore are kept. A stream with dead letters waits for the
/// rest of its shard, so this exceeds the time that the largest shard takes.
pub const RESTORE_KEPT_MS: u64 = 24 * 3_600_000;

/// How far a shard clock may be ahead of its leader's clock before it counts as wrong. The clocks of
/// leaders differ by two seconds at most.
pub const CLOCK_AHEAD_MS_MAX: u64 = 10_000;

/// The most keys that one command deletes after a split has moved them to the new shard: each deletion
/// takes a record in the store.
pub const SPLIT_END_KEYS_MAX: usize = 1000;

/// The most bytes of entries that a split copies from departing streams into the replies kept for one
/// gateway. These replies are stored as one part, and a part has at most 192 MiB.
pub const SPLIT_KEPT_BYTES_MAX: u64 = 128 << 20;

/// A stream with more sealed blocks, groups, consumers and pending entries together is never evicted. It is in
/// memory on every replica, and the hash and the budget of a log entry rely on that.
pub const EVICTED_ITEMS_MAX: usize = 256;

/// How long a stream remembers a numbered request id that its producer has not called answered. Such a
/// producer gives up within half of this time.
pub const NUMBERED_ID_MS: u64 = 600_000;

/// The most numbered ids of a stream: full batches of 250 producers, in 24 MB.
pub const NUMBERED_IDS_MAX: usize = 250_000;

/// The most streams of one XADDMULTI. Each may have to be loaded from the store while the shard waits.
pub const MULTI_STREAMS_MAX: usize = 16;

/// A consumer may count as gone once it has been idle for this time. A worker that waits for entries takes
/// them much sooner.
pub const WORKER_SILENT_MS_MAX: u64 = 5000;

/// The most consumers that are examined to tell whether a group has a worker. Any further one might be a worker.
pub const EXAMINED_CONSUMERS_MAX: usize = 10_000;

/// The most dead-letter streams with letters that a stream remembers beside those that its groups name. A question about a
/// dead job looks into each.
pub const FORMER_STREAMS_MAX: usize = 64;

/// The most bytes of stream names in each list that ties a dead-letter stream to the streams of its letters. A checkpoint
/// writes these lists whenever the stream has changed.
pub(crate) const LINKED_NAMES_BYTES_MAX: usize = 64 << 10;

/// The most entries that one step adds to the index of a dead-letter stream, and the most references that one step of a sweep examines.
/// Each may rewrite a page.
pub(crate) const LINK_STEP_MAX: usize = 1000;
