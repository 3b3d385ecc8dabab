// One row for each replica. The ends of their logs are aligned by index, as in the Raft paper.

import { h } from "../../shell/dom.js";
import { badge } from "../../shell/states.js";
import { isAway, ROLES } from "./replicas.js";

/** @typedef {import("./replicas.js").Replica} Replica */
/** @typedef {import("./replicas.js").Log} Log */

const CELLS = 24;
const UNCOMMITTED_MAX = 8;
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
        h(
          "div",
          { class: "badges" },
          badge(tone, label),
          faults.filter((each) => each !== label).map((each) => badge("warning", each)),
        ),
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
  if (!log) return h("div", { class: "strip gap" }, "Its log is not known");
  const description = `The log ends at entry ${log.last}, of term ${log.terms.at(-1) ?? 0}`;
  const image = { class: "strip", role: "img", "aria-label": description };
  const uncommitted = Math.min(log.last - log.commit, UNCOMMITTED_MAX);
  if (log.last - uncommitted + 1 >= indexes[0] || log.last === indexes[CELLS - 1]) {
    return h("div", image, cells(log, indexes));
  }
  const behind = `${(indexes[CELLS - 1] - log.last).toLocaleString()} entries behind`;
  if (!uncommitted) {
    return log.last < indexes[0]
      ? h("div", { class: "strip gap" }, behind)
      : h("div", image, cells(log, indexes));
  }
  // The entries that a leader took while it was cut off stay in sight until they are overwritten.
  const own = Array.from({ length: uncommitted }, (_, at) => log.last - uncommitted + 1 + at);
  const note = `up to entry ${log.last}, not committed; ${behind}`;
  const style = `grid-column: span ${CELLS - uncommitted}`;
  return h("div", image, cells(log, own), h("span", { class: "gap aside", style }, note));
}

/**
 * @param {Log} log
 * @param {number[]} indexes
 */
function cells({ last, commit, terms, subjects, notable }, indexes) {
  return indexes.map((index) => {
    const at = index - last + terms.length - 1;
    if (terms[at] === undefined) return h("span", { class: "entry missing" });
    const classes = [
      index <= commit ? "entry committed tone-good" : "entry open tone-warning",
      index % LABEL_EVERY === 0 && "tick",
      notable[at] && "notable",
      terms[at] > terms[at - 1] && "new-term",
    ];
    const title = `Entry ${index}: ${subjects?.[at] || "written by Raft itself"}`;
    return h("span", { class: classes.filter(Boolean).join(" "), title }, terms[at]);
  });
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
