// A row for each volume, with its copy and what `podling status` says of it.

import { h } from "../../shell/dom.js";
import { link } from "../../shell/router.js";
import { badge, emptyState, notice, withCode } from "../../shell/states.js";
import { age, counted } from "../workloads/parts.js";

/** @typedef {import("../../shell/states.js").Tone} Tone */
/**
 * @typedef {{name: string, claim: string, place: string, tone: Tone, copy: string,
 *   notes: string[], lastBackup: string, lastProjectBackup: string}} Volume
 */
/** @typedef {{tone: Tone, verdict: string, notes: string[], volumes: Volume[], total: number}} Picture */

/** @param {Picture} picture */
export function volumes({ tone, verdict, notes, volumes: shown, total }) {
  if (!total) return [emptyState("No volumes", "Podling's own volumes are listed here.")];
  const limit = `${shown.length} of ${counted(total, "volume")} are shown.`;
  return [
    Boolean(verdict) && notice(tone, capitalized(verdict)),
    h("ul", {}, shown.map(row)),
    ...notes.map(note),
    total > shown.length && h("p", { class: "muted" }, limit),
  ];
}

/** @param {Volume} volume */
function row({ name, claim, place, tone, copy, notes, lastBackup, lastProjectBackup }) {
  const address = link("workloads", { api: "v1", kind: "PersistentVolume", name });
  const backups = [
    lastBackup && ` · cluster backup ${age(lastBackup)} ago`,
    lastProjectBackup && ` · project backup ${age(lastProjectBackup)} ago`,
  ];
  return h(
    "li",
    { "data-key": name },
    h("a", { href: address }, claim || name),
    h("span", {}, place),
    h("span", {}, badge(tone, `Copy: ${copy}`), h("span", { class: "muted small" }, backups)),
    notes.map(note),
  );
}

/** @param {string} text */
function note(text) {
  return h("p", { class: "small" }, withCode(capitalized(text)));
}

/** @param {string} text */
function capitalized(text) {
  return text[0].toUpperCase() + text.slice(1);
}
