//! An application outside the workspace: `dependent NODE PASSWORD DIR` appends with TLS and the client
//! certificate in DIR. `tests/suites/readme/dependents.rs` builds it with several sets of dependencies.

use weir_client::{Append, Client, Error};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, node, password, dir] = &arguments[..] else { panic!("three arguments") };
    let read = |name| std::fs::read(format!("{dir}/{name}")).expect("the file exists");
    let client = Client::builder([node])
        .password(password)
        .tls(read("ca.pem"))
        .certificate(read("client-app.pem"), read("client-app.key"))
        .build()?;
    client.append(Append::to("dependents").field("n", "v")).await?;

    #[cfg(feature = "own-tls")]
    {
        assert!(rustls::crypto::CryptoProvider::get_default().is_none(), "the choice is taken");
        // This panics if rustls has the features of two providers.
        drop(rustls::ClientConfig::builder());
    }
    Ok(())
}
