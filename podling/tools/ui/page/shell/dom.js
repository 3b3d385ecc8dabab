// Builds elements. A string always becomes a text node, so nothing from the cluster is ever markup.

/** @typedef {Node | string | number | null | undefined | false} Child */
/**
 * Attributes, and listeners under names such as `onclick`. False and nullish values are left out.
 * @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => void)>} Attributes
 */

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} [attributes]
 * @param {...(Child | Child[])} children
 */
export function h(tag, attributes = {}, ...children) {
  return build(document.createElement(tag), attributes, children);
}

/**
 * @template {keyof SVGElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} [attributes]
 * @param {...(Child | Child[])} children
 */
export function svg(tag, attributes = {}, ...children) {
  return build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * Makes the children of `parent` equal to `children`, and changes only what differs. Elements stay
 * in place, so focus, selection, scrolling and transitions outlast a live update. Those with a
 * `data-key` are matched by it, and the others by their position.
 * @param {Element} parent
 * @param {...(Child | Child[])} children
 */
export function update(parent, ...children) {
  updateChildren(parent, nodes(children));
}

/** @type {WeakMap<Element, Record<string, (event: Event) => void>>} */
const listeners = new WeakMap();

/** @param {Event} event */
function dispatch(event) {
  listeners.get(/** @type {Element} */ (event.currentTarget))?.[event.type]?.(event);
}

/**
 * @template {Element} Built
 * @param {Built} element
 * @param {Attributes} attributes
 * @param {(Child | Child[])[]} children
 */
function build(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") {
      listen(element, { ...listeners.get(element), [name.slice(2)]: value });
    } else if (value !== false && value !== null && value !== undefined) {
      setAttribute(element, name, value === true ? "" : String(value));
    }
  }
  for (const node of nodes(children)) element.append(node);
  return element;
}

/**
 * @param {Element} element
 * @param {string} name
 * @param {string} value
 */
function setAttribute(element, name, value) {
  // The content security policy forbids the attribute, but not the property.
  if (name === "style") /** @type {HTMLElement} */ (element).style.cssText = value;
  else element.setAttribute(name, value);
}

/**
 * @param {Element} element
 * @param {Record<string, (event: Event) => void>} wanted
 */
function listen(element, wanted) {
  listeners.set(element, wanted);
  for (const type of Object.keys(wanted)) element.addEventListener(type, dispatch);
}

/** @param {(Child | Child[])[]} children */
function nodes(children) {
  return children
    .flat()
    .filter((child) => child !== null && child !== undefined && child !== false)
    .map((child) => (child instanceof Node ? child : document.createTextNode(String(child))));
}

/** @param {Node} node */
function keyOf(node) {
  return node instanceof Element ? node.getAttribute("data-key") : null;
}

/**
 * @param {Element} parent
 * @param {Node[]} wanted
 */
function updateChildren(parent, wanted) {
  const current = [...parent.childNodes];
  const given = new Set(wanted);
  const keyed = new Map(current.map((node) => [keyOf(node), node]));
  const plain = current.filter((node) => keyOf(node) === null && !given.has(node)).reverse();
  const result = wanted.map((node) => {
    if (node.parentNode === parent) return node;
    const key = keyOf(node);
    const old = key === null ? plain.pop() : keyed.get(key);
    keyed.delete(key);
    if (old?.nodeName !== node.nodeName) return node;
    updateNode(old, node);
    return old;
  });
  const kept = new Set(result);
  for (const node of current) if (!kept.has(node)) node.remove();
  let next = parent.firstChild;
  for (const node of result) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/**
 * @param {Node} old
 * @param {Node} wanted
 */
function updateNode(old, wanted) {
  if (!(old instanceof Element && wanted instanceof Element)) {
    if (old.nodeValue !== wanted.nodeValue) old.nodeValue = wanted.nodeValue;
    return;
  }
  for (const name of old.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (old.getAttribute(name) !== value) setAttribute(old, name, value);
  }
  if (listeners.has(old) || listeners.has(wanted)) listen(old, listeners.get(wanted) ?? {});
  updateChildren(old, [...wanted.childNodes]);
}
