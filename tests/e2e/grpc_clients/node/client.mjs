// The Node.js client. The Python package above describes its arguments and output.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";
import protobuf from "protobufjs";

const [mode, addresses, folder, namespace, number] = process.argv.slice(2);
const proto = fileURLToPath(new URL("cluster.proto", import.meta.url));
const api = grpc.loadPackageDefinition(loader.loadSync(proto, { defaults: true })).podling.cluster.v1;
const { root: standard } = protobuf.parse(`syntax = "proto3";
  message Any { string type_url = 1; bytes value = 2; }
  message Status { int32 code = 1; string message = 2; repeated Any details = 3; }
  message ErrorInfo { string reason = 1; string domain = 2; map<string, string> metadata = 3; }`);
const configMaps = { kind: { apiVersion: "v1", kind: "ConfigMap" }, namespace };
const deployments = { kind: { apiVersion: "apps/v1", kind: "Deployment" }, namespace };
const read = (name) => readFileSync(`${folder}/${name}`);
const json = (value) => Buffer.from(JSON.stringify(value));

function connect(Service, user) {
  const identity = user ? [read(`${user}.key`), read(`${user}.crt`)] : [];
  return new Service(`ipv4:${addresses}`, grpc.credentials.createSsl(read("ca.crt"), ...identity), {
    "grpc.ssl_target_name_override": "kubernetes",
    "grpc.service_config": JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] }),
    "grpc.keepalive_time_ms": 2000,
    "grpc.keepalive_timeout_ms": 5000,
    "grpc.max_reconnect_backoff_ms": 1000,
    "grpc.enable_http_proxy": 0,
  });
}

const call = (client, method, ...request) =>
  new Promise((resolve, reject) => {
    client[method](...request, (error, reply) => (error ? reject(error) : resolve(reply)));
  });
const objects = connect(api.Objects, "admin");
const note = { ...configMaps, object: json({ metadata: { generateName: "note-", labels: { note: "" } } }) };

async function first(stream, condition) {
  for await (const message of stream) {
    if (!condition(message)) continue;
    stream.on("error", () => {}).cancel();
    return message;
  }
}

async function rollOut(wanted) {
  await first(objects.Watch(deployments), (event) => JSON.parse(event.object).status.availableReplicas === wanted);
  console.log("rollout", wanted);
}

async function deploy() {
  for (const _ of [1, 2]) {
    const applied = await call(objects, "Apply", { manifests: read("app.yaml").toString(), namespace });
    console.log("apply", applied.objects[0].kind.kind, `created=${applied.objects[0].created}`);
  }
  await rollOut(1);
  const patch = json({ spec: { replicas: 2 } });
  await call(objects, "Patch", { ...deployments, name: "web", subresource: "scale", patch });
  await rollOut(2);
  const listed = await call(objects, "List", { kind: { apiVersion: "v1", kind: "Pod" }, namespace });
  const { name } = JSON.parse(listed.objects[0]).metadata;
  const pods = connect(api.Pods, "admin");
  console.log("logs", `${(await first(pods.Logs({ namespace, name, follow: true }), Boolean)).data}`.trim());
  const exec = pods.Exec();
  exec.write({ start: { namespace, name, command: ["sh", "-c", "read word; echo $word back; exit 3"] } });
  exec.end({ stdin: Buffer.from("hello\n") });
  const output = await exec.toArray();
  console.log("exec", output.map((each) => each.stdout ?? "").join("").trim(), output.at(-1).exitCode);
}

async function signIn() {
  const metadata = new grpc.Metadata();
  metadata.set("authorization", `Bearer ${read("token")}`);
  const kind = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  const review = await call(connect(api.Objects), "Create", { kind, object: json({}) }, metadata);
  console.log("token", JSON.parse(review.object).status.userInfo.username);
  const reader = connect(api.Objects, "reader");
  await call(reader, "List", configMaps);
  const { code } = await call(reader, "Create", note).catch((error) => error);
  if (code === grpc.status.PERMISSION_DENIED) console.log("reader may list, and may not create");
}

async function tasks() {
  const notes = await Promise.all(Array.from({ length: 5 }, () => call(objects, "Create", note)));
  console.log("create", notes.length);
  await deploy();
  const { kinds } = await call(objects, "Kinds", {});
  console.log("kinds", kinds.find((each) => each.kind.kind === "Deployment").resource);
  await signIn();
  const sizes = [];
  for (let page = {}; page.continueToken !== ""; sizes.push(page.objects.length)) {
    const { continueToken } = page;
    page = await call(objects, "List", { ...configMaps, labelSelector: "note", limit: 2, continueToken });
  }
  console.log("pages", ...sizes);
  const get = () => call(objects, "Get", { ...configMaps, name: JSON.parse(notes[0].object).metadata.name });
  console.log("burst", (await Promise.all(Array.from({ length: number }, get))).length);
  const { metadata } = await call(objects, "Get", { ...configMaps, name: "missing" }).catch((error) => error);
  const { details } = standard.lookupType("Status").decode(metadata.get("grpc-status-details-bin")[0]);
  const info = standard.lookupType("ErrorInfo").decode(details[0].value);
  console.log("details", info.reason, info.domain, info.metadata.name);
}

async function write() {
  for (;;) {
    const written = call(objects, "Create", note, { deadline: Date.now() + 30000 });
    console.log(await written.then(() => "wrote").catch((error) => `failed ${grpc.status[error.code]}`));
    await sleep(200);
  }
}

await { tasks, write }[mode]();
