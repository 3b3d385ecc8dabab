// What the tree and the panel both show.

import { h } from "../../shell/dom.js";

/** @typedef {import("../../shell/states.js").Tone} Tone */
/** @typedef {{done: number, total: number, text: string}} Progress */
/** @typedef {{tone: Tone, label: string, sentence: string, progress: Progress | null}} State */
/** @typedef {{api: string, kind: string, ns: string, name: string}} Target */

/** @type {[string, number][]} */
const UNITS = [
  ["d", 86400],
  ["h", 3600],
  ["min", 60],
];

/**
 * How long ago a time was, such as "5 min".
 * @param {string} time
 */
export function age(time) {
  if (!time) return "";
  const seconds = Math.max(0, (Date.now() - Date.parse(time)) / 1000);
  const [unit, size] = UNITS.find(([, each]) => seconds >= 2 * each) ?? ["s", 1];
  return `${Math.floor(seconds / size)} ${unit}`;
}

/**
 * @param {number} count
 * @param {string} noun
 */
export function counted(count, noun) {
  return `${count.toLocaleString("en-US")} ${noun}${count === 1 ? "" : "s"}`;
}

/**
 * The bar only illustrates the words beside it.
 * @param {State} state
 */
export function progressBar({ tone, progress }) {
  if (!progress) return null;
  const width = `width: ${Math.min(100, (100 * progress.done) / progress.total)}%`;
  const bar = h("span", { class: `bar tone-${tone}` }, h("span", { style: width }));
  return h("span", { class: "progress" }, progress.total > 0 && bar, h("span", {}, progress.text));
}
