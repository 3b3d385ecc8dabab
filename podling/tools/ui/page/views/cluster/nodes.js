// The nodes: cards with the pods of a few, and if there are more, a map with a tile for each.

import { h, update } from "../../shell/dom.js";
import { link, replace } from "../../shell/router.js";
import { subscribe } from "../../shell/server.js";
import { badge, emptyState, notice } from "../../shell/states.js";

/** @typedef {import("../../shell/states.js").Tone} Tone */
/** @typedef {import("./buttons.js").Buttons} Buttons */
/** @typedef {[namespace: string, name: string, tone: Tone, label: string, sentence: string]} Pod */
/**
 * @typedef {object} Card
 * @property {string} name Empty for the pods that have no node.
 * @property {{tone: Tone, label: string, hollow: boolean, cpu: number, memory: number} | null} node
 * @property {number} count
 * @property {Pod[]} pods
 * @property {{cpu: number, memory: number} | null} usage
 * @property {string[]} faults
 * @property {boolean} target
 */
/**
 * Of the tiles and cards, it has only those that have changed.
 * @typedef {object} Changes
 * @property {string[]} [order]
 * @property {Record<string, [Tone, number]>} tiles
 * @property {Card[]} cards
 * @property {string[]} shown
 * @property {number} matches
 * @property {number} ready
 * @property {boolean} hasPods Whether the pods have been read, which takes longer than the nodes.
 * @property {Partial<Record<Tone, number>>} pods
 */

/** @type {[Tone, string][]} */
const TONES = [
  ["good", "running"],
  ["busy", "changing"],
  ["warning", "held up"],
  ["bad", "failing"],
  ["idle", "ended"],
];
const MAP_FROM = 13;
const NAMED_PODS_MAX = 12;

/**
 * @param {Buttons} buttons
 * @param {AbortSignal} signal
 */
export function nodes(buttons, signal) {
  const totals = h("div", { class: "totals" }, h("span", { class: "muted" }, "Loading…"));
  const filter = h("input", { type: "search", placeholder: "Find a node", hidden: true });
  filter.ariaLabel = "Find a node";
  filter.oninput = () => replace(link("cluster", { node: filter.value.trim() }));
  const [problem, rest] = [h("div", { class: "slot" }), h("div", { class: "slot" })];
  const [map, grid] = [tileMap(), h("div", { class: "cards" })];
  const title = h("div", { class: "title" }, h("h2", {}, "Nodes"), totals, filter);
  const element = h("section", { class: "nodes", "aria-label": "Nodes" });
  element.append(title, problem, map.element, grid, rest);

  /** @type {Map<string, HTMLElement>} */
  let cards = new Map();
  /** @param {Changes} changes */
  const onData = (changes) => {
    const count = map.draw(changes);
    const pods = Object.values(changes.pods).reduce((sum, each) => sum + each, 0);
    Object.assign(element.dataset, { nodeCount: count, podCount: pods });
    filter.hidden = count < MAP_FROM && !filter.value;
    update(problem);
    update(totals, summary(changes, count, pods));
    cards = new Map(changes.shown.map((name) => [name, cards.get(name) ?? h("div")]));
    for (const each of changes.cards) update(cards.get(each.name) ?? h("div"), card(each, buttons));
    update(grid, [...cards.values()]);
    update(rest, remainder(changes, count));
  };
  /** @param {string} message */
  const onError = (message) => {
    if (!element.dataset.nodeCount) update(totals);
    update(problem, notice("warning", `No news of the nodes: ${message}`));
  };

  let following = new AbortController();
  /** @param {Record<string, string>} parameters */
  const show = ({ node = "" }) => {
    following.abort();
    following = new AbortController();
    if (filter.value.trim() !== node) filter.value = node;
    const follower = { signal: AbortSignal.any([signal, following.signal]), onData, onError };
    buttons.ready.then(() => subscribe("nodes", { node }, follower));
  };
  return { element, show };
}

/** Tiles are changed in place, because there may be thousands. The keyboard has the filter. */
function tileMap() {
  const element = h("div", { class: "card map", hidden: true });
  /** @type {Map<string, HTMLElement>} */
  let tiles = new Map();
  /** @param {Changes} changes */
  const draw = ({ order, tiles: changed }) => {
    if (order) {
      /** @param {string} node */
      const tile = (node) =>
        tiles.get(node) ??
        h("a", { href: link("cluster", { node }), tabindex: -1, "data-tile": node });
      tiles = new Map(order.map((name) => [name, tile(name)]));
      element.hidden = order.length < MAP_FROM;
      update(element, [...tiles.values()]);
    }
    for (const [name, [tone, count]] of Object.entries(changed)) {
      const tile = tiles.get(name);
      if (!tile) continue;
      tile.className = `tone-${tone}${tone === "good" ? "" : " mark"}${count ? "" : " vacant"}`;
      tile.title = `${name}: ${plural(count, "pod")}`;
      tile.textContent = tile.dataset.pods = String(count);
    }
    return tiles.size;
  };
  return { element, draw };
}

