//! Limits host name lookups of the static program to `/etc/hosts` and DNS.
//!
//! Any other source in `/etc/nsswitch.conf` is a shared library of the machine. It would load the
//! machine's own glibc into the process, and two versions of glibc may crash it.

#![expect(
    unsafe_code,
    reason = "only this function of glibc sets the sources for a single process"
)]

use std::ffi::{c_char, c_int};

unsafe extern "C" {
    /// Sets the lookup sources of a database in this process. Returns 0 on success.
    fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
}

/// Limits host name lookups to `/etc/hosts` and DNS. Must be called before the first lookup.
pub(crate) fn use_files_and_dns_only() {
    // SAFETY: both strings are static and end with a zero byte, and no other thread runs yet.
    let result = unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    debug_assert_eq!(result, 0, "glibc knows these sources");
}
