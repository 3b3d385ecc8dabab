// The Node.js client of test_failover.py, which describes its arguments and output.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";

const [proto, target, pki, replica, namespace, prefix] = process.argv.slice(2);
const api = grpc.loadPackageDefinition(loader.loadSync(proto)).podling.cluster.v1;
const files = ["ca.crt", "admin.key", "admin.crt"].map((name) => readFileSync(`${pki}/${name}`));
const credentials = grpc.credentials.createSsl(...files);
const kind = { apiVersion: "v1", kind: "Secret" };

const connect = () =>
  new api.Objects(target, credentials, {
    "grpc.keepalive_time_ms": 2000,
    "grpc.keepalive_timeout_ms": 3000,
    "grpc.use_local_subchannel_pool": 1,
    "grpc.ssl_target_name_override": "kubernetes",
  });

const call = (client, method, request) =>
  new Promise((resolve) => {
    client[method](request, { deadline: Date.now() + 2000 }, (error, reply) => resolve({ error, reply }));
  });

let objects;
for (;;) {
  objects = connect();
  const cluster = new api.Cluster(target, credentials, { channelOverride: objects.getChannel() });
  if ((await call(cluster, "Status", {})).reply?.replica === replica) break;
  objects.close();
}

// The library has no timeout for connecting.
async function connected() {
  for (;;) {
    const tried = objects;
    if (!(await new Promise((resolve) => tried.waitForReady(Date.now() + 1000, resolve)))) return tried;
    if (tried === objects) {
      objects = connect();
      tried.close();
    }
  }
}

async function follow() {
  const request = { kind, namespace };
  for (;;) {
    try {
      for await (const event of (await connected()).Watch(request)) {
        console.log("saw", JSON.parse(event.object).metadata.name);
        request.resourceVersion = event.resourceVersion;
      }
    } catch (error) {
      if (error.code === grpc.status.OUT_OF_RANGE) request.resourceVersion = "";
      else if (![grpc.status.UNAVAILABLE, grpc.status.RESOURCE_EXHAUSTED].includes(error.code)) throw error;
      await sleep(500);
    }
  }
}

follow();
for (let number = 0; ; number++) {
  const name = `${prefix}-${number}`;
  const object = Buffer.from(JSON.stringify({ metadata: { name } }));
  const { error } = await call(await connected(), "Create", { kind, namespace, object });
  console.log(error ? `failed ${error.message}` : `wrote ${name}`);
  await sleep(200);
}
