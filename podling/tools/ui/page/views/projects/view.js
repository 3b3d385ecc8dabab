// The view Projects: the releases and the logs of each project, and the copy of each volume.

import { h, update } from "../../shell/dom.js";
import { subscribe } from "../../shell/server.js";
import { heading, notice } from "../../shell/states.js";
import { logPanel } from "./logs.js";
import { releases } from "./releases.js";
import { volumes } from "./volumes.js";

const EXPLANATION = "The releases and logs of each project, and whether its data has a copy.";

/** @type {import("../../shell/router.js").Mount} */
export function mount(root, parameters, signal) {
  const logs = logPanel(signal);
  /** @param {import("./releases.js").Project[]} projects */
  const draw = (projects) => {
    logs.offer(projects);
    return releases(projects);
  };
  root.append(
    heading("Projects", EXPLANATION),
    logs.element,
    section("Releases", draw, signal),
    section("Volumes", volumes, signal),
  );
  logs.show(parameters);
  return logs.show;
}

/**
 * Follows the feed that is named like the title. An error takes the place of what it has shown.
 * @param {string} title
 * @param {(data: any) => import("../../shell/dom.js").Child[]} draw
 * @param {AbortSignal} signal
 */
function section(title, draw, signal) {
  const body = h("div", { class: "body" }, h("p", { class: "muted" }, "Loading…"));
  subscribe(
    title.toLowerCase(),
    {},
    {
      signal,
      onData: (data) => update(body, draw(data)),
      onError: (message) => update(body, notice("warning", `Not checked: ${message}`)),
    },
  );
  return h("section", { class: "card", "aria-label": title }, h("h2", {}, title), body);
}
