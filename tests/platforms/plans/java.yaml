version: 1
system:
  name: races-java
  servers: {count: 1, start: "java -cp {here}/classes Store {ip} 7000", ready: {tcp: 7000}}
  clients: {speaks: http, port: 7000, read: "GET /{workload}/{key}", add: "POST /add/{key}/{value}"}
  workloads: [counter]
traffic:
  - {at: 0s, for: 3s, load: {clients: 2, rate: 15/s}}
faults:
  - {at: 1s, power_off: s1, restart_after: 200ms}
