// Usage: raiser.js uncaught|handled PLACE...
// Throws an exception in each place, and then prints `standing by`.
const {spawnSync} = require('node:child_process');
const {once} = require('node:events');
const http = require('node:http');
const {Worker, isMainThread} = require('node:worker_threads');

const [mode, ...names] = process.argv.slice(2);

function fail(place) {
  const error = new TypeError(`broken ${place}`);
  // The report then exceeds 64 KiB, as that of an error that refers to its connection may.
  for (let index = 0; index < 2000; index++) error[`property${index}`] = 'x'.repeat(30);
  if (mode === 'uncaught') throw error;
  console.error(error);
}

const places = {
  main: () => new Promise(done => setImmediate(() => done(fail('main')))),
  thread: () => new Promise(done => new Worker(__filename, {argv: [mode]}).on('exit', () => setImmediate(done))),
  task: async () => fail('task'),
  async handler() {
    const server = http.createServer((request, response) => response.end(fail('handler')));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    await once(http.get(`http://127.0.0.1:${server.address().port}`), 'response');
  },
  child: () => spawnSync(process.execPath, [__filename, mode, 'in-child'], {stdio: 'inherit'}),
};

async function main() {
  console.log(`\nNode.js ${process.version}`);
  for (const name of names) await places[name]();
  console.log('standing by');
  setInterval(() => {}, 1000);
}

if (!isMainThread) fail('thread');
else if (names[0] === 'in-child') fail('child');
else main();
