import { emptyState } from "../../shell/states.js";

/** @type {import("../../shell/router.js").Mount} */
export function mount(root) {
  root.append(emptyState("Workloads", ""));
}
