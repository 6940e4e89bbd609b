//! Clients for systems under test: the client protocol ([`jsonl`]) and the built-in clients of `paxosctl speak`. A
//! built-in client is a process like a user's own client, and is started, driven and killed in the same way.
//!
//! `main_loop` reads requests from stdin and hands each to a `worker`, which owns one connection. `operation` parses
//! requests into operations. Each wire protocol has its own file and implements `protocol::Protocol`. An operation is
//! sent once: nothing with an indeterminate outcome is retried.
//!
//! An operation has *failed* only if an error occurred before anything was sent, or if the response says so. Every
//! other error is *indeterminate* (P9 in docs/reference/checks.md). The class of a failure follows from the server's error code: see
//! `stream::OpError`. An operation is sent again only if it was provably not applied: an etcd request with an expired token,
//! and a redirected Redis command.

mod address;
pub(crate) mod answer_pointer;
mod args;
mod bank;
pub(crate) mod caller;
mod chat;
pub(crate) mod command;
pub(crate) mod creation;
mod etcd;
mod etcd_client;
mod feed;
pub(crate) mod grpc;
mod http;
mod http1;
pub(crate) mod http_status;
mod input;
pub mod jsonl;
mod leader_cache;
pub(crate) mod leaders;
pub(crate) mod login;
mod main_loop;
mod mariadb;
mod mariadb_client;
mod nats;
mod nats_client;
pub(crate) mod operate;
mod operation;
mod postgres;
mod postgres_client;
pub(crate) mod probes;
pub(crate) mod protobuf;
mod protocol;
mod rabbitmq;
mod redis;
mod relay;
mod resp;
#[cfg(test)]
mod response_tests;
mod sql;
mod stdio_store;
mod stream;
mod task;
pub(crate) mod tls;
mod transaction;
mod value_codec;
mod worker;
mod zookeeper;
mod zookeeper_client;

use std::cell::Cell;
use std::rc::Rc;

use tokio::runtime::{Builder, LocalOptions};
use tokio::task::spawn_local;

use crate::exit::{Exit, Failure};
use crate::randomness::random_u64;
use address::Address;
pub use args::{EXAMPLE, SpeakCommand};
use args::{ReadFrom, SpeakArgs, TalkTo};
use protocol::Protocol;
pub use relay::{ServeArgs, serve};
use worker::WorkerContext;

/// Runs a client until stdin closes, or runs a single probe.
///
/// # Errors
/// The arguments are invalid, or stdout is closed.
pub fn speak(args: SpeakCommand) -> Result<Exit, Failure> {
    tls::configure().map_err(Failure::Usage)?;
    match args {
        SpeakCommand::Etcd(args) => {
            let etcd = etcd::Etcd::new(args.reads, args.lock.ttl, random_u64()?);
            run_client(etcd, args.speak)
        }
        SpeakCommand::Redis(args) => {
            let sentinels = found(&args.sentinels, redis::SENTINEL_PORT)?;
            let mut redis = redis::Redis::new(
                sentinels,
                args.wait,
                args.speak.timeout,
                args.lock.ttl,
                random_u64()?,
            );
            redis.reads_locally |= matches!(
                args.speak.read_from,
                Some(ReadFrom::Replica | ReadFrom::Own)
            );
            redis.prefers_replicas = args.speak.read_from == Some(ReadFrom::Replica)
                && std::env::var_os(jsonl::FINAL_READS_ENV).is_none();
            run_client(redis, args.speak)
        }
        SpeakCommand::Nats(args) => {
            let nats =
                nats::Nats::new(args.speak.model, args.replicas, args.max_age, random_u64()?);
            run_client(nats, args.speak)
        }
        SpeakCommand::Postgres {
            typed: args,
            warnings,
        } => {
            let mut postgres = postgres::Postgres::new(args.speak.model, args.isolation, warnings);
            postgres.has_replica_reads = args.speak.read_from.is_some();
            run_client(postgres, args.speak)
        }
        SpeakCommand::Mariadb(args) => {
            let mut mariadb = mariadb::MariaDb::new(args.speak.model, args.isolation);
            mariadb.has_replica_reads = args.speak.read_from.is_some();
            run_client(mariadb, args.speak)
        }
        SpeakCommand::Zookeeper { speak, lock } => {
            run_client(zookeeper::ZooKeeper::new(speak.model, lock.ttl), speak)
        }
        SpeakCommand::Rabbitmq(args) => {
            let servers = args.addresses.len();
            run_client(rabbitmq::RabbitMq { servers }, args)
        }
        SpeakCommand::Chat(args) => run_client(chat::Chat, args),
        SpeakCommand::Lines(args) => {
            if args.who_leads || args.position {
                let reason = "`speak lines` supports --ready, but not --who-leads or --position";
                return Err(Failure::Usage(reason.into()));
            }
            let store = stdio_store::StdioStore::new(args.talk_to == TalkTo::Leader);
            run_client(store, args)
        }
        SpeakCommand::Http(args) => {
            if args.speak.who_leads || args.speak.position {
                let reason = "`speak http` supports --ready, but not --who-leads or --position";
                return Err(Failure::Usage(reason.into()));
            }
            let api = http::HttpApi::new(args.api).map_err(Failure::Usage)?;
            run_client(api, args.speak)
        }
        SpeakCommand::Command(args) => {
            let speak = args.speak_args();
            let client = command::CommandClient::new(args.templates).map_err(Failure::Usage)?;
            run_client(client, speak)
        }
    }
}

