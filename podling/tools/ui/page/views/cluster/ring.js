// The replicas in a ring, with the messages that they really send moving between them.

import { h, svg, update } from "../../shell/dom.js";
import { isAway, ROLES } from "./replicas.js";

/** @typedef {import("./replicas.js").Picture} Picture */
/** @typedef {import("./replicas.js").Message} Message */
/** @typedef {{x: number, y: number}} Point */

const [WIDTH, HEIGHT] = [340, 290];
/** A real message takes under a millisecond, which nobody could see. */
const TRAVEL_MILLISECONDS = 900;
/** Of one shape on one way, no more are drawn than one in this time. */
const SPACING_MILLISECONDS = 420;
const LANE = 10;
/** Where each shape rests on its way, for those who prefer no motion. */
const RESTS = { heartbeat: 0.1, append: 0.4, reply: 0.7, request: 0.95, vote: 0.55 };

/** @typedef {keyof typeof RESTS} Shape */

export function ring() {
  const [links, flying, members] = [svg("g"), svg("g"), svg("g")];
  const box = `0 0 ${WIDTH} ${HEIGHT}`;
  const element = svg("svg", { class: "ring", viewBox: box, role: "img" }, links, flying, members);
  /** @type {Map<string, number>} */
  const lastSent = new Map();
  /** @param {Picture} picture */
  const draw = ({ replicas, links: all, messages }) => {
    const radius = replicas.length > 3 ? 29 : 38;
    const places = Object.fromEntries(
      replicas.map(({ name }, index) => [name, place(index, replicas.length)]),
    );
    const roles = replicas.map(({ name, role }) => `${name}: ${ROLES[role][1]}`);
    element.ariaLabel = `The replicas and their messages. ${roles.join(", ")}`;
    update(
      links,
      all.map((each) => line(each, places[each.ends[0]], places[each.ends[1]])),
    );
    update(
      members,
      replicas.map((each) => member(each, places[each.name], radius)),
    );
    for (const message of messages) {
      const [from, to, shape] = [places[message.from], places[message.to], shapeOf(message)];
      if (!from || !to || !shape) continue;
      const key = [message.from, message.to, shape === "vote" ? message.type : shape].join(" ");
      if (performance.now() - (lastSent.get(key) ?? -Infinity) < SPACING_MILLISECONDS) continue;
      lastSent.set(key, performance.now());
      fly(flying, message, shape, way(from, to, radius));
    }
  };
  return { element, draw };
}

export function legend() {
  /** @type {(shape: Shape, label: string, name: string) => HTMLElement} */
  const key = (shape, label, name) =>
    h(
      "li",
      {},
      svg("svg", { viewBox: "-11 -11 22 22", "aria-hidden": "true" }, glyph(shape, label)),
      name,
    );
  /** @type {(state: string, name: string) => HTMLElement} */
  const entry = (state, name) => h("li", {}, h("span", { class: `entry ${state}` }), name);
  return h(
    "div",
    { class: "legend" },
    h(
      "ul",
      { "aria-label": "Messages" },
      key("heartbeat", "", "Heartbeat"),
      key("append", "2", "Append"),
      key("vote", "?", "Vote"),
      key("request", "", "Read or write, passed to the leader"),
      key("reply", "", "Reply"),
    ),
    h(
      "ul",
      { "aria-label": "Entries" },
      h("li", {}, "Each entry shows its term:"),
      entry("committed tone-good", "committed"),
      entry("open tone-warning", "not yet"),
      entry("committed notable tone-good", "more than a heartbeat"),
      h("li", {}, "match: the last entry that the leader knows a follower has"),
    ),
  );
}

/**
 * @param {number} index
 * @param {number} count
 * @returns {Point}
 */
function place(index, count) {
  if (count < 3) return { x: WIDTH / 2 + (index - (count - 1) / 2) * 220, y: HEIGHT / 2 };
  const angle = (-2 * Math.PI * index) / count;
  const [across, down, middle] = count === 3 ? [136, 112, 174] : [128, 99, 150];
  return { x: WIDTH / 2 + across * Math.sin(angle), y: middle - down * Math.cos(angle) };
}

/**
 * @param {Picture["links"][0]} link
 * @param {Point} a
 * @param {Point} b
 */
