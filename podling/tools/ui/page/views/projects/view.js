// The view Projects: the release that each project runs, and the copy of each volume.

import { h, update } from "../../shell/dom.js";
import { subscribe } from "../../shell/server.js";
import { heading, notice } from "../../shell/states.js";
import { releases } from "./releases.js";
import { volumes } from "./volumes.js";

const EXPLANATION = "The release that each project runs, and whether its data has a copy.";

/** @type {import("../../shell/router.js").Mount} */
export function mount(root, _, signal) {
  root.append(
    heading("Projects", EXPLANATION),
    section("Releases", releases, signal),
    section("Volumes", volumes, signal),
  );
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
