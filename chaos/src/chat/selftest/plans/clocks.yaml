# A leader's clock almost stops and its messages are dropped, while other servers lead. A leader with a message in
# flight serves no read until the message is chosen, so only one client writes, and only once the partition is in force.
version: 1
name: clocks
cluster:
  servers: 3
  first_leader: s1
  clients: [ann, bob, cy]
traffic:
  - {at: 0s, every: 9500ms, times: 2, as: ann, say: "hello"}
  - {at: 1100ms, every: 100ms, times: 15, as: cy, say: "news"}
  - {at: 4100ms, every: 100ms, times: 15, as: bob, say: "news"}
  - {at: 7100ms, every: 100ms, times: 15, as: ann, say: "news"}
  - {at: 1s, every: 50ms, times: 160, read: ann}
  - {at: 1s, every: 50ms, times: 160, read: bob}
  - {at: 1s, every: 50ms, times: 160, read: cy}
faults:
  - {at: 900ms, every: 3s, times: 3, for: 2s, clock: {node: leader, rate: 0.02}}
  - {at: 1s, every: 3s, times: 3, for: 2s, partition: "leader | rest"}
settle: 10s
