// How all views show a state. Each tone has a shape as well as a color.

import { h } from "./dom.js";

/** @typedef {"good" | "busy" | "warning" | "bad" | "idle"} Tone */

/**
 * @param {Tone} tone
 * @param {string} text
 */
export function badge(tone, text) {
  return h("span", { class: `badge tone-${tone}` }, text);
}

/**
 * A message across the top of a view. Text between backticks is shown as code.
 * @param {Tone} tone
 * @param {string} text
 */
export function notice(tone, text) {
  const role = tone === "bad" ? "alert" : "status";
  return h("p", { class: `notice tone-${tone}`, role }, h("span", {}, withCode(text)));
}

/**
 * What stands in for missing content: what there is not, and how to get some.
 * @param {string} title
 * @param {string} advice
 */
export function emptyState(title, advice) {
  return h("div", { class: "empty" }, h("strong", {}, title), h("p", {}, withCode(advice)));
}

/**
 * The title of a view, with a sentence that explains it, and its controls.
 * @param {string} title
 * @param {string} explanation
 * @param {...import("./dom.js").Child} controls
 */
export function heading(title, explanation, ...controls) {
  const words = h("div", {}, h("h1", {}, title), h("p", {}, explanation));
  return h("div", { class: "heading" }, words, h("div", { class: "controls" }, controls));
}

/** @param {string} text */
export function withCode(text) {
  return text.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part));
}
