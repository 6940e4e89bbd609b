version: 1
name: ledger
about: a double-entry ledger on PostgreSQL, with the connection pool of pgx
roles:
  db:
    use: postgres
    count: 1
    setup: "psql -X -h {db.ip} -U postgres -c 'create table entries (transfer text, account text, amount int)'"
  app:
    count: 1
    # Four connections are the default on up to four cores.
    start: "ledger 'host={db.ip} user=postgres connect_timeout=2 pool_max_conns=4'"
    ready: {tcp: 8080}
load: "sh {here}/transfer.sh {app:8080}"
checks:
  booked: {run: "sh {here}/booked.sh {db.ip}", violates: [1], retry: false}
survives: [process, network]
