# s1 and s5 miss the same writes. s5 receives them in a DIFF, which leaves a hole in its committedLog. It has the highest
# id, so it wins the next election, and synchronizes s1 from that log. The log holds only 500 transactions.
version: 1
system: ../../systems/zookeeper/cluster.yaml
workload: set
cluster: {servers: 5}
traffic:
  - {at: 0s, for: 55s, load: {clients: 10, rate: 4/s, mix: {add: 1}}}
faults:
  - {at: 4s, kill: s1}
  - {at: 5s, kill: s5, restart_after: 7s, name: lag}
  - {when: {after: lag, and: 3s}, kill: leader, name: election}
  - {when: {prints: {s5: "Have quorum of supporters"}, from: election, and: 1s}, restart: s1}
settle: 20s
