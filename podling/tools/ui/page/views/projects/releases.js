// A row for each project, with its current release.

import { h } from "../../shell/dom.js";
import { link } from "../../shell/router.js";
import { badge, emptyState } from "../../shell/states.js";
import { age } from "../workloads/parts.js";

/**
 * @typedef {{number: number, outcome: string, reason: string, action: string, time: string,
 *   author: string, commit: string, isModified: boolean}} Release
 */
/**
 * `attempt` is a newer release that has failed or is unfinished.
 * @typedef {{name: string, state: string, release: Release, attempt: Release | null}} Project
 */

/** @param {Project[]} projects */
export function releases(projects) {
  if (!projects.length) {
    return [emptyState("Nothing is deployed", "Deploy a folder with `podling deploy DIR`.")];
  }
  return [h("ul", {}, projects.map(row))];
}

/** @param {Project} project */
function row({ name, state, release, attempt }) {
  const { number, action, time, author, commit, isModified } = release;
  const origin = [
    action,
    time && `${age(time)} ago`,
    author && `by ${author}`,
    commit && `commit ${commit.slice(0, 8)}${isModified ? " (modified)" : ""}`,
  ];
  return h(
    "li",
    { "data-key": name },
    h("a", { href: link("workloads", { namespace: name }) }, name),
    h("span", {}, state),
    h(
      "span",
      {},
      h("strong", {}, `Release ${number} `),
      h("span", { class: "muted", title: time }, origin.filter(Boolean).join(" · ")),
    ),
    [release, attempt].map((each) => each && each.outcome !== "succeeded" && trouble(each)),
  );
}

/** @param {Release} release */
function trouble({ number, outcome, reason }) {
  const tone = outcome === "failed" ? "bad" : "busy";
  return h("p", { class: "small" }, badge(tone, `Release ${number}: ${outcome}`), " ", reason);
}
