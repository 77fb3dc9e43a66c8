//! Error replies: the exact words of Redis where Redis has the error, Weir's own otherwise. An
//! error echoes at most `ECHO_BYTES_MAX` bytes of each argument.

use std::fmt;

use calendar::CronError;
use streams::schedule::DueTimeInSeconds;

use super::setting_error::SettingError;

/// Longest part of an argument that an error echoes, as in Redis.
const ECHO_BYTES_MAX: usize = 128;

pub(super) const READ_ONLY: &str = "ERR Write commands are not allowed from read-only scripts.";

pub(super) const DECIMAL_TOO_LARGE: &str =
    "ERR HINCRBYFLOAT works only with numbers between -1.7e21 and 1.7e21";

/// Client input made safe for an error reply: cut to `ECHO_BYTES_MAX`, valid text, no line ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Echo(String);

impl Echo {
    pub fn new(bytes: &[u8]) -> Self {
        let cut = &bytes[..bytes.len().min(ECHO_BYTES_MAX)];
        Self(String::from_utf8_lossy(cut).replace(['\r', '\n'], " "))
    }

    /// Lists arguments as Redis does: each quoted and followed by a space.
    pub fn list<A: AsRef<[u8]>>(args: &[A]) -> Self {
        let mut list = String::new();
        for arg in args {
            let room = ECHO_BYTES_MAX.saturating_sub(list.len());
            if room == 0 {
                break;
            }
            let arg = arg.as_ref();
            let shown = Self::new(&arg[..arg.len().min(room)]);
            list.push_str(&format!("'{shown}' "));
        }
        Self(list)
    }
}

