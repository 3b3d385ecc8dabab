// The header around all views: navigation, the size of the text, and light or dark.

import { h, svg } from "./dom.js";
import { link } from "./router.js";

/** @typedef {import("./router.js").View} View */

/**
 * @param {View[]} views
 * @param {Element[]} banners
 */
export function frame(views, ...banners) {
  const tabs = views.map((view) => h("a", { href: link(view.id) }, view.title));
  const main = h("main", { tabindex: -1 });
  const isDark = matchMedia("(prefers-color-scheme: dark)").matches;
  document.body.append(
    h(
      "header",
      { class: "top" },
      h(
        "button",
        { class: "skip", type: "button", onclick: () => main.focus() },
        "Skip to content",
      ),
      h("span", { class: "brand" }, logo(), "Podling"),
      h("nav", { "aria-label": "Views" }, tabs),
      toggle("Large text", "size", ["normal", "large"], false),
      toggle("Dark", "theme", ["light", "dark"], isDark),
    ),
    ...banners,
    main,
  );
  /** @param {View} view */
  const select = (view) => {
    document.title = `${view.title} · Podling`;
    for (const [index, tab] of tabs.entries()) {
      tab.ariaCurrent = views[index] === view ? "page" : null;
    }
  };
  return { main, select };
}

/**
 * A button that switches the attribute `data-NAME` of the document between two values.
 * @param {string} label
 * @param {string} name
 * @param {[string, string]} values
 * @param {boolean} isOnByDefault
 */
function toggle(label, name, [off, on], isOnByDefault) {
  const button = h("button", { class: "quiet", type: "button" }, label);
  /** @param {boolean} isOn */
  const set = (isOn) => {
    button.ariaPressed = String(isOn);
    document.documentElement.dataset[name] = isOn ? on : off;
  };
  const chosen = sessionStorage.getItem(name);
  set(chosen ? chosen === on : isOnByDefault);
  button.onclick = () => {
    set(button.ariaPressed !== "true");
    sessionStorage.setItem(name, button.ariaPressed === "true" ? on : off);
  };
  return button;
}

function logo() {
  const peas = [8, 16, 24].map((cx) => svg("circle", { cx, cy: 16, r: 3.4 }));
  const pod = svg("rect", { x: 1, y: 9, width: 30, height: 14, rx: 7 });
  const tilted = svg("g", { transform: "rotate(-30 16 16)" }, pod, peas);
  return svg("svg", { viewBox: "0 0 32 32", "aria-hidden": "true" }, tilted);
}
