// The address holds all that is selected, as `#/VIEW?NAME=VALUE`, so everything has a link.

import { h } from "./dom.js";

/** @typedef {Record<string, string>} Parameters */
/**
 * Draws a view in `root`, and keeps it live until `signal` is aborted. If it returns a function,
 * that is called when only the parameters change. Otherwise the view is then mounted anew.
 * @typedef {(root: HTMLElement, parameters: Parameters, signal: AbortSignal) => ((parameters: Parameters) => void) | void} Mount
 */
/** @typedef {{id: string, title: string, mount: Mount}} View */

/**
 * @param {string} view
 * @param {Record<string, string | number | null | undefined>} [parameters]
 */
export function link(view, parameters = {}) {
  const given = Object.entries(parameters).filter(([, value]) => value || value === 0);
  const text = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return `#/${view}${text && `?${text}`}`;
}

/**
 * Changes the address without an entry in the history, as while a filter is typed.
 * @param {string} address
 */
export function replace(address) {
  location.replace(address);
}

/**
 * @param {View[]} views
 * @param {{main: HTMLElement, select: (view: View) => void}} frame
 */
export function run(views, frame) {
  /** @type {{view: View, stop: AbortController, follow: ReturnType<Mount>} | undefined} */
  let shown;
  const show = () => {
    const [id, ...rest] = location.hash.slice(2).split("?");
    const view = views.find((each) => each.id === id) ?? views[0];
    const parameters = Object.fromEntries(new URLSearchParams(rest.join("?")));
    if (shown?.view === view && shown.follow) return shown.follow(parameters);
    shown?.stop.abort();
    const root = h("div", { class: `view view-${view.id}` });
    const stop = new AbortController();
    frame.main.replaceChildren(root);
    frame.select(view);
    shown = { view, stop, follow: view.mount(root, parameters, stop.signal) };
  };
  addEventListener("hashchange", show);
  show();
}
