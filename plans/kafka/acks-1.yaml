# With acks=1, a failover loses records.
# The leader acknowledges records before its followers have them. It is partitioned from the other servers but not from
# the client, the controller elects a follower, and the old leader truncates its log when it rejoins. Kafka documents
# this under the producer setting `acks`. The safe variant is acks-1-safe.yaml.
version: 1
name: kafka-acks-1
system: {use: kafka, env: {KAFKA_PRODUCER: "acks=1"}}
# acks=1 turns idempotence off, so a retry may store a record twice.
claims: at-least-once
cluster: {roles: {controllers: 1}}
traffic:
  - {at: 0s, for: 15s, load: {clients: 1, rate: 20/s, keys: 1}}
faults:
  - {when: {acked: 10}, partition: "leader | rest"}
settle: 90s
expect: {violated: [lost], may_violate: [offsets, doubled, poll-skip, nonmonotonic-poll]}
