// The details of one object of any kind: its logs, its Events and its YAML.

import { h, update } from "../../shell/dom.js";
import { link } from "../../shell/router.js";
import { subscribe } from "../../shell/server.js";
import { badge, emptyState, notice } from "../../shell/states.js";
import { logs, scrollToEnd } from "./logs.js";
import { age, progressBar } from "./parts.js";

/** @typedef {import("./parts.js").Target} Target */
/** @typedef {import("./parts.js").State} State */
/**
 * @typedef {State & {uid: string, ns: string, yaml: string, created: string, hasLogs: boolean,
 *   service: string, isWorkload: boolean, related: (Target & {role: string})[]}} Described
 * @typedef {{uid: string, isWarning: boolean, reason: string, message: string, source: string,
 *   count: number, time: string}} ClusterEvent
 * @typedef {{object: Described | null, events: ClusterEvent[], eventsProblem: string}} Details
 * @typedef {{linkTo: (target: Target) => string, chooseTab: (tab: string) => void, close: () => void}} Navigation
 */

const HIGHLIGHTED_LINES_MAX = 2000;

/**
 * @param {Target} target
 * @param {Navigation} navigation
 * @param {AbortSignal} signal
 */
export function panel(target, navigation, signal) {
  const [top, body] = [h("div", { class: "summary" }), h("div", { class: "body", id: "details" })];
  const label = `${target.kind} ${target.name}`;
  const element = h("aside", { class: "panel card", "aria-label": label, tabindex: -1 }, top, body);
  /** @type {Details | undefined} */
  let details;
  /** @type {Described | undefined} What was last seen, which outlasts the object. */
  let object;
  /** @type {import("./tree.js").Row[]} */
  let rows = [];
  let [problem, chosen, content] = ["", "", ""];
  /** @type {{uid: string, element: HTMLElement, stop: AbortController} | undefined} */
  let followed;

  // The logs are followed behind the other tabs too, so that no line of a replaced pod is lost.
  const logsOf = (/** @type {Described} */ owner) => {
    if (followed?.uid !== owner.uid) {
      followed?.stop.abort();
      const stop = new AbortController();
      const element = logs({ ...target, ...owner }, AbortSignal.any([signal, stop.signal]));
      followed = { uid: owner.uid, element, stop };
    }
    return followed.element;
  };
  const drawBody = (/** @type {string} */ tab) => {
    const wanted = `${tab} ${object?.uid}`;
    if (content !== wanted) {
      content = wanted;
      body.replaceChildren(tab === "logs" && object ? logsOf(object) : "");
      scrollToEnd(body);
      body.role = "tabpanel";
      body.ariaLabel = tab;
    }
    if (tab === "events" && details) update(body, events(details));
    if (tab === "yaml" && object) update(body, yaml(object.yaml));
  };
  const drawTop = () => {
    const tabs = [object?.hasLogs && "logs", "events", object && "yaml"].filter((each) => !!each);
    const usual = object?.isWorkload ? "logs" : object ? "yaml" : "events";
    const tab = tabs.includes(chosen) ? chosen : usual;
    const row = rows.find((each) => !each.more && each.uid === object?.uid);
    update(
      top,
      title({ ...target, ns: object?.ns ?? target.ns }, navigation),
      problem && notice("bad", problem),
      details?.object && facts({ ...details.object, ...row }, navigation),
      details && !details.object && notice("warning", absence(target, object)),
      details && tabList(/** @type {string[]} */ (tabs), tab, details, navigation),
    );
    return tab;
  };
  subscribe("object", target, {
    signal,
    onData: (/** @type {Details} */ latest) => {
      [details, object, problem] = [latest, latest.object ?? object, ""];
      drawBody(drawTop());
    },
    onError: (message) => {
      problem = message;
      drawTop();
    },
  });
  /**
   * @param {string} tab
   * @param {import("./tree.js").Row[]} latest The tree also knows how an owner's pods are doing.
   */
  const draw = (tab, latest) => {
    const isOther = tab !== chosen;
    [chosen, rows] = [tab, latest];
    const shown = drawTop();
    if (details && (isOther || shown === "events")) drawBody(shown);
  };
  return { element, draw };
}

