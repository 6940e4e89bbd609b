#!/usr/bin/env node
// Counts the reviews of each product, and publishes the count in a background job.
//
// Usage: reviews.mjs web|worker REDIS_HOST
import { createServer } from "node:http";
import Redis from "ioredis";
import resque from "node-resque";

const [role, host] = process.argv.slice(2);
const redis = new Redis({ host, maxRetriesPerRequest: null });
const connection = { redis };

const jobs = {
  // The arguments are the product and the review's number.
  publish: {
    // One job per product runs at a time, so that an older count never replaces a newer count.
    plugins: ["JobLock"],
    pluginOptions: {
      JobLock: {
        lockTimeout: 3,
        key() {
          return `lock:${this.args[0]}`;
        },
      },
    },
    perform: async (product) => redis.set(`published:${product}`, await redis.get(`reviews:${product}`)),
  },
};

async function connect(component) {
  component.on("error", (error) => console.error(error.message));
  await component.connect();
  return component;
}

async function web() {
  const queue = await connect(new resque.Queue({ connection }, jobs));
  async function review(product) {
    const count = await redis.incr(`reviews:${product}`);
    await queue.enqueue("default", "publish", [product, count]);
    return count;
  }
  createServer(async (request, response) => {
    const [, , product] = request.url.split("/");
    try {
      const count = await (request.method === "POST" ? review(product) : redis.get(`published:${product}`));
      response.end(`${count ?? 0}\n`);
    } catch (error) {
      response.writeHead(503).end(error.message);
    }
  }).listen(8080);
}

async function worker() {
  const components = [
    new resque.Scheduler({ connection, timeout: 500, masterLockTimeout: 3 }),
    new resque.Worker({ connection, timeout: 200, queues: ["default"] }, jobs),
  ];
  for (const component of components) {
    await connect(component);
    await component.start();
  }
  console.log("worker started");
}

await { web, worker }[role]();
