# PostgreSQL 14 or later: one primary, and replicas that stream its WAL. A replica becomes the primary
# only when it is promoted: `do: {promote: "ahead()"}`.
version: 1
name: postgres
about: a relational database with replicas that stream the primary's log

# Debian installs most of these outside PATH; paxosctl finds them there too.
needs:
  postgres: "sudo apt-get install -y postgresql"
  initdb: "sudo apt-get install -y postgresql"
  pg_ctl: "sudo apt-get install -y postgresql"
  pg_basebackup: "sudo apt-get install -y postgresql"
  pg_isready: "sudo apt-get install -y postgresql"
  psql: "sudo apt-get install -y postgresql"

lists:
  hosts: {each: "{name_or_ip}", join: ","}

servers:
  # `initdb` takes the encoding and the time zone from these. Without a locale, it would choose SQL_ASCII.
  env: {LANG: C.UTF-8, TZ: UTC}
  # Replicas start from a copy of s1, the first primary.
  after: s1
  prepare:
    run: "pg_basebackup --host {s1.name_or_ip} --username postgres --pgdata data --checkpoint fast --no-sync --write-recovery-conf"
    reuse: true
  files:
    hba.conf: |
      host all all all trust
      host replication all all trust
    # A former primary must not restart as a second primary: it is reinitialized as a replica of the new
    # primary, if there is one.
    # No other process can be using these files, so any lock file is stale. After a power loss it may be empty, which
    # PostgreSQL rejects. Debian's `pg_ctlcluster` also removes it.
    # By default, a recovery syncs each of over a thousand files. Most runs of a search take the shortcut of one `syncfs`.
    restart.sh: |
      rm -f data/postmaster.pid
      if [ ! -e data/standby.signal ] &&
        new=$(psql -AtX "host={hosts} user=postgres target_session_attrs=primary connect_timeout=2" -c "select inet_server_addr()")
      then
        rm -rf data
        pg_basebackup --host "$new" --username postgres --pgdata data --checkpoint fast --no-sync --write-recovery-conf
      fi
      if {shortcuts} && [ "$(cat data/PG_VERSION)" -ge 14 ]; then set -- "$@" -c recovery_init_sync_method=syncfs; fi
      exec "$@"
  # A replica follows whichever server is the primary, and disconnects after three seconds of silence. The WAL receiver
  # ignores `connect_timeout`: without keepalives, it waits two hours for a peer that died during the handshake.
  start: >
    postgres -D {dir}/data -k /tmp -c listen_addresses={ip} -c hba_file={dir}/hba.conf
    -c 'primary_conninfo=host={hosts} user=postgres target_session_attrs=primary keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000'
    -c wal_keep_size=1GB -c wal_retrieve_retry_interval=200ms -c wal_receiver_timeout=3s
  restart: >
    sh restart.sh postgres -D {dir}/data -k /tmp -c listen_addresses={ip} -c hba_file={dir}/hba.conf
    -c 'primary_conninfo=host={hosts} user=postgres target_session_attrs=primary keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000'
    -c wal_keep_size=1GB -c wal_retrieve_retry_interval=200ms -c wal_receiver_timeout=3s
  # Shutdown does not wait for clients, but does wait until the replicas have the whole WAL.
  stop: SIGINT
  # All replicas stream from one primary.
  ready: {run: "paxosctl speak postgres --ready {servers:5432}"}

only:
  s1:
    prepare:
      run: "initdb --pgdata data --username postgres --auth trust --no-sync"
      reuse: true
    ready: {run: "pg_isready --host {ip} --username postgres"}

# Clients connect to the primary, and look for a new one after an error.
clients: {speaks: postgres, talk_to: leader}
leader: {speaks: postgres}
position: {speaks: postgres}
digest: {run: "paxosctl operate postgres digest {ip}:5432", optional: true}

do:
  checkpoint: {run: "paxosctl operate postgres checkpoint {ip}:5432", safe: any}
  vacuum: {run: "paxosctl operate postgres vacuum {ip}:5432", safe: leader}
  backup: >
    sh -c 'rm -rf {shared}/backup {shared}/partial &&
    pg_basebackup --host {ip} --username postgres --pgdata {shared}/partial --checkpoint fast --no-sync && mv {shared}/partial {shared}/backup'
  # Replaces the data of a server that is down. s1 becomes the primary, and the others become its replicas.
  restore: >
    sh -c 'test -d {shared}/backup && rm -rf data && cp -a {shared}/backup data && rm -f data/standby.signal &&
    if [ {name_or_ip} != {s1.name_or_ip} ]; then touch data/standby.signal; fi'
  promote: "pg_ctl promote -D {dir}/data"
  # Cancels commits that are waiting for a synchronous replica, as a client timeout would.
  cancel: >
    psql -AtX -h {ip} -U postgres
    -c "select count(pg_cancel_backend(pid)) from pg_stat_activity where wait_event = 'SyncRep'"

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
  wal-replayed: "redo starts at"
  checkpoint: "checkpoint complete"
