// A producer and a worker with jackd: every job is done, and no call throws.
//
// usage: node day.js HOST:PORT      prints "half" when half of the jobs are done
const { JackdClient } = require("jackd");

const JOBS = 300;

async function open() {
  const [host, port] = process.argv[2].split(":");
  // A reconnection would hide a connection that the gateway has dropped.
  const client = new JackdClient({ host, port: Number(port), autoconnect: false, autoReconnect: false });
  await client.connect();
  await client.use("day-js");
  await client.watch("day-js");
  return client;
}

async function produce() {
  const client = await open();
  for (let i = 0; i < JOBS; i++) {
    await client.put(`job ${i}`, { ttr: 20 });
  }
  await client.disconnect();
}

async function work() {
  const client = await open();
  const done = new Set();
  while (done.size < JOBS) {
    const { id, payload } = await client.reserve();
    await client.delete(id);
    done.add(payload.toString());
    if (done.size === JOBS / 2) {
      console.log("half");
    }
  }
  await client.disconnect();
}

Promise.all([produce(), work()]).then(
  () => {
    console.log(`${JOBS} jobs with jackd`);
    process.exit(0);
  },
  (error) => {
    console.error(error);
    process.exit(1);
  },
);