fn run_client<P: Protocol>(protocol: P, args: SpeakArgs) -> Result<Exit, Failure> {
    let servers: Rc<[Address]> = found(&args.addresses, P::DEFAULT_PORT)?.into();
    let own = match &args.own {
        None => 0,
        Some(own) => servers
            .iter()
            .position(|server| server.text == *own || server.matches(own))
            .ok_or_else(|| Failure::Usage(format!("--own {own} is not one of the addresses")))?,
    };
    let protocol = Rc::new(protocol);
    let task = async move {
        if args.follow {
            return Err(probes::follow(&protocol, &servers).await);
        }
        if args.who_leads {
            return probes::print_leader(&protocol, &servers, args.timeout).await;
        }
        if args.ready {
            return probes::ready(&protocol, &servers, args.timeout).await;
        }
        if args.position {
            return probes::position(&protocol, &servers[own], args.timeout).await;
        }
        let shared = Rc::new(WorkerContext {
            protocol: protocol.clone(),
            servers: servers.clone(),
            model: args.model,
            talk_to: args.talk_to,
            read_from: match args.read_from {
                // The final reads visit every server, including the leader.
                Some(ReadFrom::Replica) if std::env::var_os(jsonl::FINAL_READS_ENV).is_some() => {
                    Some(ReadFrom::Own)
                }
                read_from => read_from,
            },
            own,
            timeout: args.timeout,
            leader: leader_cache::LeaderCache::default(),
            names_sessions: std::env::var_os(jsonl::SESSIONS_ENV).is_some(),
            // With `--talk-to leader`, the harness does not know the server until it is reported.
            reported_server: Cell::new((args.talk_to == TalkTo::Own).then_some(own)),
        });
        main_loop::serve(shared, args.concurrency).await?;
        Ok(Exit::Success)
    };
    run_task(task::erased(task))
}

fn run_task(task: impl Future<Output = Result<Exit, Failure>> + 'static) -> Result<Exit, Failure> {
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build_local(LocalOptions::default())
        .map_err(|error| Failure::Cluster(format!("cannot wait for sockets: {error}")))?;
    // Waking a spawned task needs no system call, unlike waking the future in `block_on`.
    let task = runtime.block_on(async { spawn_local(task).await });
    task.expect("a speaker neither panics nor is cancelled")
}

fn found(addresses: &[String], port: u16) -> Result<Vec<Address>, Failure> {
    let addresses = addresses.iter();
    if std::env::var_os(jsonl::DYNAMIC_ADDRESSES_ENV).is_some() {
        let unresolved = addresses.map(|address| Address::unresolved(address, port));
        return Ok(unresolved.collect());
    }
    let found = addresses.map(|address| Address::resolve(address, port));
    found.collect::<Result<_, _>>().map_err(Failure::Usage)
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;
    use paxosctl_engine::system::PROTOCOLS;
    use paxosctl_engine::workload;

    use super::operation::Model;
    use super::*;

    #[test]
    fn plans_are_validated_against_the_workloads_that_clients_implement() {
        for protocol in PROTOCOLS {
            let has = match protocol.name {
                "etcd" => etcd::Etcd::supports,
                "redis" => redis::Redis::supports,
                "nats" => nats::Nats::supports,
                "postgres" => postgres::Postgres::supports,
                "mariadb" => mariadb::MariaDb::supports,
                "zookeeper" => zookeeper::ZooKeeper::supports,
                "rabbitmq" => rabbitmq::RabbitMq::supports,
                "lines" => stdio_store::StdioStore::supports,
                "http" => http::HttpApi::supports,
                "command" => command::CommandClient::supports,
                other => panic!("add {other} here"),
            };
            for workload in workload::Model::for_external_systems().chain([workload::Model::Watch])
            {
                let (name, workload_name) = (protocol.name, workload.as_str());
                let model = Model::from_str(workload_name, false).expect(workload_name);
                assert_eq!(
                    protocol.supports(workload),
                    has(model),
                    "{name}: {workload_name}"
                );
            }
        }
    }
}
