// One Service as a row: its sources on the left, its endpoints on the right, and lines between.

import { h, svg } from "../../shell/dom.js";
import { link } from "../../shell/router.js";
import { badge } from "../../shell/states.js";

/** @typedef {{unit: "requests" | "connections", total: number, failed: number}} Rate */
/**
 * @typedef {{api: string, kind: string, ns: string, name: string, detail: string, rates: Rate[],
 *   state?: string}} End
 */
/**
 * @typedef {{ns: string, name: string, detail: string, problem: string, rates: Rate[],
 *   isMeasured: boolean, isRefusing: boolean, caveat: string, sources: End[], moreSources: number,
 *   endpoints: End[], moreEndpoints: number}} Service
 */

export const HISTORY = 60;
/** @typedef {{text: string, title: string}} Silence What it means that there is no rate. */
export const NOTHING_NEW = {
  text: "nothing new",
  title: "No new connection or request passed a proxy. Open connections may be busy.",
};
export const NOT_MEASURED = {
  text: "not measured",
  title: "There may be calls that no proxy has counted.",
};
export const MEASURING = { text: "measuring…", title: "A rate takes two readings of each node." };
const UNITS = { requests: "req/s", connections: "conn/s" };
/** @type {Record<string, import("../../shell/states.js").Tone>} */
const STATES = {
  ejected: "bad",
  "gets refused": "bad",
  "not ready": "warning",
  terminating: "idle",
};

/** @param {Rate[]} rates */
export function sum(rates) {
  return rates.reduce((all, each) => all + each.total, 0);
}

/**
 * @param {Service} service
 * @param {number[]} history Its latest rates, oldest first.
 * @param {Set<string>} denied The pods, as NAMESPACE/NAME, at which a policy has dropped calls.
 * @param {Silence} usual What it means that a Service whose calls pass a proxy has no rate.
 */
export function flow(service, history, denied, usual) {
  const key = `${service.ns}/${service.name}`;
  const { sources, moreSources, endpoints, moreEndpoints } = service;
  const silence = service.isMeasured ? usual : NOT_MEASURED;
  /** @type {(each: End) => HTMLElement} */
  const row = (each) => end(each, denied.has(`${each.ns}/${each.name}`), silence);
  const noSource = silence === NOTHING_NEW ? "No route or new caller" : "Callers are not known";
  return h(
    "section",
    { class: "flow card", "data-key": key, "aria-label": `Service ${key}` },
    ends(
      "Sources",
      sources.map((each) => end(each, false, silence)),
      moreSources,
      noSource,
    ),
    lines(sources, moreSources, true),
    hub(service, history, silence),
    lines(endpoints, moreEndpoints, false),
    ends("Endpoints", endpoints.map(row), moreEndpoints, "No endpoint"),
  );
}

/**
 * @param {Service} service
 * @param {number[]} history
 * @param {Silence} silence
 */
function hub({ ns, name, detail, problem, rates, isRefusing, caveat }, history, silence) {
  const address = link("workloads", { api: "v1", kind: "Service", ns, name });
  return h(
    "div",
    { class: "hub" },
    h("span", { class: "small muted" }, `Service in ${ns}`),
    h("h2", {}, h("a", { href: address }, name)),
    h("span", { class: "small muted" }, detail),
    h(
      "div",
      { class: "measure" },
      figures(rates, silence),
      isRefusing ? badge("bad", "refuses every call") : errors(rates),
    ),
    !isRefusing && history.some(Boolean) && sparkline(history),
    problem && h("p", { class: "small problem mark tone-bad" }, problem),
    caveat && h("p", { class: "small muted" }, caveat),
  );
}

/**
 * @param {string} label
 * @param {HTMLElement[]} shown
 * @param {number} more
 * @param {string} none
 */
function ends(label, shown, more, none) {
  const rest = more ? `and ${more.toLocaleString("en-US")} more` : !shown.length && none;
  return h(
    "ul",
    { class: "ends", "aria-label": label },
    shown,
    rest && h("li", { class: "rest small muted", "data-key": "" }, rest),
  );
}

