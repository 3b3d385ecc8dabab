// The whole view, drawn from a source of writes: `podling ui`, or the data in an exported file.

import { h, update } from "../../shell/dom.js";
import { link } from "../../shell/router.js";
import { badge, emptyState, heading, notice } from "../../shell/states.js";
import { details } from "./details.js";
import { busyObjects, extent, filters, writes } from "./list.js";
import { counted } from "./parts.js";
import { matchingRows, Rows } from "./rows.js";

/** @typedef {import("../../shell/router.js").Parameters} Parameters */
/** @typedef {import("./rows.js").Row} Row */
/** @typedef {import("./rows.js").Message} Message */
/**
 * @typedef {object} Source
 * @property {boolean} isLive
 * @property {string} description
 * @property {(onData: (message: Message) => void, onError: (problem: string) => void) => void} follow
 * @property {(id: string) => Promise<string[]>} difference
 * @property {() => Promise<void>} [save] Downloads all writes as a file.
 */

const PAGE = 50;

/**
 * Returns the function that takes new parameters.
 * @param {HTMLElement} root
 * @param {Parameters} parameters
 * @param {Source} source
 */
export function show(root, parameters, source) {
  const screen = new Screen(root, source);
  screen.go(parameters);
  source.follow(
    (message) => screen.take(message),
    (problem) => screen.take({ isFirst: false, rows: [], state: { ...screen.state, problem } }),
  );
  return (/** @type {Parameters} */ changed) => screen.go(changed);
}

class Screen {
  rows = new Rows();
  /** @type {import("./rows.js").State} */
  state = { problem: "", isCurrent: false, after: 0, oldest: [0, 0], busy: [] };
  /** @type {Parameters} */
  parameters = {};
  /** @type {Row[] | null} The writes at the moment of a pause. */
  frozen = null;
  /** The number of the newest matching writes that are passed over. */
  skipped = 0;
  /** @type {Row | undefined} It stays when the history moves on. */
  selected;
  /** @type {{id: string, lines?: string[] | string}} */
  difference = { id: "" };
  saving = { isBusy: false, problem: "" };

  /**
   * @param {HTMLElement} root
   * @param {Source} source
   */
  constructor(root, source) {
    this.root = root;
    this.source = source;
  }

  /** @type {import("./parts.js").Address} */
  address = (changes) => link("timeline", { ...this.parameters, ...changes });

  /** @param {Parameters} parameters */
  go(parameters) {
    const filter = () => this.address({ write: null, show: null, minor: null });
    const before = filter();
    const isOtherWrite = parameters.write && parameters.write !== this.parameters.write;
    this.parameters = parameters;
    if (filter() !== before) this.skipped = 0;
    this.draw();
    /** @type {NodeListOf<HTMLInputElement>} */
    const fields = this.root.querySelectorAll(".filters [name]");
    for (const field of fields) {
      if (field !== document.activeElement) field.value = parameters[field.name] ?? "";
    }
    if (isOtherWrite) this.revealDetails();
  }

  /** On a narrow screen they are below the list, where a tap would seem to do nothing. */
  revealDetails() {
    const isInUse = this.root.querySelector(".writes :focus-visible, .details :focus");
    if (isInUse || !matchMedia("(max-width: 55rem)").matches) return;
    this.root.querySelector(".details")?.scrollIntoView();
  }

  /** @param {Message} message */
  take(message) {
    if (message.isFirst) this.frozen = null;
    this.rows.take(message);
    this.state = message.state;
    this.draw();
  }

  /** @param {boolean} isPaused */
  pause(isPaused) {
    this.frozen = isPaused ? (this.frozen ?? [...this.rows.all]) : null;
    if (!isPaused) this.skipped = 0;
    this.draw();
  }

  /** @param {number} pages */
  turn(pages) {
    this.skipped = Math.max(this.skipped + pages * PAGE, 0);
    this.pause(true);
    this.root.querySelector(".writes")?.scrollTo(0, 0);
  }

