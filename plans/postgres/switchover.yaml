# PostgreSQL keeps all rows in a graceful switchover.
# The replicas are partitioned when the primary stops, and lack the last rows. A primary that stops gracefully sends
# them its whole WAL before it exits, so any of them can be promoted. A killed primary does not: see lost-rows.yaml.
version: 1
name: postgres-switchover
# A stopping primary serves only the replicas that are still connected. With the description's timeout of 3 s, they
# disconnect before TCP retransmits if the partition is healed late.
system: {use: postgres, arguments: "-c wal_receiver_timeout=60s"}
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 18s, load: {clients: 16, rate: 200/s, mix: {add: 1}}}
faults:
  - {at: 3800ms, for: 500ms, partition: "leader | followers"}
  - {at: 4s, stop: leader, restart_after: 10s}   # it restarts as a replica
  - {at: 11s, do: {promote: "ahead()"}}          # after TCP has retransmitted what the partition dropped
settle: 60s
