// The start of an exported file. `podling/tools/ui/views/timeline/document.py` joins it with the
// modules that it imports, which must therefore import and export by name only.

import { frame } from "../../shell/frame.js";
import { run } from "../../shell/router.js";
import { drillsView } from "./drills.js";
import { show } from "./screen.js";

/**
 * @typedef {object} Content
 * @property {string} title
 * @property {import("./rows.js").Row[]} rows
 * @property {Record<string, string[]>} differences
 * @property {import("./rows.js").State} state
 * @property {string} leftOut A sentence, if any writes are missing.
 * @property {import("./drills.js").Drill[]} [drills]
 */

/** @type {Content} */
const content = JSON.parse(document.getElementById("content")?.textContent ?? "");
const { title, rows, differences, state, leftOut } = content;

/** @type {import("../../shell/router.js").Mount} */
const mount = (root, parameters) =>
  show(root, parameters, {
    isLive: false,
    description: `Exported from ${title}. ${leftOut}`,
    follow: (onData) => onData({ isFirst: true, rows, state }),
    difference: async (id) => differences[id],
  });

const views = [{ id: "timeline", title: "Timeline", mount }];
const page = frame(views);
run(views, page);
if (content.drills?.length) page.main.prepend(drillsView(content.drills));
