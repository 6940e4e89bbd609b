version: 1
name: postgres-standalone
about: one PostgreSQL server with default settings
servers:
  count: 1
  prepare: "initdb --pgdata data --username postgres --auth trust --no-sync"
  files: {hba.conf: "host all all all trust\n"}
  # A power loss can leave an empty lock file, which PostgreSQL rejects.
  start: >
    sh -c 'rm -f data/postmaster.pid;
    exec postgres -D {dir}/data -k /tmp -c listen_addresses={ip} -c hba_file={dir}/hba.conf'
  stop: SIGINT
  ready: {run: "pg_isready --host {ip} --username postgres"}
clients: {speaks: postgres}
do:
  # A checkpoint that a disk fault aborts still counts as run.
  checkpoint: {run: "sh -c 'psql -X -h {ip} -U postgres -c checkpoint || true'", safe: any}
workloads: [set, register, log, queue, counter, bank]
claims: durable
survives: [process, network, power, clock, fail_fsync, disk_full]
