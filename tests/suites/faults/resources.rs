//! Memory, connections, threads and processor time.

mod connections;
mod costs;
mod memory;
mod overload;
mod threads;
