# MariaDB with Galera: every server accepts reads and writes, and a transaction is replicated when it
# commits. s1 bootstraps the cluster on its first start, and joins it on later starts.
version: 1
name: galera
about: MariaDB as a cluster in which every server takes writes

needs:
  mariadbd: "sudo apt-get install -y mariadb-server galera-4"
  mariadb-install-db: "sudo apt-get install -y mariadb-server galera-4"
  mariadb: "sudo apt-get install -y mariadb-server galera-4"
  rsync: "sudo apt-get install -y rsync"

servers:
  env: {LANG: C.UTF-8, TZ: UTC}
  # The other servers start from a copy of s1's data.
  after: s1
  prepare: "sh -c 'mkdir db'"
  files:
    my.cnf: |
      [mariadbd]
      datadir = {dir}/db
      socket = /tmp/sock
      bind_address = {ip}
      # Before MariaDB 11.6, the default is latin1.
      character_set_server = utf8mb4
      binlog_format = ROW
      innodb_autoinc_lock_mode = 2
      wsrep_on = ON
      wsrep_provider = /usr/lib/galera/libgalera_smm.so
      wsrep_cluster_address = gcomm://{servers:4567}
      wsrep_node_address = {ip}
      wsrep_sst_method = rsync
    # Clients connect from other hosts, without a password.
    users.sql: |
      create user if not exists root@'%';
      grant all on *.* to root@'%';
  start: "mariadbd --defaults-file={dir}/my.cnf"
  # A server aborts if its state transfer fails, and relies on its service manager to restart it.
  may_exit: "Will never receive state. Need to abort."
  # All servers are in one cluster.
  ready: {run: "paxosctl speak mariadb --ready {servers:3306}"}

only:
  s1:
    prepare:
      run:
        - "mariadb-install-db --no-defaults --datadir={dir}/db --auth-root-authentication-method=normal"
        # Without these tables, CONVERT_TZ returns NULL for a named time zone.
        - >
          sh -c '(echo "use mysql;"; mariadb-tzinfo-to-sql --skip-write-binlog /usr/share/zoneinfo) |
          mariadbd --no-defaults --bootstrap --datadir={dir}/db'
      reuse: true
    start: "mariadbd --defaults-file={dir}/my.cnf --wsrep-new-cluster --init-file={dir}/users.sql"
    restart: "mariadbd --defaults-file={dir}/my.cnf"
    ready: {tcp: 3306}

# Each client connects to its own server.
clients: {speaks: mariadb}

# After losing its quorum, a cluster must be bootstrapped manually.
survives: {spare: majority}

do:
  # The server leaves flow control and falls behind, as during a backup.
  backup-lock: {run: "mariadb --no-defaults -h {ip} -u root -e 'flush tables with read lock; do sleep(1)'", safe: any}

workloads: [rw-register, list-append, register, bank, long-fork]
# Galera's manual warns of lost updates and stale reads. Committed data is durable.
claims: {rw-register: read-committed, list-append: read-committed, register: durable}

# Reports count these events, and a plan can `require` them.
events:
  full-transfer: "SST completed on joiner"
  incremental-transfer: "IST received"
