# A power loss on all brokers loses records.
# Kafka acknowledges records without syncing them, even with acks=all. It documents this in "Application vs. OS Flush
# Management". The safe variant is power-loss-safe.yaml.
version: 1
name: kafka-power-loss
system: kafka
cluster: {roles: {controllers: 1}}
traffic:
  - {at: 0s, for: 15s, load: {clients: 1, rate: 40/s, keys: 4}}
faults:
  - {when: {acked: 30}, power_off: brokers}
settle: 90s
expect: {violated: [lost], may_violate: [offsets, doubled, poll-skip, nonmonotonic-poll]}
