// How a write is named, in the list and in its chain.

import { h } from "../../shell/dom.js";

/** @typedef {import("./rows.js").Row} Row */
/**
 * Returns the present address with some parameters changed.
 * @typedef {(changes: Record<string, string | null>) => string} Address
 */

const ACTIONS = {
  created: { sign: "+", tone: "good" },
  updated: { sign: "~", tone: "busy" },
  deleted: { sign: "−", tone: "bad" },
};
export const CLOCK = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });

/** @param {Row} row */
export function sign(row) {
  const { sign, tone } = ACTIONS[row.action];
  return h("span", { class: `sign tone-${tone}`, "aria-hidden": "true" }, sign);
}

/** @param {Row} row */
export function objectName(row) {
  return h("span", { class: "object" }, h("span", { class: "muted" }, row.kind), " ", row.name);
}

/** @param {Row} row */
export function gist(row) {
  return row.summary || row.action;
}

/** @param {Row} row */
export function time(row) {
  return row.time ? CLOCK.format(row.time * 1000) : "";
}

/**
 * @param {number} count
 * @param {string} noun
 */
export function counted(count, noun) {
  return `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
}
