//! Binds listeners, and finds the process that holds a taken port through Linux's `/proc`.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;

use crate::failure::{MachineError, ServerFailure};

/// The most connections that wait to be accepted: a whole fleet may reconnect after a failover.
const BACKLOG: i32 = 4096;

/// The kernel's send buffer for each connection; Linux allocates twice as much. It is enough for
/// 100 MB/s at a round trip of 2 ms.
///
/// By default the buffer of a client that does not read grows to 4 MiB. A thousand such clients use
/// up the kernel's memory for TCP, and then it drops packets between the nodes.
const SEND_BUFFER_BYTES: usize = 256 << 10;

/// The part of that buffer for bytes that are not yet on their way. A control group counts them against the
/// node's limit, so a slow client's replies should wait where the node counts them, too.
const UNSENT_BYTES_MAX: u32 = 64 << 10;

/// Binds the address of the setting `listen.NAME`.
pub fn bind(name: &str, address: SocketAddr) -> Result<TcpListener, ServerFailure> {
    listen(address).map_err(|error| refused(name, address, error))
}

/// The failure to bind the address of the setting `listen.NAME`.
pub fn refused(name: &str, address: SocketAddr, error: std::io::Error) -> ServerFailure {
    let reason = match error.kind() {
        ErrorKind::AddrInUse => in_use(address.port()),
        ErrorKind::PermissionDenied => "not permitted; use a port above 1023".to_owned(),
        ErrorKind::AddrNotAvailable => "this machine does not have this address".to_owned(),
        _ => error.to_string(),
    };
    MachineError::Bind { name: name.to_owned(), address, reason, source: error }.into()
}

/// Whether another socket listens at an address. The check only binds, so it accepts no connection.
pub(crate) fn is_in_use(address: SocketAddr) -> bool {
    bound(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = bound(address)?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

fn bound(address: SocketAddr) -> std::io::Result<socket2::Socket> {
    let socket = socket2::Socket::new(
        socket2::Domain::for_address(address),
        socket2::Type::STREAM,
        Some(socket2::Protocol::TCP),
    )?;
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    // Accepted connections inherit these.
    socket.set_send_buffer_size(SEND_BUFFER_BYTES)?;
    socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

/// Describes who uses a port, for example `in use by redis-server (pid 12)`.
pub fn in_use(port: u16) -> String {
    match holder(port) {
        Some(holder) => format!("in use by {holder}"),
        None => "in use by another process".to_owned(),
    }
}

/// The process that listens on a port, as `name (pid N)`. `None` if it belongs to another user.
fn holder(port: u16) -> Option<String> {
    let inodes = listening_inodes(port);
    let links: Vec<String> = inodes.iter().map(|inode| format!("socket:[{inode}]")).collect();
    std::fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
        let pid: u32 = process.file_name().to_str()?.parse().ok()?;
        has_open(&process.path(), &links).then(|| {
            let name = std::fs::read_to_string(process.path().join("comm")).unwrap_or_default();
            format!("{} (pid {pid})", name.trim())
        })
    })
}

fn has_open(process: &Path, links: &[String]) -> bool {
    let Ok(open) = std::fs::read_dir(process.join("fd")) else { return false };
    open.flatten().any(|file| {
        std::fs::read_link(file.path())
            .is_ok_and(|target| links.iter().any(|link| target.as_os_str() == link.as_str()))
    })
}

fn listening_inodes(port: u16) -> Vec<u64> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"];
    let texts = tables.iter().filter_map(|table| std::fs::read_to_string(table).ok());
    texts.flat_map(|text| inodes_in(&text, port)).collect()
}

/// The inodes of the sockets that listen on `port`, from the text of `/proc/net/tcp`. Column 1 is
/// `ADDRESS:PORT` in hexadecimal, column 3 the state (0A is listening), column 9 the inode.
fn inodes_in(table: &str, port: u16) -> Vec<u64> {
    let suffix = format!(":{port:04X}");
    let lines = table.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
    lines
        .filter(|columns| {
            columns.get(1).is_some_and(|local| local.ends_with(&suffix))
                && columns.get(3) == Some(&"0A")
        })
        .filter_map(|columns| columns.get(9)?.parse().ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_holder_of_a_taken_port_is_named() {
        let holder = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = holder.local_addr().unwrap();
        let error = bind("resp", address).unwrap_err();
        assert_eq!(error.exit_code(), 3);
        let text = error.to_string();
        let pid = format!("(pid {})", std::process::id());
        assert!(text.starts_with(&format!("listen.resp: {address}: in use by ")), "{text}");
        assert!(text.ends_with(&pid), "{text}");
    }

    #[test]
    fn a_client_that_does_not_read_uses_little_kernel_memory() {
        use std::io::Write;
        use std::net::TcpStream;

        let listener = bind("resp", "127.0.0.1:0".parse().unwrap()).unwrap();
        let reader = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        listener.set_nonblocking(false).unwrap();
        let (mut client, _) = listener.accept().unwrap();
        // Write until both buffers stay full for a while, because sent bytes may still be moving
        // from one into the other.
        client.set_write_timeout(Some(std::time::Duration::from_millis(200))).unwrap();
        let mut sent = 0;
        while let Ok(bytes) = client.write(&[0; 16 << 10]) {
            sent += bytes;
        }
        let received = socket2::SockRef::from(&reader).recv_buffer_size().unwrap();
        assert!(sent > SEND_BUFFER_BYTES / 2, "{sent}");
        // Linux allocates the buffer twice, and the last write may exceed it.
        assert!(
            sent < received + 3 * SEND_BUFFER_BYTES,
            "sent {sent} bytes, {received} of them into the receive buffer"
        );
    }

    #[test]
    fn only_listeners_on_the_port_are_found() {
        let table = "  sl  local_address rem_address   st tx rx tr tm retrnsmt uid timeout inode\n\
             0: 0100007F:18EB 00000000:0000 0A 0:0 00:0 00000000 0 0 77 1\n\
             1: 0100007F:18EB 0100007F:0050 01 0:0 00:0 00000000 0 0 78 1\n\
             2: 0100007F:18EC 00000000:0000 0A 0:0 00:0 00000000 0 0 79 1\n";
        assert_eq!(inodes_in(table, 0x18eb), [77]);
    }
}
