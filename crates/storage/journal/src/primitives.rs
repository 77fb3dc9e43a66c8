//! The locks of the write queue. `shuttle_tests` replaces them with shuttle's.

pub(crate) use std::sync::{Condvar, Mutex, MutexGuard};
