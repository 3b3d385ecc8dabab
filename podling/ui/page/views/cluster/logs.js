// One row for each replica. The ends of their logs are aligned by index, as in the Raft paper.

import { h } from "../../shell/dom.js";
import { badge } from "../../shell/states.js";
import { isAway, ROLES } from "./replicas.js";

/** @typedef {import("./replicas.js").Replica} Replica */
/** @typedef {import("./replicas.js").Log} Log */

const CELLS = 24;
const LABEL_EVERY = 5;

/**
 * @param {import("./replicas.js").Picture} picture
 * @param {import("./buttons.js").Buttons} buttons
 */
export function logs({ replicas, targets }, buttons) {
  const end = Math.max(CELLS, ...replicas.map(({ log }) => log?.last ?? 0));
  const indexes = Array.from({ length: CELLS }, (_, at) => end - CELLS + 1 + at);
  const marks = indexes.map((index) => h("span", {}, index % LABEL_EVERY === 0 && index));
  const rows = replicas.map((replica) => {
    const { name, role, term, log, faults } = replica;
    const [tone, label] = ROLES[role];
    return h(
      "div",
      {
        class: `replica${isAway(replica) ? " away" : ""}`,
        role: "group",
        "aria-label": name,
        "data-key": name,
        "data-replica": name,
        "data-role": role,
        "data-term": term,
        "data-commit": log?.commit,
      },
      h(
        "div",
        { class: "title" },
        h("h3", {}, name),
        badge(tone, label),
        faults.filter((each) => each !== label).map((each) => badge("warning", each)),
        targets.includes(name) && buttons.of(name, faults),
      ),
      strip(log, indexes),
      facts(replica),
    );
  });
  return [h("div", { class: "strip ruler", "aria-hidden": "true" }, marks), ...rows];
}

/**
 * @param {Log | null} log
 * @param {number[]} indexes
 */
function strip(log, indexes) {
  if (!log || log.last < indexes[0]) {
    const behind = log && `${(indexes[CELLS - 1] - log.last).toLocaleString()} entries behind`;
    return h("div", { class: "strip gap" }, behind ?? "Its log is not known");
  }
  const cells = indexes.map((index) => {
    const term = log.terms[index - log.last + log.terms.length - 1];
    if (term === undefined) return h("span", { class: "entry missing" });
    const state = index <= log.commit ? "committed" : "open";
    const tick = index % LABEL_EVERY === 0 ? " tick" : "";
    return h("span", { class: `entry ${state} tone-${term % 2 ? "good" : "busy"}${tick}` }, term);
  });
  const description = `The log ends at entry ${log.last}, of term ${log.terms.at(-1) ?? 0}`;
  return h("div", { class: "strip", role: "img", "aria-label": description }, cells);
}

/** @param {Replica} replica */
function facts({ log, progress, duties }) {
  /** @type {(name: string, value: string | number, title: string) => HTMLElement} */
  const fact = (name, value, title) => h("span", { title }, `${name} `, h("b", {}, value));
  return h(
    "p",
    { class: "facts" },
    log && [
      fact("log", `${log.first}–${log.last}`, "The entries that it has"),
      fact("commit", log.commit, "It knows that a majority has the entries up to this one"),
      fact("applied", log.applied, "It has carried out the entries up to this one"),
    ],
    progress &&
      fact("match", progress.match, "The leader knows that it has the entries up to here"),
    duties.length > 0 && h("span", { class: "duties" }, `leads ${duties.join(", ")}`),
  );
}
