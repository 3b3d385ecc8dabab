// The latest entries of the log that are not heartbeats, so that users can find their own writes.

import { h, update } from "../../shell/dom.js";

/** @typedef {import("./replicas.js").Write} Write */

const SHOWN = 3;
const STATES = {
  committed: ["committed tone-good", "committed"],
  open: ["open tone-warning", "not yet committed"],
  lost: ["open tone-bad", "overwritten, and so never committed"],
};

export function writeList() {
  const search = h("input", { type: "search", "aria-label": "Find a write" });
  search.placeholder = "Find a write";
  const list = h("ul", { "aria-label": "Latest writes" });
  /** @type {Write[]} */
  let known = [];
  const draw = () => {
    const found = known.filter(({ subject }) => subject.includes(search.value.trim()));
    const none = h("li", { class: "muted" }, "No such write while this page was open.");
    update(list, found.length ? found.slice(0, SHOWN).map(row) : none);
  };
  search.oninput = draw;
  /** @param {Write[]} writes Newest first. */
  const show = (writes) => {
    known = writes;
    draw();
  };
  return { element: h("div", { class: "writes-list" }, search, list), show };
}

/** @param {Write} write */
function row({ index, term, subject, state }) {
  const [verb, key = "", ...rest] = subject.replace("/registry/", "").split(" ");
  const [classes, words] = STATES[state];
  // The end of a key tells the most, so its beginning is what gets cut.
  const shortened = h("span", { class: "subject" }, h("bdi", {}, [key, ...rest].join(" ")));
  return h(
    "li",
    { "data-key": `${index}/${term}`, "data-state": state, title: `${subject}: ${words}` },
    h("span", { class: `entry ${classes}`, role: "img", "aria-label": words }, term),
    h("b", {}, index),
    verb,
    shortened,
  );
}