/**
 * @param {Changes} changes
 * @param {number} count
 * @param {number} pods
 */
function summary(changes, count, pods) {
  const ready = `${changes.ready.toLocaleString()} of ${count.toLocaleString()} ready`;
  return [
    h(
      "span",
      { class: "muted" },
      `${ready} · ${changes.hasPods ? plural(pods, "pod") : "reading the pods…"}`,
    ),
    ...TONES.filter(([tone]) => changes.pods[tone]).map(([tone, word]) =>
      badge(tone, `${changes.pods[tone]?.toLocaleString()} ${word}`),
    ),
  ];
}

/**
 * @param {Changes} changes
 * @param {number} count
 */
function remainder({ matches, shown }, count) {
  if (!count) return emptyState("No nodes", "Pods wait until one joins: `podling up --nodes 3`");
  if (!matches) return emptyState("No node has such a name", "Clear the search to see all.");
  const more = matches - shown.filter(Boolean).length;
  const advice = "Choose a tile, or search by name, to see its pods.";
  return more > 0 && h("p", { class: "muted small" }, `${plural(more, "more node")}. ${advice}`);
}

/**
 * @param {Card} card
 * @param {Buttons} buttons
 */
function card({ name, node, count, pods, usage, faults, target }, buttons) {
  const address = link("workloads", { api: "v1", kind: "Node", name });
  const title = h(
    "div",
    { class: "title" },
    h("h3", {}, node ? h("a", { href: address }, name) : "Waiting for a node"),
    node && badge(node.tone, node.label),
    faults.map((each) => badge(each === "Killed" ? "bad" : "warning", each)),
    node?.hollow && h("span", { class: "muted small" }, "hollow"),
    target && buttons.of(name, faults),
  );
  const isNamed = count <= NAMED_PODS_MAX;
  return h(
    "div",
    {
      class: `card node${node ? "" : " unscheduled"}`,
      role: "group",
      "aria-label": name || "Waiting for a node",
      "data-node": name,
      "data-pods": count,
    },
    title,
    node &&
      !node.hollow &&
      h(
        "div",
        { class: "meters" },
        meter("CPU", usage?.cpu, node.cpu, (cores) => `${Math.round(cores * 1000)}m`),
        meter(
          "Memory",
          usage?.memory,
          node.memory,
          (bytes) => `${Math.round(bytes / 2 ** 20)} MiB`,
        ),
      ),
    h(
      "div",
      { class: `pods${isNamed ? "" : " dense"}`, "data-key": "pods" },
      pods.map((each) => pod(each, isNamed)),
      count === 0 && h("span", { class: "muted small" }, "No pods"),
      count > pods.length && h("span", { class: "muted small" }, `+${count - pods.length}`),
    ),
  );
}

/**
 * @param {Pod} pod
 * @param {boolean} isNamed
 */
function pod([ns, name, tone, label, sentence], isNamed) {
  return h(
    "a",
    {
      class: `pod mark tone-${tone}`,
      href: link("workloads", { api: "v1", kind: "Pod", ns, name }),
      title: `${ns}/${name}: ${label}. ${sentence}`,
      "aria-label": `${name} in ${ns}: ${label}`,
      "data-key": `${ns}/${name}`,
      "data-pod": `${ns}/${name}`,
      "data-tone": tone,
    },
    isNamed && h("span", {}, name),
  );
}

/**
 * @param {string} name
 * @param {number | undefined} used
 * @param {number} room
 * @param {(amount: number) => string} format
 */
function meter(name, used, room, format) {
  const percent = used && room ? Math.min(100, (100 * used) / room) : 0;
  return h(
    "div",
    { class: "meter", title: `${percent.toFixed(1)}% of ${format(room)}`, "data-meter": name },
    h("span", { class: "muted" }, name),
    h("b", {}, used === undefined ? "–" : format(used)),
    h("div", {}, used !== undefined && h("div", { style: `width: ${percent.toFixed(1)}%` })),
  );
}

/**
 * @param {number} count
 * @param {string} noun
 */
function plural(count, noun) {
  return `${count.toLocaleString()} ${noun}${count === 1 ? "" : "s"}`;
}
