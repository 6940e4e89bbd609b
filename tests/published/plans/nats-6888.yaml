# The whole cluster crashes while the stream's assignment is only in the Raft log of the metadata group.
version: 1
system: nats
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 35s, load: {clients: 6, rate: 25/s, mix: {add: 1}}}
faults:
  - {when: {acked: 25}, kill: servers, restart_after: 500ms}
settle: 30s
