# The pool does not release a connection on which BEGIN failed. After four such failures it has no connection left, and
# every request waits until its timeout.
version: 1
name: pgx-712
system: ../systems/pgx/ledger.yaml
traffic:
  - {at: 0s, for: 6s, load: {clients: 2, rate: 10/s}}
faults:
  - {when: {request: {from: app, to: db, name: BEGIN}, from: 1s}, times: 4, lose: call()}
settle: 15s
