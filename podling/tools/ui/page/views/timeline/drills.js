// The drills of an exported file: faults, pods, failed requests and latency on one time axis.

import { h, update } from "../../shell/dom.js";
import { badge, heading, notice } from "../../shell/states.js";
import { CLOCK, counted } from "./parts.js";

/** @typedef {[start: number, seconds: number, error: string]} Request */
/**
 * All times are seconds since the Unix epoch.
 * @typedef {object} Drill
 * @property {string} id
 * @property {keyof typeof RESULTS} result
 * @property {number} start
 * @property {number} end
 * @property {string[]} findings
 * @property {{label: string, start: number, end: number}[]} faults
 * @property {{name: string, node: string, phases: [number, keyof typeof PHASES | "gone"][]}[]} pods
 * @property {Request[]} requests
 */

const RESULTS = /** @type {const} */ ({ passed: "good", failed: "bad", error: "warning" });
const PHASES = {
  starting: "Starting",
  ready: "Ready",
  unready: "Not ready",
  terminating: "Terminating",
  signalled: "After SIGTERM",
};
const COLUMNS = 160;
const HINT = "Point at the chart for details.";

/** @param {Drill[]} drills */
export function drillsView(drills) {
  const root = h("section", { class: "view view-drills" });
  /** @param {Drill} chosen */
  const draw = (chosen) => {
    const buttons = drills.map((drill) =>
      h(
        "button",
        { type: "button", "aria-pressed": String(drill === chosen), onclick: () => draw(drill) },
        [badge(RESULTS[drill.result], drill.result), " ", drill.id],
      ),
    );
    update(
      root,
      heading("Drills", "What each drill did, and what happened to the pods and the requests."),
      h("div", { class: "controls choices" }, buttons),
      chosen.findings.map((text) => notice(chosen.result === "failed" ? "bad" : "warning", text)),
      new Chart(chosen).draw(),
    );
  };
  /** @param {string} result */
  const first = (result) => drills.find((drill) => drill.result === result);
  draw(first("failed") ?? first("error") ?? drills[0]);
  requestAnimationFrame(() =>
    root.querySelector("[aria-pressed=true]")?.scrollIntoView({ block: "nearest" }),
  );
  return root;
}

class Chart {
  /** @param {Drill} drill */
  constructor(drill) {
    this.drill = drill;
    this.seconds = Math.max(drill.end - drill.start, 1);
    // Findings count their times from the fault too.
    this.zero = Math.max((drill.faults[0]?.start ?? 0) - drill.start, 0);
  }

  draw() {
    const { id, start, faults, pods, requests } = this.drill;
    const step = tickStep(this.seconds);
    const first = this.zero % step;
    const ticks = Array.from({ length: (this.seconds - first) / step + 1 }, (_, index) => {
      const at = first + index * step;
      const style = `left: ${(100 * at) / this.seconds}%`;
      return h("span", { style }, `${Math.round(at - this.zero)} s`);
    });
    const style = `--step: ${step / this.seconds}; --first: ${first / this.seconds}`;
    const legend = Object.entries({ fault: "Fault", ...PHASES }).map(([kind, name]) =>
      h("span", {}, h("i", { class: kind }), name),
    );
    return h(
      "div",
      { class: "card small", style, onpointerover },
      h("div", { class: "heading" }, h("h2", {}, id), h("p", { class: "legend" }, legend)),
      h("p", { class: "muted" }, outcome(requests)),
      faults.map(({ label, start, end }) => lane(label, [this.bar("fault", label, start, end)])),
      pods.map((pod) => this.life(pod)),
      this.traffic(),
      lane(`Time since ${CLOCK.format((start + this.zero) * 1000)}`, ticks, "axis"),
      h("output", {}, HINT),
    );
  }

  /** @param {Drill["pods"][number]} pod */
  life({ name, node, phases }) {
    const bars = phases.map(([from, phase], index) => {
      const to = phases[index + 1]?.[0] ?? this.drill.end;
      return phase !== "gone" && this.bar(phase, `${name}: ${PHASES[phase]}`, from, to);
    });
    return bars.some(Boolean) && lane(node ? `${name} on ${node}` : name, bars);
  }

  /** Returns the lanes of failures and latency. A request counts where it began. */
  traffic() {
    const { start, requests } = this.drill;
    const width = Math.ceil((10 * this.seconds) / COLUMNS) / 10;
    const columns = [...Map.groupBy(requests, ([at]) => Math.floor((at - start) / width))];
    /** @type {(label: string, unit: string, kind: string, measure: (own: Request[]) => number) => HTMLElement} */
    const plot = (label, unit, kind, measure) => {
      const top = Math.ceil(Math.max(1, ...columns.map(([, own]) => measure(own))));
      const bars = columns.map(([index, own]) => {
        const from = start + index * width;
        const value = measure(own);
        const filling = value > 0 && h("b", { style: `height: ${(100 * value) / top}%` });
        return this.bar("column", outcome(own), from, from + width, filling);
      });
      const scale = h("span", { class: "scale" }, h("span", {}, top, unit), h("span", {}, 0));
      return lane(label, [scale, ...bars], `plot ${kind}`);
    };
    return [
      plot(`Failed requests per ${width} s`, "", "tone-bad", (own) => failures(own).length),
      plot("Latency of the slowest success", " ms", "tone-busy", slowest),
    ];
  }

  /**
   * Returns the part of a period that lies within the drill, if any.
   * @type {(kind: string, text: string, from: number, to: number, child?: Node | false) => Node | false}
   */
  bar = (kind, text, from, to, child) => {
    const left = Math.max(from - this.drill.start, 0);
    const right = Math.min(to - this.drill.start, this.seconds);
    const percent = 100 / this.seconds;
    const style = `left: ${left * percent}%; width: ${(right - left) * percent}%`;
    const label = `${(left - this.zero).toFixed(1)} to ${(right - this.zero).toFixed(1)} s · ${text}`;
    return left <= right && h("i", { class: kind, style, role: "img", "aria-label": label }, child);
  };
}

/** @type {(label: string, marks: (Node | false)[], kind?: string) => HTMLElement} */
const lane = (label, marks, kind = "") =>
  h("div", { class: `lane ${kind}` }, h("span", { title: label }, label), h("div", {}, marks));

/** @param {{target: Element, currentTarget: Element}} event */
function onpointerover({ target, currentTarget }) {
  currentTarget.querySelector("output")?.replaceChildren(target.closest("i")?.ariaLabel ?? HINT);
}

/** @param {number} seconds */
function tickStep(seconds) {
  return [1, 2, 5, 10, 30].find((step) => seconds <= 12 * step) ?? 60 * Math.ceil(seconds / 720);
}

/** @param {Request[]} requests */
function failures(requests) {
  return requests.filter(([, , error]) => error);
}

/** @param {Request[]} requests */
function slowest(requests) {
  return (
    1000 * requests.reduce((most, [, took, error]) => (error ? most : Math.max(most, took)), 0)
  );
}

/** @param {Request[]} requests */
function outcome(requests) {
  const failed = failures(requests);
  const causes = [...Map.groupBy(failed, ([, , error]) => error)]
    .sort(([, one], [, other]) => other.length - one.length)
    .slice(0, 3)
    .map(([error, own]) => `${own.length} × ${error}`);
  const parts = [`${failed.length} of ${counted(requests.length, "request")} failed`, ...causes];
  if (failed.length < requests.length) {
    parts.push(`the slowest success took ${Math.ceil(slowest(requests))} ms`);
  }
  return parts.join(" · ");
}
