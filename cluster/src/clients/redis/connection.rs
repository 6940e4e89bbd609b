//! A connection that follows the redirects of Redis Cluster:
//! <https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/>.
//!
//! A server responds with `MOVED` or `ASK` instead of executing a command, so sending that command to the named server
//! cannot apply it twice. No other error leads to a second attempt.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use super::super::address::Address;
use super::super::protocol::Protocol;
use super::super::resp::Reply;
use super::super::stream::{BufferedStream, OpError};
use super::{Redis, call, exchange, into_result, nodes};

/// Servers that disagree about a slot can redirect in a circle.
const MAX_REDIRECTS: usize = 5;
/// How long a key's replica is remembered. A promoted replica keeps serving reads, so no redirect reveals a failover.
const REPLICA_TTL: Duration = Duration::from_millis(500);

/// The server of a key's shard that executes a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    Master,
    /// The worker's first server if it belongs to the shard, otherwise the master.
    Home,
    /// A replica, or the master if the shard has none.
    Replica,
}

/// The connections of one worker: to the server that it was given, and to those that it was redirected to.
pub struct Connection {
    /// The address of the first server.
    home: Address,
    /// Open connections by address. That of `home` is never removed.
    wires: HashMap<String, BufferedStream>,
    /// The server to which each key was last `MOVED`.
    owners: HashMap<String, String>,
    /// The replica that serves each key's reads, if its shard has one, and the time of that lookup.
    replicas: HashMap<String, (Option<String>, Instant)>,
    /// The server that got the last command.
    current: String,
    /// The connections on which `READONLY` was sent.
    read_only: HashSet<String>,
    /// Whether a command was sent and not redirected.
    pub may_take_effect: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Redirect {
    /// The slot belongs to that server.
    Moved(String),
    /// The slot is migrating, and that server has this key.
    Ask(String),
}

impl Redirect {
    /// Parses `MOVED 3999 10.0.0.1:6381`. A missing host means that of `from`, the responding server.
    fn parse(reply: &Reply, from: &str) -> Option<Redirect> {
        let Reply::Error(error) = reply else {
            return None;
        };
        let [kind, _slot, target] = error.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let target = endpoint(target, from)?;
        match kind {
            "MOVED" => Some(Redirect::Moved(target)),
            "ASK" => Some(Redirect::Ask(target)),
            _ => None,
        }
    }
}

/// Normalizes an address that the server `from` reported. Redis writes IPv6 addresses without brackets.
pub fn endpoint(text: &str, from: &str) -> Option<String> {
    Some(match text.rsplit_once(':')? {
        ("", port) => format!(
            "{}:{port}",
            from.rsplit_once(':').map_or(from, |(host, _)| host)
        ),
        (host, port) if host.contains(':') && !host.starts_with('[') => format!("[{host}]:{port}"),
        _ => text.to_owned(),
    })
}

impl Connection {
    pub fn new(wire: BufferedStream, home: &Address) -> Connection {
        Connection {
            home: home.clone(),
            wires: HashMap::from([(home.text.clone(), wire)]),
            owners: HashMap::new(),
            current: home.text.clone(),
            replicas: HashMap::new(),
            read_only: HashSet::new(),
            may_take_effect: false,
        }
    }

    /// The connection to the first server.
    pub fn home(&mut self) -> &mut BufferedStream {
        let wire = self.wires.get_mut(&self.home.text);
        wire.expect("it is never removed")
    }

    /// The connection that carried the last command.
    pub fn current(&mut self) -> &mut BufferedStream {
        let wire = self.wires.get_mut(&self.current);
        wire.expect("it carried a command")
    }

    /// The server that got the last command.
    pub fn current_address(&self) -> String {
        self.current.clone()
    }

