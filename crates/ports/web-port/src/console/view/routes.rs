//! The pages and actions that a URL of the console can name, and the keyword that stands for each.

/// Declares an enum whose variants each have a word in URLs.
macro_rules! worded {
    ($(#[$doc:meta])* $name:ident { $($(#[$note:meta])* $variant:ident = $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum $name {
            $($(#[$note])* $variant,)*
        }

        impl $name {
            pub(crate) fn word(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)*
                }
            }

            pub(crate) fn of_word(word: &str) -> Option<Self> {
                match word {
                    $($word => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

worded! {
    /// A path that shows a page, and changes nothing.
    View {
        Overview = "",
        Streams = "streams",
        Stream = "stream",
        Entry = "entry",
        Scheduled = "scheduled",
        Defaults = "defaults",
        Groups = "groups",
        Group = "group",
        Jobs = "jobs",
        DeadLetters = "dead-letters",
        Cluster = "cluster",
        Users = "users",
    }
}

worded! {
    /// A path that performs an operation, as opposed to a `View`, which only shows a page.
    Endpoint {
        Login = "login",
        Logout = "logout",
        /// Receives the submitted forms. Each form names its [`Action`].
        Change = "change",
        Export = "export",
    }
}

worded! {
    /// The change that a submitted form requests.
    Action {
        /// Creates a stream, and also its first group if the form names one.
        CreateStream = "create",
        SetRetention = "retention",
        Trim = "trim",
        DeleteStream = "delete",
        /// Appends an entry, or schedules it if the form has a time.
        Append = "append",
        Unschedule = "unschedule",
        /// Appends a copy of an entry.
        Resend = "resend",
        DeleteEntries = "remove",
        Redrive = "redrive",
        RedriveAll = "redrive-all",
        /// Deletes dead letters.
        Discard = "discard",
        DiscardAll = "discard-all",
        CreateGroup = "create-group",
        SetPolicy = "policy",
        Pause = "pause",
        Resume = "resume",
        Seek = "seek",
        DeleteConsumer = "dismiss",
        Requeue = "requeue",
        Acknowledge = "acknowledge",
        CancelJob = "cancel",
        CancelJobs = "cancel-jobs",
        RedriveJobs = "redrive-jobs",
        SetDefaults = "defaults",
        DeleteDefaults = "delete-defaults",
        Drain = "drain",
        Undrain = "undrain",
    }
}

worded! {
    /// The result of a successful change, which the next page reports to the user.
    Done {
        Appended = "appended",
        Scheduled = "scheduled",
        Unscheduled = "unscheduled",
        Removed = "removed",
        Requeued = "requeued",
        Acknowledged = "acknowledged",
        Cancelled = "cancelled",
        /// A job was cancelled while a worker had it.
        CancelledRunning = "cancelled-running",
        /// The jobs of a selection were cancelled.
        CancelledJobs = "cancelled-jobs",
        Redriven = "redriven",
        Created = "created",
        Saved = "saved",
        /// A form was sent as it was shown.
        Unchanged = "unchanged",
        /// A stream was deleted.
        Deleted = "deleted",
        /// A consumer was deleted.
        Dismissed = "dismissed",
    }
}
