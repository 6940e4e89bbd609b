# Redis 6 or later, with Sentinel, which promotes a replica when the master fails.
version: 1
name: redis
about: a data structure store, replicated asynchronously, with failover by Sentinel

needs:
  redis-cli: "sudo apt-get install -y redis-tools"
  redis-server: "sudo apt-get install -y redis-server"
  redis-sentinel: "sudo apt-get install -y redis-sentinel"

servers:
  # Both programs save Sentinel's decisions in their configuration files, so a server restarts in its
  # last role. s1 is the initial master.
  files_once:
    redis.conf: "replicaof {s1.ip} 6379\n"
    sentinel.conf: |
      port 26379
      bind {ip}
      dir {dir}
      protected-mode no
      sentinel monitor main {s1.ip} 6379 2
      sentinel down-after-milliseconds main 1000
      sentinel failover-timeout main 5000
  start:
    redis: >
      redis-server {dir}/redis.conf --port 6379 --bind {ip} --protected-mode no --dir {dir}
      --appendonly yes --save ''
    sentinel: redis-sentinel {dir}/sentinel.conf
  # Ready means one master, all replicas connected to it, and sentinels that know them all. After a partition
  # this takes about ten seconds, during which the old master still acts as a master.
  # Sentinels discover replicas every ten seconds; this check shortens the interval while it waits (Redis 7).
  ready:
    - {run: "redis-cli -h {ip} -p 26379 sentinel debug info-period 200"}
    - {run: "paxosctl speak redis --ready --sentinels {servers:26379} {servers:6379}"}
    - {run: "redis-cli -h {ip} -p 26379 sentinel debug info-period 10000"}

only:
  s1: {files_once: {redis.conf: "# The initial master.\n"}}

# Clients get the master from the sentinels, and stay with it until an error. With `wait: 2` a write
# is acknowledged only if two replicas have it.
clients: {speaks: redis, sentinels: "{servers:26379}", talk_to: leader}
leader: {speaks: redis, sentinels: "{servers:26379}"}
position: {speaks: redis}
digest: {run: "paxosctl operate redis digest {ip}:6379", optional: true}

do:
  # redis-cli exits with 0 after an error reply, and has `-e` only since 6.2.
  failover: "sh -c 'reply=$(redis-cli -h {ip} -p 26379 sentinel failover main); echo $reply; test \"$reply\" = OK'"
  rewrite-aof: {run: "paxosctl operate redis rewrite-aof {ip}:6379", safe: any}

supports: {bytes: 256KiB}
workloads: [set, register, log, queue, counter, mutex, bank, long-fork, unique-ids]
# The AOF is synced once a second, unless `appendfsync` is set.
crash: {may_lose: 2s}
# Redis itself promises less: a failover may lose acknowledged writes. `durable` detects that loss.
claims: durable

# Reports count these events, and a plan can `require` them.
events:
  failover: "+switch-master"
  full-resync: "Full resync from"
  partial-resync: "Successful partial resynchronization"
