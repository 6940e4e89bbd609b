version: 1
system: etcd
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 10s, load: {clients: 2, rate: 10/s}}
faults:
  - {at: 1s, for: 1s, partition: "s1 | rest"}
  - {at: 3s, for: 2s, clock: {node: s2, jump: +1h}}
  - {at: 6s, power_off: s3, restart_after: 500ms}
