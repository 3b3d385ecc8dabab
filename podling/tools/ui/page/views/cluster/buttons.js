// The buttons that break and heal a replica or a node.

import { h } from "../../shell/dom.js";
import { act, query } from "../../shell/server.js";

const VERBS = [
  ["kill", "Kill", "End its processes at once, as a power failure would"],
  ["pause", "Pause", "Freeze its processes, which keep their connections"],
  ["cut", "Cut", "Drop all that it sends to, and gets from, the other replicas and nodes"],
  ["heal", "Heal", "Start it, resume it, and mend its links"],
];

/**
 * @typedef {object} Buttons
 * @property {Promise<unknown>} ready Settles once it is known which buttons there are.
 * @property {(target: string, faults: string[]) => HTMLElement | false} of
 */

/**
 * @param {(message: string) => void} onProblem Gets "" when a problem is past.
 * @returns {Buttons}
 */
export function faultButtons(onProblem) {
  /** @type {string[][]} */
  let offered = [];
  const ready = query("about").then(
    (about) => {
      offered = VERBS.filter(([verb]) => about.actions.includes(verb));
    },
    (error) => onProblem(error.message),
  );
  /** @type {Buttons["of"]} */
  const of = (target, faults) => {
    const isKilled = faults.includes("Killed");
    /** @type {Record<string, boolean>} */
    const useless = {
      kill: isKilled,
      pause: isKilled || faults.includes("Paused"),
      cut: faults.includes("Cut off"),
    };
    const buttons = offered.map(([verb, label, title]) => {
      const onclick = () => {
        if (useless[verb]) return;
        onProblem("");
        act(verb, { target }).catch((e) => onProblem(`Cannot ${verb} ${target}: ${e.message}`));
      };
      return h(
        "button",
        {
          type: "button",
          class: verb === "heal" && faults.length > 0 && "wanted",
          title,
          "aria-label": `${label} ${target}`,
          // Unlike `disabled`, this leaves the focus where it is.
          "aria-disabled": useless[verb] && "true",
          onclick,
        },
        label,
      );
    });
    return buttons.length > 0 && h("div", { class: "buttons", "data-key": "buttons" }, buttons);
  };
  return { ready, of };
}
