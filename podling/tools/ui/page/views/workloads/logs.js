// The merged logs of a pod, or of all pods below an owner.

import { h, update } from "../../shell/dom.js";
import { subscribe } from "../../shell/server.js";
import { emptyState, notice } from "../../shell/states.js";
import { counted } from "./parts.js";

/** @typedef {{pod: string, container: string, time: string, text: string, isNote: boolean}} Line */
/**
 * @typedef {{lines: Line[], dropped: number, isFirst: boolean, pods: number, streams: number,
 *   containers: number, isLimited: boolean, problem: string}} Batch
 */

const LINES_MAX = 2000;
const TRIMMED = `Earlier lines are left out. The page keeps ${counted(LINES_MAX, "line")}.`;
const CLOCK = new Intl.DateTimeFormat("en-US", { timeStyle: "medium", hourCycle: "h23" });

/**
 * Returns an element that follows the logs until `signal` is aborted.
 * @param {{uid: string, ns: string, name: string}} owner
 * @param {AbortSignal} signal
 */
export function logs({ uid, ns, name }, signal) {
  const lines = h("div", { class: "lines", role: "log", "aria-live": "off", tabindex: 0 });
  const [status, problem] = [h("span", { class: "muted small" }), h("div", { class: "problem" })];
  const button = h("button", { type: "button", "aria-pressed": "false" }, "Before last restart");
  let stop = new AbortController();
  lines.ariaLabel = "Log lines";

  /** @param {boolean} isPrevious */
  const follow = (isPrevious) => {
    stop.abort();
    stop = new AbortController();
    button.ariaPressed = String(isPrevious);
    const parameters = { uid, ns, previous: isPrevious ? "1" : "" };
    subscribe("logs", parameters, {
      signal: AbortSignal.any([signal, stop.signal]),
      onError: (message) => update(problem, notice("bad", message)),
      /** @param {Batch} batch */
      onData: (batch) => {
        append(lines, batch, name);
        update(status, followed(batch, isPrevious));
        const absent = !lines.firstChild && absence(batch, isPrevious);
        update(problem, batch.problem ? notice("warning", batch.problem) : absent);
      },
    });
  };
  button.onclick = () => follow(button.ariaPressed !== "true");
  follow(false);
  return h("div", { class: "logs" }, h("div", { class: "tools" }, status, button), problem, lines);
}

/**
 * The view stays at the end, unless the reader has scrolled away from it.
 * @param {HTMLElement} lines
 * @param {Batch} batch
 * @param {string} owner
 */
function append(lines, batch, owner) {
  if (batch.isFirst) lines.replaceChildren();
  const isAtEnd = lines.scrollHeight - lines.scrollTop - lines.clientHeight < 40;
  if (batch.dropped) {
    lines.append(h("div", { class: "note" }, `${counted(batch.dropped, "line")} left out.`));
  }
  for (const line of batch.lines) {
    const pod = line.pod === owner ? "" : line.pod;
    const source = [pod, batch.containers > 1 && line.container].filter(Boolean).join("/");
    lines.append(
      h(
        "div",
        { class: line.isNote && "note" },
        line.time && h("time", { title: line.time }, `${CLOCK.format(new Date(line.time))} `),
        source && h("span", { class: "source" }, `${source} `),
        line.text,
      ),
    );
  }
  if (lines.childElementCount > LINES_MAX) {
    while (lines.childElementCount >= LINES_MAX) lines.firstChild?.remove();
    lines.prepend(h("div", { class: "note" }, TRIMMED));
  }
  if (isAtEnd) lines.scrollTop = lines.scrollHeight;
}

/**
 * @param {Batch} batch
 * @param {boolean} isPrevious
 */
function followed({ streams, pods, isLimited }, isPrevious) {
  if (!streams) return "";
  const containers = `${isLimited ? "the newest " : ""}${counted(streams, "container")}`;
  return `${isPrevious ? "Showing" : "Following"} ${containers} of ${counted(pods, "pod")}`;
}

/**
 * @param {Batch} batch
 * @param {boolean} isPrevious
 */
function absence({ pods, streams }, isPrevious) {
  if (!pods) return emptyState("No pods", "When a pod appears, its log is shown here.");
  if (streams) return emptyState("No output yet", "Lines appear here as they are written.");
  return isPrevious
    ? emptyState("No restarts", "After a crash, this shows what the container wrote before it.")
    : emptyState("No container has started", "The Events may tell what it is waiting for.");
}