/**
 * @param {End} end
 * @param {boolean} isDenied
 * @param {Silence} silence
 */
function end({ api, kind, ns, name, detail, rates, state }, isDenied, silence) {
  const title = api ? h("a", { href: link("workloads", { api, kind, ns, name }) }, name) : name;
  const below = [kind !== "Pod" && api && kind, detail].filter(Boolean).join(" · ");
  return h(
    "li",
    { class: "end", "data-key": `${kind}/${ns}/${name}`, "data-state": state },
    h("span", { class: "name", title: name }, title),
    figures(rates, silence),
    h("span", { class: "about small muted", title: below }, below),
    h(
      "span",
      { class: "states" },
      isDenied && badge("warning", "policy drops"),
      errors(rates),
      state && badge(STATES[state], state),
    ),
  );
}

/**
 * @param {Rate[]} rates
 * @param {Silence} silence
 */
function figures(rates, silence) {
  const each = rates.map(({ unit, total }) =>
    h(
      "span",
      {},
      h("strong", {}, total.toLocaleString("en-US", { maximumFractionDigits: total < 10 ? 1 : 0 })),
      ` ${UNITS[unit]}`,
    ),
  );
  if (!each.length) return h("span", { class: "figures", title: silence.title }, silence.text);
  return h("span", { class: "figures" }, each);
}

/**
 * Requests and connections each have their own share.
 * @param {Rate[]} rates
 */
function errors(rates) {
  return rates.map((rate) => {
    const share = failedShare(rate);
    const percent = share < 0.01 ? "<1" : Math.round(100 * share);
    const what = rates.length > 1 ? `of ${rate.unit} fail` : "errors";
    return share > 0 && badge(share < 0.05 ? "warning" : "bad", `${percent}% ${what}`);
  });
}

/** @param {Rate} rate */
function failedShare({ total, failed }) {
  return Math.min(1, failed / (total || 1));
}

/**
 * The lines only illustrate the figures. Each row of the list beside them is one unit high.
 * @param {End[]} shown
 * @param {number} more
 * @param {boolean} isLeft
 */
function lines(shown, more, isLeft) {
  const rows = Math.max(1, shown.length + Math.sign(more));
  const paths = shown.map((each, index) => {
    const [from, to] = isLeft ? [index + 0.5, rows / 2] : [rows / 2, index + 0.5];
    const d = `M0 ${from}C5 ${from} 5 ${to} 10 ${to}`;
    const total = sum(each.rates);
    const tone = lineTone(each);
    const style = `--width: ${(1.5 + 2.5 * Math.log10(1 + total)).toFixed(1)}`;
    return svg(
      "g",
      { class: `tone-${tone}`, style, "data-key": each.kind + each.ns + each.name },
      svg("path", { d, class: total ? "pipe" : "unused" }),
      total > 0 && svg("path", { d, class: "moving" }),
    );
  });
  const shape = { viewBox: `0 0 10 ${rows}`, preserveAspectRatio: "none" };
  const style = `--rows: ${rows}`;
  return svg("svg", { class: "lines", ...shape, style, "aria-hidden": "true" }, paths);
}

/**
 * Only requests are known to succeed. A connection may carry nothing but errors.
 * @param {End} end
 */
function lineTone({ state = "", rates }) {
  if (STATES[state] === "bad" || rates.some((each) => failedShare(each) >= 0.05)) return "bad";
  if (!sum(rates)) return "idle";
  return rates.every(({ unit }) => unit === "requests") ? "good" : "busy";
}

/** @param {number[]} history */
function sparkline(history) {
  const [highest, start] = [Math.max(...history), HISTORY - history.length];
  const points = history.map(
    (rate, at) => `${start + at},${(10 - (9 * rate) / highest).toFixed(1)}`,
  );
  const shape = { viewBox: `0 0 ${HISTORY - 1} 10`, preserveAspectRatio: "none" };
  return svg(
    "svg",
    { class: "sparkline", ...shape, "aria-hidden": "true" },
    svg("polygon", { points: `${start},10 ${points.join(" ")} ${HISTORY - 1},10` }),
    svg("polyline", { points: points.join(" ") }),
  );
}
