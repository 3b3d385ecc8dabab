// Lists, watches and executes with @kubernetes/client-node, as test_client_libraries.py describes.

import { PassThrough } from "node:stream";
import { CoreV1Api, Exec, KubeConfig, Watch } from "@kubernetes/client-node";

const config = new KubeConfig();
config.loadFromDefault();
const api = config.makeApiClient(CoreV1Api);
const namespace = "default";

const list = await api.listNamespacedPod({ namespace });
const [pod] = list.items;
const { name } = pod.metadata;
console.log("list", name);

const { resourceVersion } = list.metadata;
const event = new Promise((resolve, reject) => {
  const seen = (type, object) => resolve(`${type} ${object.metadata.name}`);
  new Watch(config).watch("/api/v1/namespaces/default/pods", { resourceVersion }, seen, reject);
});
pod.metadata.labels = { seen: resourceVersion };
await api.replaceNamespacedPod({ name, namespace, body: pod });
console.log("watch", await event);

const input = new PassThrough();
const output = new PassThrough();
input.write("hello\n");
const status = await new Promise((resolve, reject) => {
  const container = pod.spec.containers[0].name;
  new Exec(config)
    .exec(namespace, name, container, process.argv.slice(2), output, null, input, false, resolve)
    .catch(reject);
});
console.log("exec", String(output.read()).trim(), status.details.causes[0].message);
process.exit();
