/**
 * Draws elements from a description, and changes only what differs from the last one. So a focus stays where it is, and
 * what moves goes on from where it was.
 *
 * @module
 */

/**
 * @typedef {{ name: string, props: Record<string, unknown>, children: readonly Child[] }} Element
 * @typedef {Element | string} Child
 * @typedef {Child | number | null | undefined | false | readonly (Child | null | undefined | false)[]} Given
 */

const SVG = "http://www.w3.org/2000/svg";
/** @type {WeakMap<globalThis.Node, Element>} */
const drawn = new WeakMap();

/**
 * Describes an element. `key` tells it from its neighbours; `onclick` and the like are functions.
 *
 * @param {string} name
 * @param {Record<string, unknown> | null} [props]
 * @param {...Given} children
 * @returns {Element}
 */
export function h(name, props, ...children) {
  return { name, props: props ?? {}, children: childrenOf(children) };
}

/** Leaves out what is not to be there. @param {readonly Given[]} children @returns {Child[]} */
function childrenOf(children) {
  const there = children.flat().filter((child) =>
    child !== null && child !== undefined && child !== false && child !== ""
  );
  return /** @type {Child[]} */ (there.map((child) => typeof child === "number" ? `${child}` : child));
}

/**
 * Makes the content of an element what the descriptions say.
 *
 * @param {globalThis.Element} parent
 * @param {...Given} given
 */
export function draw(parent, ...given) {
  const children = childrenOf(given);
  const old = new Map([...parent.childNodes].map((node, at) => [keyOf(drawn.get(node) ?? "", at), node]));
  let place = parent.firstChild;
  for (const [at, child] of children.entries()) {
    const key = keyOf(child, at);
    const known = old.get(key);
    const node = known !== undefined && isFor(known, child) ? known : made(parent, child);
    if (node === known) old.delete(key);
    update(node, child);
    if (node === place) place = place.nextSibling;
    else parent.insertBefore(node, place);
  }
  for (const node of old.values()) parent.removeChild(node);
}

/** @param {Child} child @param {number} at */
function keyOf(child, at) {
  return typeof child === "object" && child.props["key"] !== undefined ? `key ${child.props["key"]}` : at;
}

/** @param {globalThis.Node} node @param {Child} child */
function isFor(node, child) {
  return typeof child === "string" ? node.nodeType === 3 : drawn.get(node)?.name === child.name;
}

/** @param {globalThis.Element} parent @param {Child} child @returns {globalThis.Node} */
function made(parent, child) {
  if (typeof child === "string") return document.createTextNode(child);
  const isSvg = child.name === "svg" || (parent.namespaceURI === SVG && parent.localName !== "foreignObject");
  return isSvg ? document.createElementNS(SVG, child.name) : document.createElement(child.name);
}

/** @param {globalThis.Node} node @param {Child} child */
function update(node, child) {
  if (typeof child === "string") {
    if (node.nodeValue !== child) node.nodeValue = child;
    return;
  }
  const element = /** @type {globalThis.Element} */ (node);
  const before = drawn.get(node)?.props ?? {};
  for (const name of new Set([...Object.keys(before), ...Object.keys(child.props)])) {
    if (name !== "key" && before[name] !== child.props[name]) setProp(element, name, child.props[name]);
  }
  drawn.set(node, child);
  draw(element, child.children);
}

/** @param {globalThis.Element} element @param {string} name @param {unknown} value */
function setProp(element, name, value) {
  if (name.startsWith("on")) Reflect.set(element, name, value ?? null);
  else if (value === undefined || value === null || value === false) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? "" : `${value}`);
}
