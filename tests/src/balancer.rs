//! A load balancer on loopback, which gives each new connection to the next node that accepts it.

use std::io;

use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

/// Runs until it is dropped.
pub(crate) struct Balancer {
    pub(crate) address: String,
    _runtime: Runtime,
}

impl Balancer {
    pub(crate) fn start(targets: Vec<String>) -> io::Result<Self> {
        Self::start_at("127.0.0.1:0", targets)
    }

    pub(crate) fn start_at(address: &str, mut targets: Vec<String>) -> io::Result<Self> {
        let runtime = Runtime::new()?;
        let listener = runtime.block_on(TcpListener::bind(address))?;
        let address = listener.local_addr()?.to_string();
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                targets.rotate_left(1);
                tokio::spawn(forward(client, targets.clone()));
            }
        });
        Ok(Self { address, _runtime: runtime })
    }
}

async fn forward(mut client: TcpStream, targets: Vec<String>) -> io::Result<()> {
    for target in targets {
        if let Ok(mut node) = TcpStream::connect(target).await {
            client.set_nodelay(true)?;
            node.set_nodelay(true)?;
            return tokio::io::copy_bidirectional(&mut client, &mut node).await.map(drop);
        }
    }
    Ok(())
}
