# A sharded MongoDB cluster: a config server (s1), two shards (s2 to s4, s5 to s7), and a router (s8), which alone serves clients.
# Try it with `paxosctl system check --try mongodb-sharded.yaml`.
version: 1
name: mongodb-sharded
lists:
  shard_sets: {each: "rs{shard}/{shard:27017}", of: data, per: shard, join: " "}
servers:
  ready: {tcp: 27017, run: "python3 {bundled:mongodb_client.py} ready {ip}:27017"}
  within: 120s
roles:
  config:
    count: 1
    clients: false
    start: "mongod --configsvr --replSet config --port 27017 --bind_ip {ip} --dbpath {dir}"
    once_ready: "python3 {bundled:mongodb_client.py} initiate {shard:27017}"
  data:
    count: 6
    shard_size: 3
    clients: false
    start: "mongod --shardsvr --replSet rs{shard} --port 27017 --bind_ip {ip} --dbpath {dir}"
    once_ready: "python3 {bundled:mongodb_client.py} initiate {shard:27017}"
    leader: {run: "python3 {bundled:mongodb_client.py} leader {shard:27017} --once"}
  routers:
    count: 1
    after: {config: ready, data: ready}
    start: "mongos --configdb config/{config:27017} --bind_ip {ip}"
once_ready: "python3 {bundled:mongodb_client.py} shard {routers:27017} {shard_sets}"
clients:
  run: >
    python3 {bundled:mongodb_client.py} serve {routers:27017} --own {server:27017}
    --workload {workload} --concurrency {concurrency}
workloads: [register, set, log, counter]
