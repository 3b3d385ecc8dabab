// The writes that led to the selected one, and the tree of those that followed from it.

import { h } from "../../shell/dom.js";
import { replace } from "../../shell/router.js";
import { counted, gist, objectName, sign } from "./parts.js";

/** @typedef {import("./rows.js").Row} Row */

const DEPTH_MAX = 10;
const LEGEND =
  "A solid line was recorded by a controller. A dashed one is inferred from owners and earlier writes.";
const ALONE = "No other write is known to have led to this one, or to have followed from it.";

/** @param {import("./details.js").Selection} selection */
export function chain({ row, rows, parameters, address }) {
  const causes = rows.causes(row);
  const { effects, hidden } = rows.effects(row, parameters);
  /** @param {Row} each */
  const step = (each) =>
    h(
      "a",
      { href: address({ write: each.id }), "aria-current": each === row && "true" },
      sign(each),
      objectName(each),
      linkOf(each) === "inferred" && h("em", { class: "guess" }, "inferred"),
      h(
        "span",
        { class: "gist muted small" },
        [each.writer, gist(each)].filter(Boolean).join(": "),
      ),
    );
  const above = [...causes, row].map((each) =>
    h("li", { "data-key": each.id, class: linkOf(each) }, step(each)),
  );
  /** @type {string[]} For each depth, the line that passes by on its way to a later effect. */
  const passing = [];
  const below = effects.toReversed().map((each) => {
    const depth = Math.min(each.depth, DEPTH_MAX);
    passing.length = depth + 1;
    const rails = passing.flatMap((kind, at) => h("i", { class: kind, style: `--at: ${at}` }));
    passing[depth] = "row" in each ? linkOf(each.row) : "inferred";
    const [key, kind, content] =
      "row" in each
        ? [each.row.id, `${passing[depth]} effect`, step(each.row)]
        : [`after ${each.of.id}`, "more muted small", `and ${each.more} more`];
    return h("li", { "data-key": key, class: kind, style: `--depth: ${depth}` }, rails, content);
  });
  const onclick = () => replace(address({ minor: parameters.minor ? null : "shown" }));
  const label = hidden ? `Show ${counted(hidden, "status update")}` : "Hide status updates";
  const toggle =
    Boolean(hidden || parameters.minor) && h("button", { type: "button", onclick }, label);
  const first = causes[0] ?? row;
  const legend = causes.length || effects.length ? LEGEND : !first.cause && !hidden && ALONE;
  const earlier = first.cause && ` The chain goes back further, to revision ${first.cause}.`;
  return h(
    "section",
    {},
    h("div", { class: "title" }, h("h3", {}, "Its chain"), toggle),
    h("ol", { class: "chain", "aria-label": "Chain" }, above, below.reverse()),
    h("p", { class: "muted small" }, legend, earlier),
  );
}

/** @param {Row} row */
function linkOf(row) {
  if (!row.cause) return "first";
  return row.inferred ? "inferred" : "recorded";
}
