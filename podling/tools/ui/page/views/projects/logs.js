// The logs of a project, a service or a release, as `podling project logs` reads them.

import { h, update } from "../../shell/dom.js";
import { link } from "../../shell/router.js";
import { subscribe } from "../../shell/server.js";
import { notice, withCode } from "../../shell/states.js";
import { append, emptyLines } from "../workloads/logs.js";

/** @typedef {import("./releases.js").Project} Project */
/** @typedef {import("../../shell/router.js").Parameters} Parameters */

const SHOWN = "The last 1,000 lines, and new ones as they come. `podling project logs` has all.";

/**
 * Its element is empty until the address names a project.
 * @param {AbortSignal} signal
 */
export function logPanel(signal) {
  const element = h("section", { class: "card project-logs", "aria-label": "Logs", tabindex: -1 });
  const [title, choices, status] = [h("h2"), h("span", { class: "tools" }), h("div")];
  const search = h("input", { type: "search", placeholder: "Search", "aria-label": "Search" });
  const close = h("a", { href: link("projects") }, "Close");
  const tools = h("div", { class: "tools" }, title, choices, search, close);
  const lines = emptyLines();
  /** @type {Parameters} */
  let chosen = {};
  /** @type {Project[]} */
  let projects = [];
  let stop = new AbortController();

  const choose = (/** @type {Parameters} */ changes) => {
    location.hash = link("projects", { ...chosen, ...changes });
  };
  const drawChoices = () => {
    const project = projects.find((each) => each.name === chosen.project);
    const numbers = project?.history.map((each) => String(each.number)) ?? [];
    const offered = { service: project?.services ?? [], release: numbers };
    update(
      choices,
      Object.entries(offered).map(([name, values]) => select(name, values, chosen[name], choose)),
    );
    for (const each of choices.querySelectorAll("select")) {
      if (each.value !== (chosen[each.name] ?? "")) each.value = chosen[each.name] ?? "";
    }
  };
  const show = (/** @type {Parameters} */ parameters) => {
    chosen = parameters;
    stop.abort();
    stop = new AbortController();
    if (!chosen.project) return element.replaceChildren();
    if (!element.firstChild) element.append(tools, status, lines);
    [title.textContent, search.value] = [`Logs of ${chosen.project}`, chosen.search ?? ""];
    drawChoices();
    follow(chosen, status, lines, AbortSignal.any([signal, stop.signal]));
    if (!element.contains(document.activeElement)) element.focus();
  };
  const offer = (/** @type {Project[]} */ latest) => {
    projects = latest;
    drawChoices();
  };
  search.onchange = () => choose({ search: search.value });
  return { element, show, offer };
}

/**
 * @param {string} name
 * @param {string[]} values
 * @param {string | undefined} current It may be one that the project no longer has.
 * @param {(changes: Parameters) => void} choose
 */
function select(name, values, current, choose) {
  const all = [...new Set(["", ...values, current ?? ""])];
  const onchange = (/** @type {any} */ event) => choose({ [name]: event.currentTarget.value });
  return h(
    "select",
    { name, "aria-label": `Choose a ${name}`, onchange },
    all.map((value) => h("option", { value }, value ? `${name} ${value}` : `All ${name}s`)),
  );
}

/**
 * @param {Parameters} chosen
 * @param {HTMLElement} status
 * @param {HTMLElement} lines
 * @param {AbortSignal} signal
 */
function follow(chosen, status, lines, signal) {
  const say = (/** @type {string} */ text) =>
    update(status, h("p", { class: "muted small" }, withCode(text)));
  lines.replaceChildren();
  say("No line has come yet.");
  subscribe("project-logs", chosen, {
    signal,
    onError: (message) => update(status, notice("warning", message)),
    /** @param {import("../workloads/logs.js").Batch} batch */
    onData: (batch) => {
      append(lines, batch, "");
      say(lines.firstChild ? SHOWN : "No line has come yet.");
    },
  });
}
