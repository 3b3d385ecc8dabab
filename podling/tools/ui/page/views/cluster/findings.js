// What is wrong with the applications: a headline, the findings, and what was not checked.

import { h, update } from "../../shell/dom.js";
import { link } from "../../shell/router.js";
import { subscribe } from "../../shell/server.js";
import { badge } from "../../shell/states.js";

/**
 * @typedef {object} Finding
 * @property {string} cause
 * @property {string} api It is empty for a custom resource.
 * @property {string} kind
 * @property {string} namespace
 * @property {string} name
 * @property {string} summary
 * @property {string[]} evidence
 * @property {string} remedy
 * @property {string} command The end of the remedy, if that is a command.
 * @property {boolean} outage
 */
/**
 * @typedef {{tone: import("../../shell/states.js").Tone, headline: string, findings: Finding[],
 *   total: number, notChecked: string[]}} Picture
 */

const FIRST = 3;
const NOTES = 3;
const COPIED_MILLISECONDS = 2000;
/** @type {(state: string) => Picture} */
const unknown = (state) => ({
  tone: "idle",
  headline: `Applications: ${state}`,
  findings: [],
  total: 0,
  notChecked: [],
});

/**
 * Returns the elements. `notes` has what was not checked, while there is no finding above it.
 * @param {AbortSignal} signal
 */
export function findings(signal) {
  const headline = h("div", { class: "headline", role: "status" });
  const [list, notes] = [h("div", { class: "slot" }), h("div", { class: "slot" })];
  let [picture, showsAll, copied] = [unknown("checking…"), false, ""];

  const toggle = () => {
    showsAll = !showsAll;
    draw();
  };
  let isHeld = false;
  /** @param {string} command */
  const onCopied = (command) => {
    copied = command;
    draw();
    if (command) setTimeout(() => copied === command && onCopied(""), COPIED_MILLISECONDS);
  };
  const draw = () => {
    headline.dataset.tone = picture.tone;
    update(headline, badge(picture.tone, picture.headline));
    isHeld = isAiming();
    if (isHeld) return;
    const shown = showsAll ? picture.findings : picture.findings.slice(0, FIRST);
    const items = shown.map((each) => item(each, copied, onCopied));
    const unchecked = notChecked(picture.notChecked);
    update(notes, !items.length && unchecked);
    update(
      list,
      items.length > 0 &&
        h(
          "section",
          { class: "card findings", "aria-label": "Findings" },
          h("ol", {}, items),
          h("footer", {}, more(picture, showsAll, toggle), unchecked),
        ),
    );
  };
  /** @param {Picture} latest */
  const onData = (latest) => {
    picture = latest;
    draw();
  };
  draw();
  // The state `:hover` changes only after the event.
  const release = () => isHeld && requestAnimationFrame(draw);
  document.addEventListener("pointerout", release, { signal });
  // The feed of Raft says what the error is.
  subscribe("findings", {}, { signal, onData, onError: () => onData(unknown("not checked")) });
  return { headline, list, notes };
}

/** A finding that a fault causes must not push another fault's button under the pointer. */
function isAiming() {
  const near = ":is(.logs, .cards):hover .buttons";
  return matchMedia("(hover: hover)").matches && document.querySelector(near) !== null;
}

/**
 * @param {Finding} finding
 * @param {string} copied
 * @param {(command: string) => void} onCopied
 */
function item(finding, copied, onCopied) {
  const { cause, api, kind, namespace, name, summary, evidence, remedy, command, outage } = finding;
  const target = api ? { api, kind, ns: namespace, name } : { namespace, search: name };
  return h(
    "li",
    { "data-key": [cause, kind, namespace, name].join("/"), "data-cause": cause },
    h(
      "div",
      { class: "subject small" },
      outage ? badge("bad", "Outage") : badge("warning", "Problem"),
      h("a", { href: link("workloads", target) }, `${kind} ${name}`),
    ),
    h(
      "div",
      { class: "account" },
      h("p", { class: "what" }, summary),
      evidence.length > 0 &&
        h(
          "div",
          { class: "evidence", "data-key": "evidence" },
          evidence.map((line) => h("samp", {}, line)),
        ),
      h("p", { class: "remedy", "data-key": "remedy" }, remedy),
      Boolean(command) && copyable(command, copied === command, onCopied),
    ),
  );
}

/**
 * @param {string} command
 * @param {boolean} isCopied
 * @param {(command: string) => void} onCopied
 */
function copyable(command, isCopied, onCopied) {
  /** @param {{currentTarget: Element}} event */
  const onclick = async ({ currentTarget }) => {
    try {
      await navigator.clipboard.writeText(command);
      onCopied(command);
    } catch {
      // Where the browser forbids that, the user can copy the selection.
      getSelection()?.selectAllChildren(currentTarget.previousElementSibling ?? currentTarget);
    }
  };
  return h(
    "div",
    { class: "command", "data-key": "command" },
    h("code", {}, command),
    h("button", { type: "button", onclick }, isCopied ? "Copied" : "Copy"),
  );
}

/**
 * @param {Picture} picture
 * @param {boolean} showsAll
 * @param {() => void} onclick
 */
function more({ findings, total }, showsAll, onclick) {
  const all = total > findings.length ? `${findings.length} of ${total}` : `all ${total}`;
  const attributes = { type: "button", "aria-expanded": String(showsAll), onclick };
  return total > FIRST && h("button", attributes, showsAll ? "Show fewer" : `Show ${all} findings`);
}

/** @param {string[]} reasons */
function notChecked(reasons) {
  const lines = reasons.map((text) => h("p", {}, text));
  const attributes = { class: "unchecked muted small", "data-key": "unchecked" };
  if (lines.length <= NOTES) return lines.length > 0 && h("div", attributes, lines);
  // `update` would close an open element, unless the new one is open too.
  const open = Boolean(document.querySelector(".unchecked[open]"));
  const summary = h("summary", {}, `${lines.length} things were not checked`);
  return h("details", { ...attributes, open }, summary, lines);
}
