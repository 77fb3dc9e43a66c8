//! The cryptography behind TLS, which is the application's choice.
//!
//! rustls panics in an application that has both of its features `ring` and `aws_lc_rs` and installs
//! no provider. By default this crate therefore enables neither, and brings a provider that is a
//! crate of its own. It never installs a provider for the process.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

/// The crypto provider that the application has installed, or else the one that this crate's features select.
/// `None` if the latter is needed but does not run on this processor.
pub(super) fn chosen() -> Option<Arc<CryptoProvider>> {
    match CryptoProvider::get_default() {
        Some(installed) => Some(Arc::clone(installed)),
        None => of_features().map(Arc::new),
    }
}

fn of_features() -> Option<CryptoProvider> {
    cfg_select! {
        feature = "aws-lc-rs" => Some(rustls::crypto::aws_lc_rs::default_provider()),
        feature = "ring" => Some(rustls::crypto::ring::default_provider()),
        // graviola panics on a processor without these instructions.
        all(feature = "graviola", target_arch = "x86_64") => {
            use std::arch::is_x86_feature_detected as has;
            let has_ciphers = has!("aes") && has!("pclmulqdq") && has!("ssse3");
            let has_arithmetic = has!("adx") && has!("bmi1") && has!("bmi2") && has!("avx2");
            (has_ciphers && has_arithmetic).then(rustls_graviola::default_provider)
        }
        all(feature = "graviola", target_arch = "aarch64") => {
            use std::arch::is_aarch64_feature_detected as has;
            let has_ciphers = has!("neon") && has!("aes") && has!("pmull") && has!("sha2");
            has_ciphers.then(rustls_graviola::default_provider)
        }
        // The manifest enables this provider wherever graviola is not available.
        not(any(target_arch = "x86_64", target_arch = "aarch64")) => {
            Some(rustls::crypto::aws_lc_rs::default_provider())
        }
        _ => None,
    }
}
