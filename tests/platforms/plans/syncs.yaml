version: 1
system:
  name: syncs
  servers: {count: 1, start: "paxosctl serve {ip}:7000 sh {here}/syncs.sh", ready: {tcp: 7000}}
  clients: {speaks: lines}
  workloads: [set]
traffic:
  - {at: 0s, for: 8s, load: {clients: 1, rate: 5/s, mix: {add: 1}}}
faults:
  - {at: 4s, power_off: s1, restart_after: 500ms}
