version: 1
name: reviews
about: a service whose node-resque worker publishes each product's number of reviews
roles:
  redis:
    count: 1
    start: "redis-server --bind {ip} --protected-mode no --dir {dir} --appendonly yes"
    ready: {speaks: redis}
  web: {count: 1, after: redis, start: "reviews.mjs web {redis.ip}", ready: {tcp: 8080}}
  worker: {count: 1, after: redis, start: "reviews.mjs worker {redis.ip}", ready: {prints: "worker started"}}
load: "sh {here}/review.sh {web:8080}"
checks:
  published: {run: "sh {here}/published.sh {web:8080}", violates: [1]}
survives: [process, network]
