import { h } from "../../shell/dom.js";
import { query, subscribe } from "../../shell/server.js";
import { show } from "./screen.js";

const DOWNLOAD_MILLISECONDS = 60_000;

/** @type {import("../../shell/router.js").Mount} */
export function mount(root, parameters, signal) {
  return show(root, parameters, {
    isLive: true,
    description: "Every write to the cluster: who made it, what it changed, and what led to it.",
    follow: (onData, onError) => subscribe("timeline", {}, { signal, onData, onError }),
    difference: (id) => query("timeline-difference", { id }),
    save,
  });
}

async function save() {
  const file = new Blob([await query("timeline-export")], { type: "text/html" });
  const href = URL.createObjectURL(file);
  h("a", { href, download: "timeline.html" }).click();
  setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MILLISECONDS);
}
