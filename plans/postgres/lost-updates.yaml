# PostgreSQL loses updates at read committed.
# That is its default level. Each statement sees the latest committed data, so a transaction that reads a key twice
# can see two values (`internal`, `G-single`), and two transactions can read the same value and both update it
# (`lost-update`). `claims` is the level to check against, and `anomalies` lists exactly what must be found.
version: 1
name: postgres-lost-updates
# Detect deadlocks after 10 ms instead of one second.
system: {use: postgres, isolation: read-committed, arguments: "-c deadlock_timeout=10ms"}
workload: list-append
claims: serializable
cluster: {servers: 1}
traffic:
  # With one key at a time, a hundred transactions are enough to show all four anomalies.
  - {at: 0s, for: 5s, load: {clients: 8, keys: 1}}
expect: {anomalies: [internal, lost-update, G-single, G2-item]}
