version: 1
name: shop
roles:
  db: {use: postgres, count: 1}
  app:
    count: 2
    tolerates: 1
    start: "python3 {here}/shop.py {ip} {db.ip} carrier:9000"
    ready: {tcp: 8080}
beside:
  carrier: {start: "python3 {here}/carrier.py", ready: {tcp: 9000}}
setup: >-
  psql -h {db.ip} -U postgres -c "CREATE TABLE charges (key uuid PRIMARY KEY, order_id uuid)"
load: "sh {here}/order.sh {app:8080}"
checks:
  charged-once: {run: "sh {here}/charged-once.sh {db.ip}", violates: [1], retry: false}
  shipped: {run: "sh {here}/shipped.sh carrier:9000", violates: [1], retry: false}
survives: [process, network]