    /// Executes a command in the shard of its first key.
    pub async fn route(
        &mut self,
        redis: &Redis,
        args: &[&str],
        route: Route,
    ) -> Result<Reply, OpError> {
        let key = args[if args[0] == "EVAL" { 3 } else { 1 }];
        let mut target = self.owners.get(key).unwrap_or(&self.home.text).clone();
        if route == Route::Replica
            && let Some(replica) = self.replica_of(key).await?
        {
            redis.was_redirected.set(true);
            self.select(redis, replica).await?;
            self.allow_replica_reads().await?;
            target = self.current_address();
        }
        let (mut is_asking, mut redirects) = (false, 0);
        loop {
            self.may_take_effect = false;
            self.select(redis, target).await?;
            if is_asking {
                call(self.current(), &["ASKING"]).await?;
            }
            self.may_take_effect = true;
            let reply = exchange(self.current(), args).await?;
            let Some(redirect) = Redirect::parse(&reply, &self.current) else {
                return into_result(reply);
            };
            self.may_take_effect = false;
            redis.was_redirected.set(true);
            redirects += 1;
            if redirects > MAX_REDIRECTS {
                return into_result(reply);
            }
            (target, is_asking) = match redirect {
                Redirect::Moved(_)
                    if route == Route::Home && !self.read_only.contains(&self.home.text) =>
                {
                    self.current.clone_from(&self.home.text);
                    self.allow_replica_reads().await?;
                    (self.home.text.clone(), false)
                }
                Redirect::Moved(owner) => {
                    self.owners.insert(key.to_owned(), owner.clone());
                    (owner, false)
                }
                Redirect::Ask(importer) => (importer, true),
            };
        }
    }

    /// A replica of the key's shard, according to the first server.
    async fn replica_of(&mut self, key: &str) -> Result<Option<String>, OpError> {
        if let Some((replica, since)) = self.replicas.get(key)
            && since.elapsed() < REPLICA_TTL
        {
            return Ok(replica.clone());
        }
        self.current.clone_from(&self.home.text);
        let home = self.current_address();
        let replica = nodes::replica(self.home(), &home, key).await?;
        self.replicas
            .insert(key.to_owned(), (replica.clone(), Instant::now()));
        Ok(replica)
    }

    /// Sends `READONLY` to the current server, once per connection.
    async fn allow_replica_reads(&mut self) -> Result<(), OpError> {
        if !self.read_only.contains(&self.current) {
            call(self.current(), &["READONLY"]).await?;
            self.read_only.insert(self.current_address());
        }
        Ok(())
    }

    /// Makes `target` the current server, and connects to it unless there is a usable connection.
    async fn select(&mut self, redis: &Redis, target: String) -> Result<(), OpError> {
        if self.home.matches(&target) {
            self.current.clone_from(&self.home.text);
            return Ok(());
        }
        if !self
            .wires
            .get_mut(&target)
            .is_some_and(|wire| wire.is_idle())
        {
            let address =
                Address::resolve(&target, Redis::DEFAULT_PORT).map_err(OpError::Failed)?;
            let wire = BufferedStream::connect(&address).await;
            let mut wire =
                wire.map_err(|error| OpError::Unreached(format!("{target}: {error}")))?;
            redis.prepare(&mut wire).await?;
            self.read_only.remove(&target);
            self.wires.insert(target.clone(), wire);
        }
        self.current = target;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirects_name_a_server() {
        let parse = |error: &str| Redirect::parse(&Reply::Error(error.into()), "s1:6379");
        let moved = |target: &str| Some(Redirect::Moved(target.into()));
        assert_eq!(parse("MOVED 1 10.0.0.2:7000"), moved("10.0.0.2:7000"));
        assert_eq!(parse("MOVED 1 :7000"), moved("s1:7000"));
        assert_eq!(parse("MOVED 1 ::1:7000"), moved("[::1]:7000"));
        assert_eq!(parse("ASK 1 s2:1"), Some(Redirect::Ask("s2:1".into())));
        for other in ["MOVED", "MOVED 1 s2", "TRYAGAIN 1 s2:1", "ERR MOVED 1 s2:1"] {
            assert_eq!(parse(other), None, "{other}");
        }
    }
}
