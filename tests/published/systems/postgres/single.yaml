version: 1
name: postgres-single
about: one PostgreSQL server, with serializable transactions
servers:
  count: 1
  prepare: "initdb --pgdata data --username postgres --auth trust --no-sync"
  files: {hba.conf: "host all all all trust\n"}
  # A power loss can leave an empty lock file, which PostgreSQL rejects. Random transactions often deadlock.
  start: >
    sh -c 'rm -f data/postmaster.pid;
    exec postgres -D {dir}/data -k /tmp -c listen_addresses={ip} -c hba_file={dir}/hba.conf -c deadlock_timeout=20ms'
  stop: SIGINT
  ready: {run: "pg_isready --host {ip} --username postgres"}
once_ready: "psql -X -h {ip} -U postgres -c 'create table if not exists lists (key text primary key, items text[])'"
clients: {run: "release-python {here}/client.py {server:5432} {concurrency}"}
workloads: [list-append]
claims: serializable
