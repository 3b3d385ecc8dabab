// The list of writes, its filters, and the objects that keep changing.

import { h } from "../../shell/dom.js";
import { link, replace } from "../../shell/router.js";
import { badge } from "../../shell/states.js";
import { counted, gist, objectName, sign, time } from "./parts.js";
import { isSameObject } from "./rows.js";

/** @typedef {import("./rows.js").Row} Row */
/** @typedef {import("./rows.js").State["busy"]} Busy */
/** @typedef {import("./parts.js").Address} Address */

const OPTIONS_MAX = 200;

/**
 * @param {Row[]} all
 * @param {import("../../shell/router.js").Parameters} parameters
 * @param {Address} address
 */
export function filters(all, parameters, address) {
  /** @type {(name: string) => (event: {target: HTMLInputElement}) => void} */
  const setter = (name) => (event) => replace(address({ [name]: event.target.value }));
  /** @type {(name: "kind" | "ns" | "writer", label: string, any: string) => HTMLElement} */
  const choice = (name, label, any) => {
    const found = new Set([parameters[name] ?? ""]);
    for (const row of all) if (found.size < OPTIONS_MAX) found.add(row[name]);
    const options = [...found.add("")].sort();
    return h(
      "select",
      { name, "aria-label": label, onchange: setter(name) },
      options.map((value) => h("option", { value, "data-key": value }, value || any)),
    );
  };
  const { kind, name, routine } = parameters;
  const toggle = () => replace(address({ routine: routine ? null : "shown" }));
  const widen = () => replace(address({ kind: null, ns: null, name: null }));
  return [
    h("input", {
      name: "q",
      type: "search",
      placeholder: "Object or field",
      "aria-label": "Search objects and fields",
      oninput: setter("q"),
    }),
    choice("kind", "Kind", "All kinds"),
    choice("ns", "Namespace", "All namespaces"),
    choice("writer", "Writer", "All writers"),
    h(
      "button",
      { type: "button", "aria-pressed": String(Boolean(routine)), onclick: toggle },
      "Heartbeats and Events",
    ),
    Boolean(name) &&
      h(
        "button",
        { type: "button", "aria-pressed": "true", onclick: widen },
        `Only ${kind ?? ""} ${name} ×`,
      ),
  ];
}

/** @param {Busy} busy */
export function busyObjects(busy) {
  const items = busy.map((row) => {
    const { api, kind, ns, prefix } = row;
    const name = prefix ? `${prefix}*` : row.name;
    const filter = prefix ? { q: `${kind}/${prefix}` } : { name };
    return h(
      "li",
      { "data-key": `${api} ${kind} ${ns} ${name}` },
      h("a", { href: link("timeline", { kind, ns, ...filter }) }, `${kind} ${name}`),
      ` ${row.count} times`,
    );
  });
  return h(
    "div",
    { class: "notice tone-warning busy small", "data-key": "busy" },
    h("strong", {}, "Kept changing in the last minute"),
    h("ul", {}, items),
  );
}

/**
 * @param {Row[]} shown Newest first.
 * @param {string} selected
 * @param {Busy} busy
 * @param {Address} address
 */
export function writes(shown, selected, busy, address) {
  const stop = shown.find((row) => row.id === selected) ?? shown[0];
  const items = shown.map((row) => {
    const isSelected = row.id === selected;
    return h(
      "li",
      { "data-key": row.id },
      h(
        "a",
        {
          href: address({ write: row.id }),
          "aria-current": isSelected && "true",
          tabindex: row === stop ? 0 : -1,
        },
        h("span", { class: "when muted small" }, h("b", {}, row.revision), time(row)),
        sign(row),
        h(
          "span",
          { class: "what" },
          objectName(row),
          h("span", { class: "muted small" }, row.ns),
          busy.some((each) => standsFor(each, row)) && badge("warning", "keeps changing"),
        ),
        h("span", { class: "writer small" }, row.writer),
        h("span", { class: "gist muted small" }, gist(row)),
      ),
    );
  });
  return h("ol", { class: "writes", "aria-label": "Writes", onkeydown: moveFocus }, items);
}

/**
 * @param {Busy[number]} busy
 * @param {Row} row
 */
function standsFor(busy, row) {
  const isGenerated = busy.prefix && row.name.startsWith(busy.prefix);
  return isSameObject(isGenerated ? { ...busy, name: row.name } : busy, row);
}

/**
 * @param {number} shown
 * @param {number} matching
 * @param {number} after
 */
export function extent(shown, matching, after) {
  const count = counted(matching, "write");
  const part = shown < matching ? `${shown} of ${count}` : count;
  return after > 1 ? `${part}. Writes up to revision ${after} may be missing.` : `${part}.`;
}

/**
 * The list is one stop for Tab, and the arrow keys move within it.
 * @param {KeyboardEvent & {target: HTMLElement}} event
 */
function moveFocus(event) {
  if (event.key !== "ArrowDown" && event.key !== "ArrowUp") return;
  event.preventDefault();
  const item = event.target.closest("li");
  const next = event.key === "ArrowDown" ? item?.nextElementSibling : item?.previousElementSibling;
  const anchor = next?.querySelector("a");
  anchor?.focus();
  if (anchor) replace(anchor.hash);
}
