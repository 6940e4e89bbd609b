# NATS 2.9 or later with JetStream: message streams, each replicated by its own Raft group.
version: 1
name: nats
about: a message system whose streams are replicated by Raft

needs: {nats-server: "sudo apt-get install -y nats-server"}

lists:
  routes: {each: "nats://{name_or_ip}:6222", join: ", "}
  # JetStream does not start in a cluster of one server. A list has its separator only if there are several.
  cluster_if_several: {each: "# {name}", join: "\ninclude cluster.conf\n"}

servers:
  files:
    nats.conf: |
      server_name: {name}
      listen: "{ip}:4222"
      http: "{ip}:8222"
      jetstream { store_dir: "{dir}/store" }
      {cluster_if_several}
    cluster.conf: |
      cluster { name: paxosctl, listen: "{ip}:6222", routes: [{routes}] }
    # Only a user of the system account may remove a server.
    operator.conf: |
      include nats.conf
      accounts { $SYS { users: [{ user: operator }] } }
  start: nats-server --config {dir}/nats.conf
  # A stream exists, or can be created. In a cluster, it has three replicas.
  ready: {speaks: nats}

# Each client connects to its own server, which forwards requests to the stream's leader.
clients: {speaks: nats, port: 4222, talk_to: own}
leader: {speaks: nats}
position: {speaks: nats}
digest: {run: "paxosctl operate nats digest {ip}:8222", optional: true}

do:
  step-down: {run: "paxosctl operate nats step-down {ip}:4222", safe: leader}
  remove:
    run: "paxosctl operate nats remove --name {name} {ip}:4222 {others:4222}"
    membership: remove
    safe: any
    server_args: "--config {dir}/operator.conf"
  # A removed server can return only under a new name.
  add:
    run: "paxosctl operate nats add --name {name} {ip}:4222"
    membership: add
    wipe: true
    args: "--server_name {name}-{join}"
    start_first: true

# NATS syncs every two minutes, unless `sync_interval` is set.
crash: {servers: 3, may_lose: 2m}
workloads: [log, set, register, queue, unique-ids]
claims: durable

# Reports count these events, and a plan can `require` them.
events:
  leader-elected: "new stream leader"
  snapshot-saved: {creates: "snap.*"}
