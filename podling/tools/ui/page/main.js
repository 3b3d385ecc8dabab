import { frame } from "./shell/frame.js";
import { healthBanner } from "./shell/health.js";
import { run } from "./shell/router.js";
import * as cluster from "./views/cluster/view.js";
import * as projects from "./views/projects/view.js";
import * as timeline from "./views/timeline/view.js";
import * as traffic from "./views/traffic/view.js";
import * as workloads from "./views/workloads/view.js";

const views = [
  { id: "cluster", title: "Cluster", mount: cluster.mount },
  { id: "projects", title: "Projects", mount: projects.mount },
  { id: "workloads", title: "Workloads", mount: workloads.mount },
  { id: "timeline", title: "Timeline", mount: timeline.mount },
  { id: "traffic", title: "Traffic", mount: traffic.mount },
];

run(views, frame(views, healthBanner()));