/**
 * @param {Target} target
 * @param {Described | undefined} seen
 */
function absence({ kind }, seen) {
  return seen
    ? `This ${kind} has been deleted. Its last state is shown.`
    : `This ${kind} does not exist. If it once did, its history may still show it.`;
}

/**
 * @param {Target} target
 * @param {Navigation} navigation
 */
function title({ kind, ns, name }, { close }) {
  return h(
    "div",
    { class: "title" },
    h("div", {}, h("p", { class: "muted small" }, kind, ns && ` in ${ns}`), h("h2", {}, name)),
    h("a", { class: "small", href: link("timeline", { kind, ns, name }) }, "History"),
    h("button", { type: "button", onclick: close }, "Close"),
  );
}

/**
 * @param {Described & {about?: string}} object
 * @param {Navigation} navigation
 */
function facts(object, { linkTo }) {
  const related = object.related.map((each) => {
    const href = linkTo({ ...each, ns: each.kind === "Node" ? "" : object.ns });
    return h("span", {}, `${each.role} `, h("a", { href }, `${each.kind} ${each.name}`));
  });
  const sentence = `${object.about ? `${object.about}: ` : ""}${object.sentence}`;
  return [
    h(
      "div",
      { class: "facts small" },
      object.label && badge(object.tone, object.label),
      progressBar(object),
      object.created && h("span", { title: object.created }, `${age(object.created)} old`),
      related,
    ),
    object.sentence && h("p", { class: `reason tone-${object.tone}` }, sentence),
  ];
}

/**
 * @param {string[]} tabs
 * @param {string} current
 * @param {Details} details
 * @param {Navigation} navigation
 */
function tabList(tabs, current, details, { chooseTab }) {
  /** @type {Record<string, string>} */
  const titles = { logs: "Logs", events: `Events (${details.events.length})`, yaml: "YAML" };
  /** @param {KeyboardEvent} event */
  const onkeydown = (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!step) return;
    const index = (tabs.indexOf(current) + step + tabs.length) % tabs.length;
    const list = /** @type {HTMLElement} */ (event.currentTarget);
    /** @type {HTMLElement} */ (list.children[index]).focus();
    chooseTab(tabs[index]);
  };
  const buttons = tabs.map((tab) => {
    const state = { "aria-selected": String(tab === current), tabindex: tab === current ? 0 : -1 };
    const kind = { type: "button", role: "tab", "aria-controls": "details", "data-key": tab };
    return h("button", { ...kind, ...state, onclick: () => chooseTab(tab) }, titles[tab]);
  });
  return h("div", { class: "tabs", role: "tablist", "data-key": "tabs", onkeydown }, buttons);
}

/** @param {Details} details */
function events({ events, eventsProblem }) {
  if (eventsProblem) return notice("warning", eventsProblem);
  if (!events.length) return emptyState("No Events", "The cluster keeps Events only for a while.");
  const items = events.map((event) => {
    const times = event.count > 1 && `${event.count} times`;
    const when = [event.source, times, `${age(event.time)} ago`].filter(Boolean).join(" · ");
    return h(
      "li",
      { "data-key": event.uid },
      badge(event.isWarning ? "warning" : "idle", event.reason),
      h("span", { class: "muted small", title: event.time }, when),
      h("p", {}, event.message),
    );
  });
  return h("ol", { class: "events", tabindex: 0, "aria-label": "Events, newest first" }, items);
}

/** @param {string} text */
function yaml(text) {
  const lines = text.split(/(?<=\n)/);
  const parts = lines.slice(0, HIGHLIGHTED_LINES_MAX).flatMap((line) => {
    const [start = "", indent, key] = /^([ -]{0,200})([\w./-]{1,320}:)(?=\s)/.exec(line) ?? [];
    return key ? [indent, h("span", { class: "key" }, key), line.slice(start.length)] : [line];
  });
  const rest = lines.slice(HIGHLIGHTED_LINES_MAX).join("");
  return h("pre", { class: "yaml", tabindex: 0 }, parts, rest);
}
