# Once the members declare each other dead, each side of the partition updates its own copy of the counter. Only one
# copy survives the merge.
version: 1
system: ../systems/hazelcast/cluster.yaml
workload: counter
traffic:
  - {at: 0s, for: 35s, load: {clients: 30, rate: 20/s, mix: {add: 3, read: 1}}}
faults:
  - {at: 2s, for: 20s, partition: "s2 | rest"}
settle: 60s
