# Redis loses writes when its master dies.
# The master acknowledges a write before the replicas have it. Here their links have 150 ms of latency, as
# between regions, so the last 150 ms of writes are still in flight. To model a machine failure, the partition
# and the kill happen at the same moment. (Killing only the process loses almost nothing, because the kernel
# still sends its socket buffers.) The safe variant, master-dies-safe.yaml,
# waits for the replicas.
version: 1
name: redis-master-dies
system: redis
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 20s, load: {clients: 8, rate: 400/s, mix: {add: 1}}}
faults:
  - {at: 1s, for: 4s, delay: {link: "leader -> followers", by: 150ms}}
  # If the sentinels fail to elect a failover leader, they retry after ten seconds.
  - {at: 3s, for: 14s, partition: "leader | followers"}
  - {at: 3s, kill: leader, restart_after: 14s}
settle: 30s
expect: {violated: [lost]}
