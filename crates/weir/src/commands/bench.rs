//! `weir bench`: measures how fast a server appends.

use std::time::Duration;

use resp_load::Load;

use crate::bench::{Appends, report};
use crate::cli::{Bench, Protocol};
use crate::command_error::CommandError;
use crate::local::ports::{self, Port};
use crate::out;
use crate::runtime::block_on;

pub(crate) fn run(args: &Bench) -> Result<(), CommandError> {
    if args.wait.is_some() && args.protocol == Protocol::Grpc {
        return Err(CommandError::request("--wait needs --protocol resp: gRPC has no WAIT"));
    }
    let appends = appends(args)?;
    let load = &appends.load;
    let wanted = match args.protocol {
        Protocol::Resp => Port::Redis,
        Protocol::Grpc => Port::Grpc,
    };
    block_on(async {
        for address in &load.addresses {
            let obstacle =
                ports::obstacle(address, wanted, load.tls.as_ref(), weir_client::limits::TIMEOUT);
            if let Some(text) = obstacle.await {
                return Err(CommandError::request(text));
            }
        }
        Ok(())
    })?;
    out::note_slow_build();
    if !args.json {
        out::note(format!(
            "{} connections with {} unanswered appends each, {} B, {} streams, {} s, to {}",
            load.connections,
            load.pipeline,
            appends.payload_bytes,
            appends.streams,
            args.seconds,
            load.addresses.join(", "),
        ));
    }
    let found = match args.protocol {
        Protocol::Resp => block_on(appends.run())?,
        Protocol::Grpc => block_on(appends.run_grpc(&args.login))?,
    };
    out::print(if args.json { report::json(&found) } else { report::text(&found) });
    match found.errors_count() {
        0 => Ok(()),
        count => Err(CommandError::request(format!("{count} errors"))),
    }
}

fn appends(args: &Bench) -> Result<Appends, CommandError> {
    let default = match args.protocol {
        Protocol::Resp => "127.0.0.1:6379",
        Protocol::Grpc => "127.0.0.1:6381",
    };
    let addresses = match args.address.as_slice() {
        [] => vec![default.to_owned()],
        given => given.to_vec(),
    };
    let load = Load {
        addresses,
        password: args.login.password()?,
        user: args.login.user.clone(),
        tls: args.login.tls.connector()?,
        connections: args.connections,
        pipeline: args.pipeline,
        rate: args.rate.map(|rate| rate as f64),
        warmup: Duration::from_secs(args.warmup),
        duration: Duration::from_secs(args.seconds),
        ..Load::default()
    };
    Ok(Appends {
        load,
        payload_bytes: args.payload,
        streams: args.streams,
        wait_replicas: args.wait,
    })
}
