// The view Traffic: a row for each Service, and the connections that policies have dropped.

import { h, update } from "../../shell/dom.js";
import { link, replace } from "../../shell/router.js";
import { subscribe } from "../../shell/server.js";
import { badge, emptyState, heading, notice } from "../../shell/states.js";
import { age, counted } from "../workloads/parts.js";
import { flow, HISTORY, MEASURING, NOT_MEASURED, NOTHING_NEW, sum } from "./flow.js";

/** @typedef {{ns: string, pod: string, call: string, reason: string, time: string}} Denial */
/**
 * @typedef {{services: import("./flow.js").Service[], total: number, denials: Denial[],
 *   isKnown: boolean, isMeasuring: boolean, nodes: number, unread: Record<string, string>}} Picture
 */

const EXPLANATION = "From routes and callers to Services to pods, averaged over five seconds.";
const SIMULATED = "This cluster has no real node, and simulated pods carry no traffic.";
const WAITING = "The Services appear as soon as they can be read, which takes a quorum.";
const DROPPING = "Policies are dropping connections. The table at the end says which, and why.";
const FIRST_STEP =
  "Give a Deployment one with `kubectl expose deployment NAME --port 80`, and call it.";
/** A denial that goes on is reported again after 30 seconds. */
const RECENT_MILLISECONDS = 45_000;

/** @type {import("../../shell/router.js").Mount} */
export function mount(root, parameters, signal) {
  const search = h("input", { type: "search", "aria-label": "Search" });
  search.placeholder = "Namespace or Service";
  search.oninput = () => replace(link("traffic", { search: search.value.trim() }));
  const [notices, body] = [h("div", { class: "notices" }), h("div", { class: "flows" })];
  root.append(heading("Traffic", EXPLANATION, search), notices, body);
  /** @type {Map<string, number[]>} */
  let histories = new Map();
  let stop = new AbortController();

  /** @param {Picture} picture */
  const onData = (picture) => {
    if (!picture.isMeasuring) histories = remembered(histories, picture);
    body.classList.remove("stale");
    update(notices, problems(picture));
    update(body, content(picture, histories, search.value));
  };
  /** @param {string} message */
  const onError = (message) => {
    body.classList.add("stale");
    update(notices, notice("bad", message));
  };
  /** @param {import("../../shell/router.js").Parameters} latest */
  const follow = ({ search: wanted = "" }) => {
    if (search !== document.activeElement) search.value = wanted;
    stop.abort();
    stop = new AbortController();
    const either = AbortSignal.any([signal, stop.signal]);
    subscribe("traffic", { search: wanted }, { signal: either, onData, onError });
  };
  follow(parameters);
  return follow;
}

/**
 * @param {Map<string, number[]>} histories
 * @param {Picture} picture
 */
function remembered(histories, { services }) {
  return new Map(
    services.map(({ ns, name, rates }) => {
      const before = histories.get(`${ns}/${name}`) ?? [];
      return [`${ns}/${name}`, [...before, sum(rates)].slice(-HISTORY)];
    }),
  );
}

/** @param {Picture} picture */
function problems({ isKnown, nodes, unread, denials }) {
  const names = Object.keys(unread);
  const named = names.length > 3 ? counted(names.length, "node") : names.join(", ");
  return [
    isKnown && !nodes && notice("idle", SIMULATED),
    denials.some(isRecent) && notice("warning", DROPPING),
    names.length > 0 && notice("warning", `The rates leave out ${named}: ${unread[names[0]]}`),
  ];
}

/**
 * @param {Picture} picture
 * @param {Map<string, number[]>} histories
 * @param {string} search
 */
function content(picture, histories, search) {
  const { isKnown, services, total, denials } = picture;
  if (!isKnown) return [emptyState("Waiting for the cluster", WAITING)];
  const denied = new Set(denials.filter(isRecent).map(({ ns, pod }) => `${ns}/${pod}`));
  const none = search
    ? emptyState("No Service matches", "The search looks in `NAMESPACE/NAME`.")
    : emptyState("There is no Service yet", FIRST_STEP);
  const hidden = `${services.length} of ${counted(total, "Service")} are shown. Search for others.`;
  return [
    ...services.map((each) =>
      flow(each, histories.get(`${each.ns}/${each.name}`) ?? [], denied, silence(picture)),
    ),
    !total && none,
    total > services.length && h("p", { class: "muted" }, hidden),
    denials.length > 0 && dropped(denials),
  ];
}

/** @param {Picture} picture */
function silence({ isMeasuring, unread }) {
  if (Object.keys(unread).length) return NOT_MEASURED;
  return isMeasuring ? MEASURING : NOTHING_NEW;
}

/** @param {Denial} denial */
function isRecent({ time }) {
  return Date.now() - Date.parse(time) < RECENT_MILLISECONDS;
}

/** @param {Denial[]} denials */
function dropped(denials) {
  const titles = ["Connection", "Why", "Reported on", "When"];
  const rows = denials.map((denial) => {
    const { ns, pod, call, reason, time } = denial;
    const address = link("workloads", { api: "v1", kind: "Pod", ns, name: pod });
    const when = isRecent(denial) ? badge("warning", "going on") : `ended ${age(time)} ago`;
    const cells = [call, reason, h("a", { href: address }, pod), when];
    return h(
      "tr",
      { class: !isRecent(denial) && "muted" },
      ...cells.map((cell) => h("td", {}, cell)),
    );
  });
  const head = h("tr", {}, ...titles.map((title) => h("th", { scope: "col" }, title)));
  return h(
    "section",
    { class: "dropped card", "data-key": "dropped", "aria-label": "Dropped by policies" },
    denials.some(isRecent)
      ? h("h2", { class: "mark tone-warning" }, "Dropped by policies")
      : h("h2", { class: "mark tone-idle" }, "Dropped by policies earlier"),
    h("table", {}, h("thead", {}, head), h("tbody", {}, rows)),
  );
}
