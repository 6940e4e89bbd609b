# JobLock takes its lock with SETNX, and sets the timeout with a separate EXPIRE. A worker that dies in between leaves a
# lock that never expires, so that product's jobs are postponed forever. The silence keeps the EXPIRE from Redis until the kill.
# The scheduler sends EXPIRE too, in both releases. Its poll ends with SCAN, so the EXPIRE after the hold is a job's, if any.
version: 1
name: node-resque-285
system: ../systems/node-resque/reviews.yaml
traffic:
  - {at: 0s, for: 10s, load: {clients: 4, rate: 20/s}}
faults:
  - {when: {response: {from: worker, to: redis, name: SCAN}, from: 1s}, hold: call(), for: 50ms}
  - {when: {request: {from: worker, to: redis, name: EXPIRE}, from: f1}, silence: call(), for: 5s}
  - {at: 5s, kill: worker, restart_after: 200ms}
settle: 15s
