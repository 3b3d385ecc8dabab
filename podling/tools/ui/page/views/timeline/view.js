import { query, subscribe } from "../../shell/server.js";
import { show } from "./screen.js";

/** @type {import("../../shell/router.js").Mount} */
export function mount(root, parameters, signal) {
  return show(root, parameters, {
    isLive: true,
    description: "Every write to the cluster: who made it, what it changed, and what led to it.",
    follow: (onData, onError) => subscribe("timeline", {}, { signal, onData, onError }),
    difference: (id) => query("timeline-difference", { id }),
  });
}