impl fmt::Display for Echo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// An error that a node finds before it sends anything to a shard. `Display` is the error reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SyntaxError {
    #[error("ERR unknown command '{name}', with args beginning with: {args}")]
    UnknownCommand { name: Echo, args: Echo },
    #[error("ERR unknown command '{name}': {reason}")]
    UnsupportedCommand { name: Echo, reason: &'static str },
    #[error("ERR unknown subcommand '{name}'. Try {container} HELP.")]
    UnknownSubcommand { container: &'static str, name: Echo },
    #[error("ERR unknown subcommand '{name}': {reason}. Try {container} HELP.")]
    UnsupportedSubcommand { container: &'static str, name: Echo, reason: &'static str },
    #[error("ERR wrong number of arguments for '{0}' command")]
    Arity(String),
    #[error(
        "ERR unknown subcommand or wrong number of arguments for '{name}'. Try {container} HELP."
    )]
    SubcommandSyntax { container: &'static str, name: Echo },
    #[error("ERR syntax error")]
    Syntax,
    #[error("ERR a request may have at most {0} names")]
    TooManyNames(usize),
    #[error("ERR value is not an integer or out of range")]
    NotInteger,
    #[error("ERR Invalid stream ID specified as stream command argument")]
    InvalidId,
    #[error("ERR invalid start ID for the interval")]
    InvalidStart,
    #[error("ERR invalid end ID for the interval")]
    InvalidEnd,
    #[error("ERR invalid expire time in '{0}' command")]
    ExpireTime(&'static str),
    #[error("ERR Unsupported option {0}")]
    ExpireOption(Echo),
    #[error("ERR NX and XX, GT or LT options at the same time are not compatible")]
    ExpireNx,
    #[error("ERR GT and LT options at the same time are not compatible")]
    ExpireGtLt,
    #[error(
        "CROSSSLOT Keys in request don't hash to the same slot: give their names the same {{tag}}"
    )]
    KeysInSeveralSlots,
    #[error(
        "CROSSSLOT Keys in request don't hash to the same slot or shard: give their names the same \
         {{tag}}, such as {{shop}}orders and {{shop}}done"
    )]
    KeysInSeveralShards,
    #[error("ERR MULTI calls can not be nested")]
    MultiNested,
    #[error("ERR EXEC without MULTI")]
    ExecWithoutMulti,
    #[error("ERR DISCARD without MULTI")]
    DiscardWithoutMulti,
    #[error("ERR WATCH inside MULTI is not allowed")]
    WatchInMulti,
    #[error("ERR Command not allowed inside a transaction")]
    NotInMulti,
    #[error("TRYAGAIN node {0} has not reported its subscribers; retry in a few seconds")]
    PeerSilent(base::NodeId),
    #[error("EXECABORT Transaction discarded because of previous errors.")]
    ExecAbort,
    #[error("EXECABORT Transaction discarded because a WATCH before it has failed.")]
    WatchFailed,
    #[error("ERR the watched keys exceed 1 MiB; send EXEC or UNWATCH first")]
    WatchedTooMuch,
    #[error("ERR the transaction is too large: at most {mib} MiB and 65536 commands")]
    TransactionTooBig { mib: usize },
    #[error(
        "EXECABORT a command on keys of several shards must be the only command of its transaction"
    )]
    NotAlone,
    #[error("ERR source and destination objects are the same")]
    SameKey,
    #[error("ERR invalid cursor")]
    Cursor,
    #[error("ERR timeout is negative")]
    TimeoutNegative,
    #[error("ERR timeout is not an integer or out of range")]
    TimeoutNotInteger,

    #[error("NOAUTH Authentication required.")]
    NoAuth,
    #[error("WRONGPASS invalid username-password pair or user is disabled.")]
    WrongPassword,
    #[error(
        "ERR AUTH <password> called without any password configured for the default user. \
         Are you sure your configuration is correct?"
    )]
    NoPasswordSet,
    #[error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO \
         <proto> AUTH <user> <pass> option can be used to authenticate the client and select the \
         RESP protocol version at the same time"
    )]
    HelloNeedsAuth,
    #[error("NOPROTO unsupported protocol version")]
    NoProtocol,
    #[error("ERR Protocol version is not an integer or out of range")]
    ProtocolNotInteger,
    #[error("ERR Syntax error in HELLO option '{0}'")]
    HelloOption(Echo),
    #[error("ERR Client names cannot contain spaces, newlines or special characters.")]
    ClientName,
    #[error("ERR {0} cannot contain spaces, newlines or special characters.")]
    ClientInfo(&'static str),
    #[error("ERR Unrecognized option '{0}'")]
    ClientInfoOption(Echo),
    #[error("ERR Unknown client type '{0}'")]
    ClientType(Echo),
    #[error("ERR Invalid client ID")]
    ClientId,
    #[error("ERR client-id should be greater than 0")]
    KillId,
    #[error("ERR No such client")]
    NoSuchClient,
    #[error("ERR No such user '{0}'")]
    NoSuchUser(Echo),
    #[error("ERR {0}")]
    Rule(#[from] acl::RuleError),
    #[error("ERR User '{0}' not found")]
    UserNotFound(Echo),
    #[error("ERR Command '{0}' not found")]
    CommandNotFound(Echo),
    #[error("NOPERM {0}")]
    NoPermission(String),
    #[error(
        "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC \
         call. This command is no longer allowed for the following reason: no permission to {0}"
    )]
    NoLongerPermitted(&'static str),
    #[error("CLUSTERDOWN this node cannot confirm the cluster's users, nothing was done")]
    UsersNotCurrent,
    #[error(
        "ERR ACL GENPASS argument must be the number of bits for the output password, a positive \
         number up to 4096"
    )]
    PasswordBits,
    #[error("ERR maxage is not an integer or out of range")]
    MaxAgeNotInteger,
    #[error("ERR maxage should be greater than 0")]
    MaxAgeNotPositive,
    #[error("ERR CLIENT PAUSE mode must be WRITE or ALL")]
    PauseMode,
    #[error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")]
    UnblockReason,
    #[error("ERR Weir does not support CLIENT TRACKING")]
    NoTracking,
    #[error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or \
         OPTOUT mode enabled"
    )]
    NotTracking,
    #[error("ERR Weir does not support client-side caching; turn it off in the client")]
    NoCaching,
    #[error("ERR Unknown option or number of arguments for CONFIG SET - '{0}'")]
    SettingUnknown(Echo),
    #[error("ERR CONFIG SET failed (possibly related to argument '{name}') - {why}")]
    SettingRefused { name: &'static str, why: SettingError },
    #[error(
        "ERR The server is running without a config file that it can rewrite; edit the node's own file"
    )]
    NoRewrite,
    #[error("ERR This instance has cluster support disabled")]
    ClusterDisabled,
    #[error("ERR Invalid slot")]
    InvalidSlot,
    #[error("ERR Invalid slot or number of keys")]
    InvalidSlotOrCount,
    #[error("CROSSSLOT Keys in request don't hash to the same slot")]
    CrossSlot,
    #[error("MOVED {slot} {host}:{port}")]
    Moved { slot: u16, host: String, port: u16 },
    #[error("ERR No shutdown in progress.")]
    NoShutdown,
    #[error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")]
    FlushMode,
    #[error("ERR DEBUG command not allowed in a release build")]
    NoDebug,
    #[error("ERR value is not a valid float")]
    NotFloat,
    #[error("ERR value is NaN or Infinity")]
    NotFinite,
    #[error("{DECIMAL_TOO_LARGE}")]
    DecimalTooLarge,
    #[error("ERR count should be greater than or equal to -1")]
    SlowCount,
    #[error("ERR Unknown category '{0}'")]
    NoSuchCategory(Echo),
    #[error(
        "ERR Can't execute '{0}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are \
         allowed in this context"
    )]
    Listening(String),
    #[error("BUSY this connection has too many subscriptions; open another one")]
    SubscriptionsFull,
    #[error(
        "ERR the message is too large: channel and message may have limits.entry_bytes_max bytes"
    )]
    MessageTooBig,
    #[error("ERR PUBLISH is not available on this node")]
    NoBus,
    #[error("ERR value is out of range, value must between 0 and {max}")]
    OutOfRange { max: u32 },
    #[error("ERR DB index is out of range")]
    DbIndex,
    #[error("ERR DB index is out of range: Weir has only database 0")]
    SelectOther,
    #[error(
        "ERR this connection has asked for another database, but would use database 0; send SELECT 0 and \
         give its keys a prefix, or set security.share_database = true"
    )]
    KeysOfOther,
    #[error(
        "ERR FLUSHDB would delete database 0, since this connection could not select another; send \
         SELECT 0 first if you mean that"
    )]
    FlushOfOther,
    #[error("ERR No such master with that name: use one of {known}, or set cluster.sentinel_names")]
    UnknownMaster { known: String },
    #[error("CLUSTERDOWN this node knows no node that can serve; ask another node")]
    NoMaster,
    #[error("ERR this port is for cluster-aware clients; give Sentinel's clients the port `resp`")]
    SentinelOnClusterPort,
    #[error("ERR the channel '{0}' is reserved for the events of Sentinel; use another name")]
    SentinelChannel(Echo),
    #[error("ERR Invalid command specified")]
    KeysOfUnknown,
    #[error("ERR Invalid number of arguments specified for command")]
    KeysArity,
    #[error("ERR Invalid arguments specified for command")]
    KeysInvalid,
    #[error("ERR The command has no key arguments")]
    KeysNone,

    #[error("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")]
    TrimTwice,
    #[error("ERR The MAXLEN argument must be >= 0.")]
    MaxLenNegative,
    #[error("ERR The LIMIT argument must be >= 0.")]
    LimitNegative,
    #[error("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")]
    LimitWithoutTrim,
    #[error("ERR syntax error, LIMIT cannot be used without the special ~ option")]
    LimitWithoutTilde,
    #[error("ERR syntax error, XTRIM must be called with a trimming strategy")]
    TrimMissing,
    #[error("ERR The ID specified in XADD must be greater than 0-0")]
    AddZero,
    #[error(
        "ERR Elements are too large to be stored: an entry has at most {bytes_max} bytes, names and values \
         together (limits.entry_bytes_max)"
    )]
    EntryTooBig { bytes_max: usize },
    #[error(
        "ERR the request is too large: an argument has at most {arg_bytes_max} bytes, all together \
         {request_bytes_max} (both grow with limits.entry_bytes_max), and there are at most {args_max}"
    )]
    RequestTooBig { arg_bytes_max: usize, request_bytes_max: usize, args_max: usize },
    #[error("ERR entries_added must be positive")]
    EntriesAddedNegative,
    #[error("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")]
    SetIdBelowGivenDeleted,
    #[error("ERR value for ENTRIESREAD must be positive or -1")]
    EntriesRead,
    #[error(
        "ERR Unbalanced '{command}' list of streams: for each stream key {symbols} must be specified."
    )]
    Unbalanced { command: &'static str, symbols: &'static str },
    #[error("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs")]
    IdmpNeedsAutoId,
    #[error("ERR syntax error, IDMP/IDMPAUTO specified multiple times")]
    IdmpTwice,
    #[error("ERR syntax error, {0} requires a non-empty producer ID")]
    IdmpProducerEmpty(&'static str),
    #[error("ERR syntax error, IDMP requires a non-empty idempotent ID")]
    IdmpIdEmpty,
    #[error("ERR IDMP-DURATION must be between 1 and 86400 seconds")]
    IdmpDuration,
    #[error("ERR IDMP-MAXSIZE must be between 1 and 10000 entries")]
    IdmpMaxSize,
    #[error("ERR {0} specified multiple times")]
    SpecifiedTwice(&'static str),
    #[error("ERR {name} must be between {least} and {most}")]
    NotBetween { name: &'static str, least: u64, most: u64 },
    #[error("ERR BACKOFF has at most 32 delays, separated by commas")]
    BackoffSteps,
    #[error("ERR MAXDELIVER and DEADLETTER belong together")]
    DeadLetterAlone,
    #[error("ERR the field of {0} has 1 to {1} bytes")]
    FieldLength(&'static str, usize),
    /// An error whose own text names no option, together with the correct syntax (`form`) to show.
    #[error("{error}; the form is {form}")]
    WithForm { error: Box<SyntaxError>, form: String },
    #[error("ERR {0}")]
    Cron(#[from] CronError),
    #[error("ERR a script can't use CRON; use EVERY, or send XSCHEDULE outside the script")]
    CronInScript,
    #[error("ERR syntax error, expected IN <ms> or AT <unix-ms> after the key")]
    DueTimeMissing,
    #[error(
        "ERR syntax error, expected IN <ms> or AT <unix-ms> after the key, or EVERY <ms> or CRON <expression>"
    )]
    DueTimeOrRepeatMissing,
    #[error("ERR the time of IN or AT must be >= 0")]
    DueTimeNegative,
    #[error("ERR syntax error, REPLACE must follow NAME <name>")]
    ReplaceWithoutName,
    #[error("ERR a saved value may have at most {most} bytes, and this one has {0}", most = streams::limits::SAVED_BYTES_MAX)]
    SavedTooLarge(usize),
    #[error("ERR STATE must be one of {}", streams::jobs::StateKind::names())]
    NoSuchState,
    #[error("ERR NOOVERLAP needs EVERY or CRON, and stands behind NAME <name> [REPLACE]")]
    NoOverlapMisplaced,
    #[error("ERR syntax error, {0} is an option of XADD, which XSCHEDULE does not have")]
    OptionOfAppend(&'static str),
    #[error("ERR {0}")]
    Seconds(#[from] DueTimeInSeconds),
    #[error("ERR syntax error, each entry is FIELDS <count> and that many field-value pairs")]
    FieldsCountWrong,
    #[error("ERR an atomic append has at most {0} entries")]
    TooManyEntries(u32),
    #[error(
        "ERR syntax error, each of the counted keys needs TO <key> and its entries, in the same order"
    )]
    StreamsNotAsCounted,
    #[error("ERR {0}")]
    Multi(#[from] streams::command::MultiError),
    #[error("ERR At least one parameter must be specified")]
    ParameterMissing,
    #[error("ERR ERR mode must be SILENT, FAIL, or FATAL")]
    NackMode,
    #[error("ERR ERR number of IDs doesn't match numids")]
    NackIdsCount,
    #[error("ERR ERR syntax error, expected IDS keyword")]
    NackIdsMissing,
    #[error("ERR ERR Invalid RETRYCOUNT value, must be >= 0")]
    NackRetryCount,
    #[error("ERR ERR Unrecognized XNACK option '{0}'")]
    NackUnknownOption(Echo),
    #[error("ERR Number of IDs must be a positive integer")]
    IdsCountNotPositive,
    #[error("ERR The `numids` parameter must match the number of arguments")]
    IdsCountWrong,
    #[error("ERR IDS option is required")]
    IdsMissing,
    #[error("ERR {0} must be a positive integer")]
    NotPositive(&'static str),
    #[error("ERR MAXCOUNT must be greater than or equal to COUNT")]
    MaxCountBelowCount,
    #[error("ERR min-idle-time is not an integer or out of range")]
    ClaimIdleNotInteger,
    #[error("ERR min-idle-time must be a positive integer")]
    ClaimIdleNegative,
    #[error("ERR Missing GROUP option for XREADGROUP")]
    GroupMissing,
    #[error("ERR The {0} option is only supported by XREADGROUP. You called XREAD instead.")]
    OnlyInGroup(&'static str),
    #[error(
        "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> \
         <consumer> option."
    )]
    NewWithoutGroup,
    #[error(
        "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the history \
         of this consumer by specifying a proper ID, or use the > ID to get new messages. The {0} \
         ID would just return an empty result set."
    )]
    MeaninglessInGroup(char),
    #[error("ERR Invalid min-idle-time argument for {0}")]
    MinIdle(&'static str),
    #[error("ERR Invalid {0} option argument for XCLAIM")]
    ClaimOption(&'static str),
    #[error("ERR Unrecognized XCLAIM option '{0}'")]
    ClaimUnknownOption(Echo),
    #[error("ERR COUNT must be > 0")]
    AutoClaimCount,

    #[error("ERR must be exactly 16 hexadecimal characters")]
    DigestLength,
    #[error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")]
    DeleteCondition,
    #[error("ERR invalid numkeys value")]
    PairsCountInvalid,
    #[error("ERR wrong number of key-value pairs")]
    PairsMissing,
    #[error("ERR decrement would overflow")]
    DecrementOverflow,
    #[error("ERR value is out of range, must be positive")]
    CountNegative,
    #[error("ERR XX and NX options at the same time are not compatible")]
    MissingAndExisting,
    #[error("ERR GT, LT, and/or NX options at the same time are not compatible")]
    ScoreConditions,
    #[error("ERR INCR option supports a single increment-element pair")]
    IncrementOfSeveral,
    #[error("ERR min or max is not a float")]
    ScoreEdge,
    #[error("ERR min or max not valid string range item")]
    NameEdge,
    #[error(
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"
    )]
    LimitOfRanks,
    #[error("ERR syntax error, WITHSCORES not supported in combination with BYLEX")]
    ScoresOfNames,
    #[error("ERR the keys and values of one command have at most {mib} MiB")]
    StringsTooBig { mib: usize },
    #[error("NOSCRIPT No matching script. Please use EVAL.")]
    NoScript,
    #[error("ERR Error compiling script: {0}")]
    Compile(#[from] script::CompileError),
    #[error("ERR Error compiling script: line {line}: Weir's scripts cannot call {command}")]
    NotCallable { line: u32, command: Echo },
    #[error(
        "ERR Error compiling script: line {line}: the subcommand of {container} must be a string \
         literal"
    )]
    SubcommandNotLiteral { line: u32, container: Echo },
    #[error("ERR This Redis command is not allowed from script")]
    CallNotAllowed,
    #[error("ERR Weir's scripts cannot call {0}")]
    CallUnknown(Echo),
    #[error("ERR Wrong number of args calling Redis command from script")]
    CallArity,
    #[error("{READ_ONLY}")]
    ScriptWrites,
    #[error("ERR Number of keys can't be negative")]
    ScriptKeysNegative,
    #[error("ERR Number of keys can't be greater than number of args")]
    ScriptKeysMissing,
    #[error("ERR the lock script needs more keys or arguments")]
    ScriptArguments,
    #[error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")]
    ScriptFlushMode,
}

