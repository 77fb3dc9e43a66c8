//! redis-rs with TLS and a user: appends to STREAM.

use std::env::var;

use redis::{Client, Commands, TlsCertificates};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    drop(rustls::crypto::aws_lc_rs::default_provider().install_default());
    let url = format!("rediss://billing:{}@localhost:{}", var("PASSWORD")?, var("PORT")?);
    let root_cert = Some(std::fs::read(var("CA")?)?);
    let client = Client::build_with_tls(url, TlsCertificates { client_tls: None, root_cert })?;
    let _: String = client.get_connection()?.xadd(var("STREAM")?, "*", &[("a", "b")])?;
    Ok(())
}
