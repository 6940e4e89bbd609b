# A server dies after it creates a transaction log, and before it writes the header. The first restart makes it begin
# a new log.
version: 1
system: ../systems/zookeeper/cluster.yaml
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 30s, load: {clients: 6, rate: 20/s, mix: {add: 1}}}
faults:
  - {at: 2s, kill: s1, restart_after: 100ms}
  - {when: {creates: {s1: "log.*"}, from: f1}, kill: s1, restart_after: 100ms}
settle: 60s
