// The selected write: who made it, the slider through its object's revisions, and its chain.

import { h } from "../../shell/dom.js";
import { link, replace } from "../../shell/router.js";
import { notice } from "../../shell/states.js";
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

const CONTEXT = 2;
const DEPTH_MAX = 10;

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
    facts(row),
    slider(selection),
    difference(selection),
    chain(selection),
  ];
}

/** @param {Row} row */
function facts(row) {
  const when = `${row.ns && ` in ${row.ns}`}${row.time ? ` at ${time(row)}` : ""}`;
  const request = [
    `Request: ${row.verb || "the API server's own"}`,
    `User: ${row.user}`,
    row.agent && `User agent: ${row.agent}`,
  ];
  const unrecorded = row.writer
    ? "The writer is taken from the object's managed fields."
    : "Its writer was not recorded.";
  return h(
    "div",
    { class: "facts" },
    h(
      "p",
      {},
      `${row.action[0].toUpperCase()}${row.action.slice(1)}${when}`,
      row.writer ? [" by ", h("strong", {}, row.writer)] : [],
    ),
    h("p", { class: "muted small" }, row.user ? request.filter(Boolean).join(" · ") : unrecorded),
  );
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
  const attributes = { class: "difference", tabindex: 0, role: "group", "aria-label": title };
  return h("section", {}, head, h("pre", attributes, shown.map(codeLine)));
}

/** @param {string} line */
function codeLine(line) {
  const text = `${line[0]} ${line.slice(1)}\n`;
  if (line[0] === "⋯") return h("span", { class: "muted" }, text);
  return h(line[0] === "+" ? "ins" : line[0] === "-" ? "del" : "span", {}, text);
}

/**
 * Leaves out the lines that are far from a change, except for the keys that lead to it.
 * @param {string[]} lines
 */
function folded(lines) {
  const kept = new Set();
  let indent = 0;
  for (let index = lines.length - 1; index >= 0; index--) {
    const own = lines[index].slice(1).search(/[^ -]|$/);
    if (lines[index][0] !== " ") {
      for (let near = -CONTEXT; near <= CONTEXT; near++) kept.add(index + near);
      indent = own;
    } else if (own < indent) {
      kept.add(index);
      indent = own;
    }
  }
  if (lines.length && !kept.size) return ["⋯No field has changed, apart from managed fields."];
  return lines.flatMap((line, index) => {
    if (kept.has(index)) return [line];
    return kept.has(index - 1) && kept.has(index - 2) ? ["⋯"] : [];
  });
}

/** @param {Selection} selection */
function chain({ row, rows, parameters, address }) {
  const causes = rows.causes(row);
  const effects = rows.effects(row, Boolean(parameters.routine));
  /** @type {(each: Row, depth: number) => HTMLElement} */
  const step = (each, depth) => {
    const isInferred = each.inferred && each.cause !== "";
    return item(
      each.id,
      depth,
      isInferred ? "inferred" : each.cause ? "recorded" : "first",
      h(
        "a",
        { href: address({ write: each.id }), "aria-current": each === row && "true" },
        sign(each),
        objectName(each),
        isInferred && h("em", { class: "guess" }, "inferred"),
        h(
          "span",
          { class: "gist muted small" },
          [each.writer, gist(each)].filter(Boolean).join(": "),
        ),
      ),
    );
  };
  const first = causes[0] ?? row;
  const earlier = first.cause && `It began earlier, with revision ${first.cause}.`;
  return h(
    "section",
    {},
    h("h3", {}, "Its chain"),
    h(
      "p",
      { class: "muted small" },
      causes.length || effects.length
        ? "Each write led to those below it. A solid line was recorded by a controller; a dashed one is inferred from owners and earlier writes. "
        : !earlier &&
            "No other write is known to have led to this one, or to have followed from it.",
      earlier,
    ),
    h(
      "ol",
      { class: "chain", "aria-label": "Chain" },
      [...causes, row].map((each) => step(each, 0)),
      effects.map((each) =>
        "row" in each
          ? step(each.row, each.depth)
          : item(`more ${each.of.id}`, each.depth, "muted small", `and ${each.more} more`),
      ),
    ),
  );
}

/**
 * @param {string} key
 * @param {number} depth
 * @param {string} classes
 * @param {import("../../shell/dom.js").Child} content
 */
function item(key, depth, classes, content) {
  const style = `--depth: ${Math.min(depth, DEPTH_MAX)}`;
  return h("li", { "data-key": key, class: `${classes}${depth ? " effect" : ""}`, style }, content);
}
