# Ann reads a row that Bob inserted and Cy updated, both after her snapshot. PostgreSQL attributes her conflict to Cy,
# and misses her write skew with Bob. The delay only keeps her transaction open.
version: 1
system: ../systems/postgres/single.yaml
workload: list-append
cluster:
  clients: [ann, bob, cy]
traffic:
  - {at: 0s, as: ann, txn: [[append, a, 1]]}
  - {as: bob, txn: [[r, a, null]]}
  - {as: cy, txn: [[r, a, null]]}
  - {at: 4s, as: ann, txn: [[append, a, 2], [append, a, 3], [append, a, 4], [append, a, 5], [r, y, null]]}
  - {at: 5s, as: bob, txn: [[r, a, null], [append, y, 1]]}
  - {as: cy, txn: [[append, y, 2]]}
  - {at: 10s, as: cy, txn: [[r, a, null], [r, y, null], [append, b, 1]]}
faults:
  - {at: 3s, for: 6s, delay: {link: "s1 -> ann", by: 400ms}}
