// A row for each project, with the history of its releases.

import { h } from "../../shell/dom.js";
import { link } from "../../shell/router.js";
import { badge, emptyState, notice } from "../../shell/states.js";
import { age } from "../workloads/parts.js";

/**
 * @typedef {{number: number, outcome: string, reason: string, action: string, time: string,
 *   author: string, commit: string, isModified: boolean}} Release
 */
/**
 * `release` is the number of the current one, and `history` has the newest first.
 * @typedef {{name: string, state: string, tone: Tone, release: number, differences: string[],
 *   services: string[], history: Release[]}} Project
 */
/** @typedef {import("../../shell/states.js").Tone} Tone */

/** @type {Record<string, Tone>} */
const TONES = { succeeded: "idle", failed: "bad", unfinished: "busy" };

/** @param {Project[]} projects */
export function releases(projects) {
  if (!projects.length) {
    return [emptyState("Nothing is deployed", "Deploy a folder with `podling deploy DIR`.")];
  }
  return [h("ul", {}, projects.map(row))];
}

/** @param {Project} project */
function row(project) {
  const { name, state, tone, release, differences, history } = project;
  const differs = `What runs is not release ${release}: ${differences.join("; ")}.`;
  const logs = { href: link("projects", { project: name }), "aria-label": `Logs of ${name}` };
  return h(
    "li",
    { "data-key": name },
    h("a", { href: link("workloads", { namespace: name }) }, name),
    h("span", {}, badge(tone, state)),
    h("span", {}, h("strong", {}, `Release ${release}`), " · ", h("a", logs, "Logs")),
    differences.length > 0 && notice("warning", differs),
    h(
      "ol",
      { class: "history small", "aria-label": `History of ${name}` },
      history.map((each) => entry(project, each)),
    ),
  );
}

/**
 * @param {Project} project
 * @param {Release} release
 */
function entry(project, { number, outcome, reason, action, time, author, commit, isModified }) {
  const origin = [
    action,
    time && `${age(time)} ago`,
    author && `by ${author}`,
    commit && `commit ${commit.slice(0, 8)}${isModified ? " (modified)" : ""}`,
  ];
  const isCurrent = number === project.release && outcome === "succeeded";
  const href = link("projects", { project: project.name, release: number });
  const label = `Logs of release ${number} of ${project.name}`;
  return h(
    "li",
    { "data-key": number },
    h("span", {}, `Release ${number} · `, h("a", { href, "aria-label": label }, "Logs")),
    h("span", {}, isCurrent ? badge("good", "current") : badge(TONES[outcome] ?? "idle", outcome)),
    h(
      "span",
      {},
      h("span", { class: "muted", title: time }, origin.filter(Boolean).join(" · ")),
      Boolean(reason) && h("span", { class: "error" }, reason),
    ),
  );
}