  draw() {
    const { state, parameters, source } = this;
    const matching = matchingRows(this.frozen ?? this.rows.all, parameters);
    // The link of an object shows its newest write.
    const id = parameters.write ?? (parameters.name && matching.at(-1)?.id) ?? "";
    this.selected =
      this.rows.byId.get(id) ?? (this.selected?.id === id ? this.selected : undefined);
    update(
      this.root,
      heading("Timeline", source.description, ...(source.isLive ? this.liveControls() : [])),
      h("div", { class: "controls filters" }, filters(this.rows.all, parameters, this.address)),
      Boolean(state.problem) && h("div", { "data-key": "problem" }, notice("bad", state.problem)),
      Boolean(this.saving.problem) &&
        h("div", { "data-key": "saving" }, notice("bad", this.saving.problem)),
      state.busy.length > 0 && busyObjects(state.busy),
      h("div", { class: "panes" }, this.list(matching, id), this.selection(id)),
    );
    // The attribute no longer moves a slider that the user has moved.
    const slider = /** @type {HTMLInputElement | null} */ (this.root.querySelector("[type=range]"));
    if (slider) slider.value = slider.defaultValue;
  }

  liveControls() {
    const { frozen, state } = this;
    const newer = (this.rows.all.at(-1)?.n ?? 0) - (frozen?.at(-1)?.n ?? 0);
    let status = state.isCurrent ? badge("good", "Live") : badge("busy", "Reading the history");
    if (frozen) status = badge("idle", `Paused, ${counted(newer, "write")} since`);
    if (state.problem) status = badge("bad", "Not connected");
    const onclick = () => this.pause(!frozen);
    const title = "Save all writes as one file, whatever the filters";
    return [
      status,
      h("button", { type: "button", onclick }, frozen ? "Resume" : "Pause"),
      h(
        "button",
        { type: "button", title, disabled: !state.isCurrent, onclick: () => this.save() },
        this.saving.isBusy ? "Exporting…" : "Export",
      ),
    ];
  }

  async save() {
    if (this.saving.isBusy) return;
    this.saving = { isBusy: true, problem: "" };
    this.draw();
    await this.source.save?.().catch((error) => {
      this.saving.problem = `Cannot export the timeline: ${error.message}`;
    });
    this.saving.isBusy = false;
    this.draw();
  }

  /**
   * @param {Row[]} matching
   * @param {string} selected
   */
  list(matching, selected) {
    if (!matching.length) return this.emptyList();
    const end = Math.max(matching.length - this.skipped, 1);
    const shown = matching.slice(Math.max(end - PAGE, 0), end).reverse();
    /** @type {(label: string, pages: number, disabled: boolean) => HTMLElement} */
    const button = (label, pages, disabled) =>
      h("button", { type: "button", disabled, onclick: () => this.turn(pages) }, label);
    return h(
      "section",
      { class: "card list" },
      writes(shown, selected, this.state.busy, this.address),
      h(
        "footer",
        { class: "controls small" },
        h("span", { class: "muted" }, extent(shown.length, matching.length, this.state.after)),
        button("Newer", -1, this.skipped === 0),
        button("Older", 1, end <= PAGE),
      ),
    );
  }

  emptyList() {
    const { isCurrent, problem } = this.state;
    if (!isCurrent) {
      return problem
        ? emptyState(
            "Waiting for the cluster",
            "The writes appear as soon as the cluster can be read.",
          )
        : emptyState("Reading the history", "It begins with what the store still has.");
    }
    if (this.parameters.name) {
      const advice = "The store keeps only the last few minutes, and it has not changed in them.";
      return emptyState(`No writes to ${this.parameters.name}`, advice);
    }
    const advice = this.source.isLive
      ? "Widen the filters, or make one: `kubectl create deployment web --image=nginx`."
      : "Widen the filters, or show heartbeats and Events.";
    return emptyState("No matching writes", advice);
  }

  /** @param {string} id */
  selection(id) {
    const { selected: row, rows, parameters, address, source } = this;
    if (!row) {
      return id && this.state.isCurrent
        ? emptyState(`Revision ${id} is no longer kept`, "Select another write.")
        : emptyState("Select a write", "See what it changed, what led to it, and what followed.");
    }
    if (this.difference.id !== id) this.load(id);
    const { lines } = this.difference;
    return h(
      "section",
      { class: "card details", "aria-label": "Selected write" },
      details({ row, rows, lines, parameters, address, isLive: source.isLive }),
    );
  }

  /**
   * The earlier difference stays until then, so that the slider does not make the page flicker.
   * @param {string} id
   */
  async load(id) {
    this.difference.id = id;
    const lines = await this.source.difference(id).catch((error) => String(error.message));
    if (this.difference.id !== id) return;
    this.difference.lines = lines;
    this.draw();
  }
}
