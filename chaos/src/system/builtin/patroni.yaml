# Patroni 3.0 or later: PostgreSQL with automatic failover. The primary holds a leader lock in etcd.
version: 1
name: patroni
about: PostgreSQL with automatic failover, coordinated through etcd

# Patroni from PyPI works too, in a virtual environment: pip install 'patroni[etcd3,psycopg2-binary]'
needs:
  patroni: "sudo apt-get install -y patroni python3-etcd"
  etcd: "sudo apt-get install -y etcd-server"
  postgres: "sudo apt-get install -y postgresql"
  initdb: "sudo apt-get install -y postgresql"
  pg_basebackup: "sudo apt-get install -y postgresql"
  pg_rewind: "sudo apt-get install -y postgresql"

lists:
  peers: {of: etcd, each: "{name}=http://{name_or_ip}:2380", join: ","}

servers:
  # `initdb` takes the encoding and the time zone from these. Without a locale, it would choose SQL_ASCII.
  env: {LANG: C.UTF-8, TZ: UTC}

roles:
  postgres:
    count: 3
    after: etcd
    # Patroni merges the YAML files of a directory in alphabetical order, so a plan can change any setting:
    #   system: {use: patroni, files: {settings.yml: "bootstrap: {dcs: {synchronous_mode: true}}"}}
    start: "patroni {dir}"
    files:
      # The lock's `ttl` is the shortest that Patroni allows; the default is 30 s.
      patroni.yml: |
        scope: main
        name: {name}
        restapi: {listen: "{ip}:8008", connect_address: "{ip}:8008"}
        etcd3: {hosts: "{etcd:2379}"}
        watchdog: {mode: "off"}
        bootstrap:
          dcs: {ttl: 20, loop_wait: 2, retry_timeout: 5, postgresql: {use_pg_rewind: true}}
          initdb: [no-sync]
        postgresql:
          listen: "{ip}:5432"
          connect_address: "{ip}:5432"
          data_dir: {dir}/data
          basebackup: {checkpoint: fast}
          authentication: {superuser: {username: postgres}, replication: {username: replicator}}
          pg_hba: [local all all trust, host all all all trust, host replication all all trust]
          parameters: {unix_socket_directories: /tmp, shared_buffers: 16MB}
    # Only Patroni gets the signal, and it shuts PostgreSQL down.
    stop: SIGTERM
    ready: {http: {port: 8008, path: /readiness}}
    within: 120s
    # Waits until all replicas stream from the primary, and creates the client's tables if it is used.
    once_ready: "paxosctl speak postgres --ready {postgres:5432}"
  etcd:
    count: 3
    clients: false
    start: >
      etcd --name {name} --data-dir {dir}/data --initial-cluster {peers}
      --listen-client-urls http://{ip}:2379 --advertise-client-urls http://{name_or_ip}:2379
      --listen-peer-urls http://{ip}:2380 --initial-advertise-peer-urls http://{name_or_ip}:2380
    ready: {speaks: etcd}
    leader: {speaks: etcd}

# Clients connect to the primary, and look for a new one after an error.
clients: {speaks: postgres, talk_to: leader}
leader: {speaks: postgres}
position: {speaks: postgres}

do:
  # patronictl exits with 0 even if the switchover fails.
  switchover: {run: "sh -c 'patronictl -c {dir}/patroni.yml switchover --force | grep Successfully'", safe: leader}
  checkpoint: {run: "paxosctl operate postgres checkpoint {ip}:5432", safe: leader}
  vacuum: {run: "paxosctl operate postgres vacuum {ip}:5432", safe: leader}

workloads: [set, register, log, queue, counter, list-append, rw-register, mutex, bank, long-fork, unique-ids]
# Transactions run at read committed unless a plan sets `isolation`, and are checked against that level.
claims:
  set: durable
  register: durable
  log: durable
  queue: durable
  counter: durable
  mutex: fenced
  list-append: read-committed
  rw-register: read-committed

# Reports count these events, and a plan can `require` them.
events:
  failover: "promoted self to leader"
  rewind: "running pg_rewind"
