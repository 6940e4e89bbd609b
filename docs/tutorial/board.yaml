version: 1
name: board
servers:
  count: 3
  start: >-
    python3 {here}/board.py --listen {ip}:7000 --members {servers:7000}
    --data {dir} --snapshot-every 100
  ready: {http: {port: 7000, path: /leader}}
clients: {speaks: http, port: 7000, append: "POST /messages {value}", read: "GET /messages"}
workloads: [log]
leader: {run: "curl -sf {ip}:7000/leader"}
digest: {run: "curl -sf {ip}:7000/dump"}
