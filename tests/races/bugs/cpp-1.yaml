version: 1
name: cpp-1
about: a store of append-only topics
servers:
  count: 1
  start: "races-cpp {ip} 7000"
  env: {BUG: cpp-1}
  ready: {tcp: 7000}
clients:
  speaks: http
  port: 7000
  read: "GET /topics/{key}"
  append: "POST /topics/{key}/{value}"
  add: "POST /topics/{key}/{value}"
workloads: [log, set]
claims: linearizable
survives: [process, network, power, clock]