function line({ state, label }, a, b) {
  const middle = { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 };
  return svg(
    "g",
    { class: `link ${state}`, "data-link": state },
    svg("line", { x1: a.x, y1: a.y, x2: b.x, y2: b.y }),
    label && svg("text", middle, label),
  );
}

/**
 * @param {import("./replicas.js").Replica} replica
 * @param {Point} at
 * @param {number} radius
 */
function member(replica, { x, y }, radius) {
  const [tone, label] = ROLES[replica.role];
  const scale = radius / 38;
  return svg(
    "g",
    {
      class: `member tone-${tone} ${replica.role}${isAway(replica) ? " away" : ""}`,
      transform: `translate(${x} ${y})`,
    },
    svg(
      "g",
      { transform: `scale(${scale})` },
      svg("circle", { class: "halo", r: 43 }),
      svg("circle", { r: 38 }),
      svg("text", { class: label.length > 9 ? "role long" : "role", y: -7 }, label),
      svg("text", { class: "term", y: 11 }, replica.term !== null && `term ${replica.term}`),
    ),
    svg("text", { class: "name", y: (y < HEIGHT / 2 ? -1 : 1) * (radius + 15) }, replica.name),
  );
}

/**
 * @param {Message} message
 * @returns {Shape | null}
 */
function shapeOf({ type, entries }) {
  if (type.includes("Vote")) return "vote";
  if (type === "Heartbeat") return "heartbeat";
  // Without entries it only announces the commit index, as a heartbeat does.
  if (type === "AppendRequest") return entries ? "append" : "heartbeat";
  if (type === "InstallSnapshot") return "append";
  return /Response|Refused/.test(type) ? "reply" : "request";
}

/** @param {Message} message */
function labelOf({ type, entries, refused }) {
  if (type.endsWith("VoteRequest")) return "?";
  if (type.endsWith("VoteResponse")) return refused ? "✗" : "✓";
  if (type === "InstallSnapshot") return "S";
  return type === "AppendRequest" && entries ? String(entries > 9 ? "9+" : entries) : "";
}

/**
 * @param {Shape} shape
 * @param {string} label
 */
function glyph(shape, label) {
  const outline = {
    heartbeat: "M0 5C-9-1-4-8 0-3C4-8 9-1 0 5Z",
    append: "M-8-8h16v16h-16Z",
    vote: "M0-11L11 0L0 11L-11 0Z",
    request: "M0-5L5 4H-5Z",
    reply: "M-3 0a3 3 0 1 0 6 0a3 3 0 1 0-6 0",
  }[shape];
  const parts = [svg("path", { d: outline }), label && svg("text", {}, label)];
  return svg("g", { class: `message ${shape}`, "data-message": shape }, parts);
}

/**
 * Messages keep to the right of a link, so that the two directions do not collide.
 * @param {Point} from
 * @param {Point} to
 * @param {number} radius
 * @returns {(share: number) => string}
 */
function way(from, to, radius) {
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  const [dx, dy] = [(to.x - from.x) / length, (to.y - from.y) / length];
  return (share) => {
    const along = radius + 6 + share * (length - 2 * radius - 12);
    return `translate(${from.x + dx * along - dy * LANE}px, ${from.y + dy * along + dx * LANE}px)`;
  };
}

/**
 * A message that is lost fades out halfway.
 * @param {SVGElement} layer
 * @param {Message} message
 * @param {Shape} shape
 * @param {(share: number) => string} at
 */
function fly(layer, message, shape, at) {
  const element = glyph(shape, labelOf(message));
  const reach = message.lost ? 0.5 : 1;
  const isStill = matchMedia("(prefers-reduced-motion: reduce)").matches;
  const rest = { transform: at(RESTS[shape] * reach) };
  const frames = isStill
    ? [rest, rest]
    : [
        { transform: at(0), opacity: 1 },
        { opacity: 1, offset: 0.8 },
        { transform: at(reach), opacity: 0 },
      ];
  layer.append(element);
  const duration = TRAVEL_MILLISECONDS * (isStill ? 2 : reach);
  element.animate(frames, { duration, fill: "forwards" }).onfinish = () => element.remove();
}
