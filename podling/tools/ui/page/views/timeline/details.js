// The selected write: who made it, the slider through its object's revisions, and its chain.

import { h } from "../../shell/dom.js";
import { link, replace } from "../../shell/router.js";
import { notice } from "../../shell/states.js";
import { chain } from "./chain.js";
import { counted, gist, objectName, sign, time } from "./parts.js";
import { isSameObject } from "./rows.js";

/** @typedef {import("./rows.js").Row} Row */
/**
 * @typedef {object} Selection
 * @property {Row} row
 * @property {import("./rows.js").Rows} rows
 * @property {string[] | string | undefined} lines The difference, or why there is none.
 * @property {import("../../shell/router.js").Parameters} parameters
 * @property {import("./parts.js").Address} address
 * @property {boolean} isLive
 */

/** @param {Selection} selection */
export function details(selection) {
  const { row, address, isLive, parameters } = selection;
  const { api, kind, ns, name } = row;
  const only = link("timeline", { kind, ns, name, write: row.id, show: parameters.show });
  const links = h(
    "p",
    { class: "controls small" },
    !parameters.name && h("a", { href: only }, "Only this object"),
    isLive && h("a", { href: link("workloads", { api, kind, ns, name }) }, "As it is now"),
    h("a", { href: address({ write: null }) }, parameters.name ? "Its newest write" : "Close"),
  );
  return [
    h("div", { class: "title" }, h("h2", {}, sign(row), objectName(row)), links),
    sentence(row),
    slider(selection),
    difference(selection),
    chain(selection),
    request(row),
  ];
}

/** @param {Row} row */
function sentence(row) {
  const when = `${row.ns && ` in ${row.ns}`}${row.time ? ` at ${time(row)}` : ""}`;
  const writer = row.writer ? [" by ", h("strong", {}, row.writer)] : [];
  return h("p", {}, `${row.action[0].toUpperCase()}${row.action.slice(1)}${when}`, writer);
}

/** @param {Row} row */
function request(row) {
  const recorded = [
    row.verb || "The API server's own write",
    `user ${row.user}`,
    row.agent && `user agent ${row.agent}`,
  ];
  const unrecorded = `It was not recorded.${row.writer && " The writer is taken from the object's managed fields."}`;
  const text = row.user ? recorded.filter(Boolean).join(" · ") : unrecorded;
  return h("section", {}, h("h3", {}, "The request"), h("p", { class: "muted small" }, text));
}

/** @param {Selection} selection */
function slider({ row, rows, address }) {
  const versions = rows.all.filter((each) => isSameObject(each, row) || each === row);
  const position = Math.max(versions.indexOf(row), 0);
  const text = `Revision ${row.revision}`;
  /** @param {{target: HTMLInputElement}} event */
  const oninput = ({ target }) => replace(address({ write: versions[target.valueAsNumber].id }));
  return h(
    "label",
    { class: "slider small" },
    h("strong", {}, text),
    h("input", {
      type: "range",
      min: 0,
      max: Math.max(versions.length - 1, 0),
      value: position,
      disabled: versions.length < 2,
      "aria-label": "Revision of this object",
      "aria-valuetext": `${text}: ${gist(row)}`,
      oninput,
    }),
    h("span", { class: "muted" }, `${position + 1} of ${counted(versions.length, "write")}`),
  );
}

/** @param {Selection} selection */
function difference({ row, lines, parameters, address }) {
  const isWhole = parameters.show === "object";
  /** @type {(label: string, show: string | null) => HTMLElement} */
  const choice = (label, show) => {
    const onclick = () => replace(address({ show }));
    const isChosen = isWhole === Boolean(show);
    return h("button", { type: "button", "aria-pressed": String(isChosen), onclick }, label);
  };
  const choices = [choice("Difference", null), choice("Whole object", "object")];
  const title = isWhole && row.action === "deleted" ? "Its last state" : "What changed";
  const head = h(
    "div",
    { class: "title" },
    h("h3", {}, title),
    h("p", { class: "controls" }, choices),
  );
  if (typeof lines === "string") return h("section", {}, head, notice("idle", lines));
  const whole = (lines ?? []).filter((line) => line[0] !== "-" || row.action === "deleted");
  const shown = isWhole ? whole : folded(lines ?? []);
  const attributes = {
    class: isWhole ? "difference whole" : "difference",
    tabindex: 0,
    role: "group",
    "aria-label": title,
  };
  return h("section", {}, head, h("pre", attributes, shown.map(codeLine)));
}

/** @param {string} line */
function codeLine(line) {
  const text = `${line[0]} ${line.slice(1)}\n`;
  if (line[0] === "⋯") return h("span", { class: "muted" }, text);
  return h(line[0] === "+" ? "ins" : line[0] === "-" ? "del" : "span", {}, text);
}

/**
 * Keeps the changed lines, their next siblings, and the keys that lead to them.
 * @param {string[]} all
 */
function folded(all) {
  let section = "";
  const lines = all.filter((line) => {
    if (/^.\w/.test(line)) section = line;
    return !(section === " metadata:" && /^[+-] {2}generation:/.test(line));
  });
  const indents = lines.map((line) => line.slice(1).search(/[^ -]|$/));
  const kept = new Set();
  let indent = 0;
  for (let index = lines.length - 1; index >= 0; index--) {
    const isChanged = lines[index][0] !== " ";
    if (isChanged && indents[index + 1] === indents[index]) kept.add(index + 1);
    if (isChanged || indents[index] < indent) {
      kept.add(index);
      indent = indents[index];
    }
  }
  if (lines.length && !kept.size) return ["⋯No field has changed, apart from managed fields."];
  return lines.filter((_, index) => kept.has(index));
}
