# Partial partitions: chain, quorum loss and one-way.
# Naive Paxos livelocks or blocks under them ("Omni-Paxos: Breaking the Barriers of Partial
# Connectivity", EuroSys 2023):
#   chain        s1 and s5 cannot reach each other, but reach all others: leadership must not flap
#   quorum loss  only s3 reaches all servers: the leader is up, but has lost its majority
#   one way      the leader's outgoing messages are dropped, but it still receives messages
version: 1
name: partial-connectivity
cluster:
  servers: 5
  first_leader: s1
  clients: [ann, bob]
traffic:
  - {at: 500ms, for: 19s, load: {clients: 4, rate: 50/s, bytes: 16..128}}
  - {at: 1s, as: ann, say: "a whole network"}
  - {at: 3s, as: bob, say: "a chain"}
  - {at: 9s, as: ann, say: "a star"}
  - {at: 15s, as: bob, say: "a one-way street"}
  - {at: 19s, as: ann, say: "whole again", seen_by: all, within: 3s}
faults:
  - {at: 2s, for: 4s, name: chain, partition: "s1 | s5"}
  # s3 is in no group, so it reaches all servers.
  - {at: 8s, for: 4s, name: quorum-loss, partition: "s1 | s2 | s4 | s5"}
  - {at: 14s, for: 3s, name: one-way, partition: "leader -> rest"}
settle: 8s
expect:
  converged_within: 5s
  acked: 100%
  unavailable: {max: 5s}
