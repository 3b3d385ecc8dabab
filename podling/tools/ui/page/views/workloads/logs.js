// The merged logs of a pod, or of all pods below an owner.

import { h, update } from "../../shell/dom.js";
import { link } from "../../shell/router.js";
import { subscribe } from "../../shell/server.js";
import { emptyState, notice } from "../../shell/states.js";
import { counted } from "./parts.js";

/** @typedef {{pod: string, container?: string, time: string, text: string, isNote: boolean}} Line */
/**
 * @typedef {{lines: Line[], dropped: number, isFirst: boolean, containers?: number}} Batch
 * @typedef {Batch & {pods: number, streams: number, isLimited: boolean, problem: string}} Followed
 */

const LINES_MAX = 2000;
const TRIMMED = `Earlier lines are left out. The page keeps ${counted(LINES_MAX, "line")}.`;
const CLOCK = new Intl.DateTimeFormat("en-US", { timeStyle: "medium", hourCycle: "h23" });
const DAY = new Intl.DateTimeFormat("en-US", { month: "short", day: "numeric" });

/** @param {Date} time */
function clock(time) {
  const isToday = time.toDateString() === new Date().toDateString();
  return isToday ? CLOCK.format(time) : `${DAY.format(time)} ${CLOCK.format(time)}`;
}

/**
 * Returns an element that follows the logs until `signal` is aborted. The current ones are followed
 * also while the earlier ones are shown, because those of a replaced pod cannot be read again.
 * @param {{uid: string, ns: string, name: string, service: string}} owner
 * @param {AbortSignal} signal
 */
export function logs(owner, signal) {
  const button = h("button", { type: "button", "aria-pressed": "false" }, "Before last restart");
  const address = link("projects", { project: owner.ns, service: owner.service });
  const kept = Boolean(owner.service) && h("a", { class: "small", href: address }, "Older logs");
  const tools = h("div", { class: "tools" }, h("span"), kept, button);
  const element = h("div", { class: "logs" });
  const current = following(owner, false, signal);
  let stop = new AbortController();

  /** @param {boolean} isPrevious */
  const show = (isPrevious) => {
    stop.abort();
    stop = new AbortController();
    button.ariaPressed = String(isPrevious);
    const until = AbortSignal.any([signal, stop.signal]);
    const [status, ...rest] = isPrevious ? following(owner, true, until) : current;
    tools.firstChild?.replaceWith(status);
    while (tools.nextSibling) tools.nextSibling.remove();
    element.append(...rest);
    scrollToEnd(element);
  };
  button.onclick = () => show(button.ariaPressed !== "true");
  element.append(tools);
  show(false);
  return element;
}

/**
 * The browser forgets how far an element was scrolled when it leaves the page.
 * @param {HTMLElement} parent
 */
export function scrollToEnd(parent) {
  const lines = parent.querySelector(".log-lines");
  if (lines) lines.scrollTop = lines.scrollHeight;
}

export function emptyLines() {
  const attributes = { role: "log", "aria-live": "off", "aria-label": "Log lines", tabindex: 0 };
  return h("div", { class: "log-lines", ...attributes });
}

/**
 * Returns the elements for the status, for a problem, and for the lines.
 * @param {{uid: string, ns: string, name: string}} owner
 * @param {boolean} isPrevious
 * @param {AbortSignal} signal
 */
function following({ uid, ns, name }, isPrevious, signal) {
  const [status, problem] = [h("span", { class: "muted small" }), h("div", { class: "problem" })];
  const [lines, parameters] = [emptyLines(), { uid, ns, previous: isPrevious ? "1" : "" }];
  subscribe("logs", parameters, {
    signal,
    onError: (message) => update(problem, notice("bad", message)),
    /** @param {Followed} batch */
    onData: (batch) => {
      append(lines, batch, name);
      update(status, followed(batch, isPrevious));
      const absent = !lines.firstChild && absence(batch, isPrevious);
      update(problem, batch.problem ? notice("warning", batch.problem) : absent);
    },
  });
  return [status, problem, lines];
}

/**
 * The view stays at the end, unless the reader has scrolled away from it.
 * @param {HTMLElement} lines
 * @param {Batch} batch
 * @param {string} owner
 */
export function append(lines, batch, owner) {
  if (batch.isFirst) lines.replaceChildren();
  const isAtEnd = lines.scrollHeight - lines.scrollTop - lines.clientHeight < 40;
  if (batch.dropped) {
    lines.append(h("div", { class: "note" }, `${counted(batch.dropped, "line")} left out.`));
  }
  for (const line of batch.lines) {
    const pod = line.pod === owner ? "" : line.pod;
    const source = [pod, (batch.containers ?? 1) > 1 && line.container].filter(Boolean).join("/");
    lines.append(
      h(
        "div",
        { class: line.isNote && "note" },
        line.time && h("time", { title: line.time }, `${clock(new Date(line.time))} `),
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
 * @param {Followed} batch
 * @param {boolean} isPrevious
 */
function followed({ streams, pods, isLimited }, isPrevious) {
  if (!streams) return "";
  const containers = `${isLimited ? "the newest " : ""}${counted(streams, "container")}`;
  return `${isPrevious ? "Showing" : "Following"} ${containers} of ${counted(pods, "pod")}`;
}

/**
 * @param {Followed} batch
 * @param {boolean} isPrevious
 */
function absence({ pods, streams }, isPrevious) {
  if (!pods) return emptyState("No pods", "When a pod appears, its log is shown here.");
  if (streams) return emptyState("No output yet", "Lines appear here as they are written.");
  return isPrevious
    ? emptyState("No restarts", "After a crash, this shows what the container wrote before it.")
    : emptyState("No container has started", "The Events may tell what it is waiting for.");
}
