// The writes that the page knows, and the ways to pick from them.

/**
 * @typedef {object} Row
 * @property {string} id The revision, and the position in it if that is not the first.
 * @property {number} n The position among all rows.
 * @property {number} revision
 * @property {number} time Unix seconds, or 0 if unknown.
 * @property {"created" | "updated" | "deleted"} action
 * @property {string} api
 * @property {string} kind
 * @property {string} ns
 * @property {string} name
 * @property {string} summary
 * @property {boolean} routine Whether it is a heartbeat or an Event.
 * @property {boolean} minor Whether it changes only status or metadata, and not of a pod.
 * @property {string} writer
 * @property {string} manager
 * @property {string} cause The ID of the write that led to this one, if any.
 * @property {boolean} inferred Whether the cause is a guess.
 * @property {string} [user] This and the following are known only if they were recorded.
 * @property {string} [agent]
 * @property {string} [verb]
 */
/**
 * @typedef {object} State
 * @property {string} problem
 * @property {boolean} isCurrent Whether the history has been read.
 * @property {number} after The revision after which no write was missed.
 * @property {[number, number]} oldest The first `n` that is kept, of ordinary and of routine rows.
 * @property {(Row & {count: number, prefix: string})[]} busy The objects that keep changing. One
 *   with a prefix stands for all whose names were generated from it.
 */
/** @typedef {{isFirst: boolean, rows: Row[], state: State}} Message */
/** @typedef {import("../../shell/router.js").Parameters} Parameters */
/** @typedef {{row: Row, depth: number} | {more: number, of: Row, depth: number}} Effect */

const CAUSES_MAX = 30;
const EFFECTS_MAX = 150;
const SIBLINGS_MAX = 20;

export class Rows {
  /** @type {Row[]} Oldest first. */
  all = [];
  /** @type {Map<string, Row>} */
  byId = new Map();

  /**
   * Takes a message, and forgets what the server has forgotten.
   * @param {Message} message
   */
  take({ isFirst, rows, state }) {
    if (isFirst) {
      this.all = [];
      this.byId.clear();
    }
    for (const row of rows.toSorted((a, b) => a.n - b.n)) {
      const known = this.byId.get(row.id);
      if (known) Object.assign(known, row);
      else this.byId.set(row.id, row);
      if (!known) this.all.push(row);
    }
    this.all = this.all.filter(
      (row) => row.n >= state.oldest[Number(row.routine)] || !this.byId.delete(row.id),
    );
  }

  /**
   * The writes that led to `row`, the earliest first.
   * @param {Row} row
   */
  causes(row) {
    const found = [];
    let cause = this.byId.get(row.cause);
    for (; cause && found.length < CAUSES_MAX; cause = this.byId.get(cause.cause)) {
      found.unshift(cause);
    }
    return found;
  }

  /**
   * The tree of the writes that `root` led to, depth first, and how many minor ones it leaves out.
   * @param {Row} root
   * @param {Parameters} parameters
   */
  effects(root, { routine, minor }) {
    /** @type {Map<string, Row>} */
    const tree = new Map([[root.id, root]]);
    for (const row of this.all) {
      if (tree.has(row.cause) && (routine || !row.routine)) tree.set(row.id, row);
    }
    const needed = new Set();
    const kept = [...tree.values()]
      .slice(1)
      .reverse()
      .filter((row) => {
        const isKept = !row.minor || minor || root.minor || needed.has(row.id);
        return isKept && needed.add(row.cause);
      });
    const byCause = Map.groupBy(kept.reverse(), (row) => row.cause);
    /** @type {Effect[]} */
    const found = [];
    /** @type {(of: Row, depth: number) => void} */
    const visit = (of, depth) => {
      const effects = byCause.get(of.id) ?? [];
      for (const [index, row] of effects.entries()) {
        if (found.length >= EFFECTS_MAX || index >= SIBLINGS_MAX) {
          found.push({ more: effects.length - index, of, depth });
          return;
        }
        found.push({ row, depth });
        visit(row, depth + 1);
      }
    };
    visit(root, 1);
    return { effects: found, hidden: tree.size - 1 - kept.length };
  }
}

/**
 * @param {Row} a
 * @param {Row} b
 */
export function isSameObject(a, b) {
  if (a.name !== b.name || a.kind !== b.kind || a.ns !== b.ns) return false;
  const [one, other] = [a, b].map(({ api }) => api.slice(0, api.indexOf("/") + 1));
  return one === other;
}

/**
 * The writes that the filters in the address let through.
 * @param {Row[]} rows
 * @param {Parameters} parameters
 */
export function matchingRows(rows, { kind, ns, name, writer, q = "", routine }) {
  const words = q.toLowerCase().split(/\s+/).filter(Boolean);
  /** @param {Row} row */
  const hasWords = (row) => {
    const text = `${row.kind}/${row.name} ${row.summary}`.toLowerCase();
    return words.every((word) => text.includes(word));
  };
  return rows.filter(
    (row) =>
      (!row.routine || routine || (name && row.kind !== "Node")) &&
      (!kind || row.kind === kind) &&
      (!ns || row.ns === ns) &&
      (!name || row.name === name) &&
      (!writer || row.writer === writer || row.manager === writer) &&
      (!words.length || hasWords(row)),
  );
}
