# An unclean leader election loses records.
# A leader that is partitioned from its followers continues as the only in-sync replica, even with acks=all. When it
# dies, the controller elects a follower that lacks the latest records. Kafka documents this in "Unclean leader
# election: What if they all die?". The safe variant is unclean-election-safe.yaml.
version: 1
name: kafka-unclean-election
system: {use: kafka, arguments: "--override min.insync.replicas=1 --override unclean.leader.election.enable=true"}
cluster: {roles: {controllers: 1}}
traffic:
  - {at: 0s, for: 25s, load: {clients: 1, rate: 20/s, keys: 1, mix: {send: 1}}}
faults:
  - {when: {acked: 10}, partition: "leader | brokers"}
  # Acknowledgements resume only when the leader has removed its followers from the in-sync replicas.
  - {when: {acked: 50}, kill: leader}
settle: 90s
expect: {violated: [lost], may_violate: [offsets, doubled, poll-skip, nonmonotonic-poll]}
