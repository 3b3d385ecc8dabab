// A banner above the views while the cluster cannot confirm what they show.

import { h, update } from "./dom.js";
import { subscribe } from "./server.js";
import { notice } from "./states.js";

const OUTDATED =
  "No replica is ready: the cluster is down or has no quorum. Everything below is as last seen, " +
  "and may be wrong by now. `podling status` says what to do.";

export function healthBanner() {
  const element = h("div", { class: "health" });
  /** @param {{isCurrent: boolean}} health */
  const onData = ({ isCurrent }) => update(element, !isCurrent && notice("bad", OUTDATED));
  // Each view reports by itself that `podling ui` is gone.
  const onError = () => update(element);
  subscribe("health", {}, { signal: new AbortController().signal, onData, onError });
  return element;
}