impl SyntaxError {
    /// Adds the command's correct syntax, `form`, to a generic "syntax error" or "not an integer" error.
    /// Other errors are returned unchanged.
    pub(crate) fn with_form(self, form: &str) -> Self {
        match self {
            Self::Syntax | Self::NotInteger => {
                Self::WithForm { error: Box::new(self), form: form.to_owned() }
            }
            clear => clear,
        }
    }

    /// Whether a request is larger than Weir allows, or a script calls a command that Weir lacks. The whole
    /// transaction or script is refused then.
    pub fn is_limit(&self) -> bool {
        matches!(
            self,
            Self::EntryTooBig { .. }
                | Self::MessageTooBig
                | Self::StringsTooBig { .. }
                | Self::TooManyEntries(_)
                | Self::Multi(_)
                | Self::CallUnknown(_)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// CVE-2025-67733: in Redis, an argument with line ends split an error reply into several
    /// replies.
    #[test]
    fn an_echo_is_short_and_has_no_line_ends() {
        assert_eq!(Echo::new(b"a\r\n+OK\r\n").to_string(), "a  +OK  ");
        assert_eq!(Echo::new(&[b'x'; 1000]).to_string().len(), ECHO_BYTES_MAX);
        assert_eq!(Echo::list(&["bar", "b\nz"]).to_string(), "'bar' 'b z' ");
        let long = Echo::list(&[&[b'x'; 100][..], &[b'y'; 100], &[b'z'; 100]]).to_string();
        assert_eq!(long, format!("'{}' '{}' ", "x".repeat(100), "y".repeat(25)));
    }
}
