//! The kinds of faults.

macro_rules! kinds {
    ($($kind:ident $name:literal)*) => {
        /// A kind of fault.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Kind { $($kind),* }

        impl Kind {
            /// All kinds.
            pub(crate) const ALL: &[Self] = &[$(Self::$kind),*];

            /// The name on the command line.
            pub(crate) fn name(self) -> &'static str {
                match self { $(Self::$kind => $name),* }
            }
        }
    };
}

kinds! {
    Crash "crash"
    CrashAll "crash-all"
    CrashZone "crash-zone"
    Torn "torn-write"
    Kill "kill"
    Restart "restart"
    StepDown "step-down"
    Pause "pause"
    Isolate "isolate"
    IsolateZone "isolate-zone"
    Partition "partition"
    OneWay "one-way"
    Cut "cut"
    Proxy "proxy"
    Reject "reject"
    CutClients "cut-clients"
    CutTransfer "cut-transfer"
    SlowLink "slow-link"
    Reorder "reorder"
    SlowDisk "slow-disk"
    FullDisk "full-disk"
    FailSync "fail-sync"
    FailStore "fail-store"
    HoldCheckpoints "hold-checkpoints"
    ClockJump "clock-jump"
    ClockDrift "clock-drift"
    TimerDrift "timer-drift"
    Panic "panic"
    Flip "bit-flip"
    OldFile "old-file"
    LoseBlocks "lose-blocks"
    Wipe "wipe"
    Replace "replace"
    AddNode "add-node"
    RemoveNode "remove-node"
    DrainNode "drain-node"
    MoveNode "move-node"
    Split "split"
    Promote "promote"
    Switch "switch" Vacuum "vacuum"
}

impl Kind {
    /// The kinds for which the cluster gets a standby.
    pub(crate) const WITH_STANDBY: [Self; 2] = [Self::Promote, Self::Switch];
}
