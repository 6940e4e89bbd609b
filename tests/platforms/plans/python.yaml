version: 1
system:
  name: board
  servers:
    count: 1
    start: "python3 {here}/board.py --listen {ip}:7000 --members {servers:7000} --data {dir} --snapshot-every 10"
    ready: {http: {port: 7000, path: /leader}}
  clients: {speaks: http, port: 7000, append: "POST /messages {value}", read: "GET /messages"}
  workloads: [log]
traffic:
  - {at: 0s, for: 3s, load: {clients: 2, rate: 15/s}}
faults:
  - {at: 1s, kill: s1, restart_after: 200ms}
