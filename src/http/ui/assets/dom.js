/**
 * A minimal virtual DOM. Patching elements in place preserves focus and running animations.
 *
 * @module
 */

/**
 * @typedef {{ name: string, props: Record<string, unknown>, children: readonly Child[] }} Element
 * @typedef {Element | string} Child
 * @typedef {Child | number | null | undefined | false | readonly (Child | null | undefined | false)[]} Content
 */

const SVG = "http://www.w3.org/2000/svg";
/** @type {WeakMap<globalThis.Node, Element>} */
const drawn = new WeakMap();

/**
 * Creates a virtual element. `key` identifies it among its siblings, and `on*` props are event handlers.
 *
 * @param {string} name
 * @param {Record<string, unknown> | null} [props]
 * @param {...Content} children
 * @returns {Element}
 */
export function h(name, props, ...children) {
  return { name, props: props ?? {}, children: normalizeChildren(children) };
}

/** Flattens the list and drops empty children. @param {readonly Content[]} children @returns {Child[]} */
function normalizeChildren(children) {
  const present = children.flat().filter((child) =>
    child !== null && child !== undefined && child !== false && child !== ""
  );
  return /** @type {Child[]} */ (present.map((child) => typeof child === "number" ? `${child}` : child));
}

/**
 * Patches the children of `parent` to match the virtual elements.
 *
 * @param {globalThis.Element} parent
 * @param {...Content} content
 */
export function draw(parent, ...content) {
  const children = normalizeChildren(content);
  const old = new Map([...parent.childNodes].map((node, at) => [keyOf(drawn.get(node) ?? "", at), node]));
  let cursor = parent.firstChild;
  for (const [at, child] of children.entries()) {
    const key = keyOf(child, at);
    const existing = old.get(key);
    const node = existing !== undefined && canReuse(existing, child) ? existing : createNode(parent, child);
    if (node === existing) old.delete(key);
    update(node, child);
    if (node === cursor) cursor = cursor.nextSibling;
    else parent.insertBefore(node, cursor);
  }
  for (const node of old.values()) parent.removeChild(node);
}

/** @param {Child} child @param {number} at */
function keyOf(child, at) {
  return typeof child === "object" && child.props["key"] !== undefined ? `key ${child.props["key"]}` : at;
}

/** @param {globalThis.Node} node @param {Child} child */
function canReuse(node, child) {
  return typeof child === "string" ? node.nodeType === 3 : drawn.get(node)?.name === child.name;
}

/** @param {globalThis.Element} parent @param {Child} child @returns {globalThis.Node} */
function createNode(parent, child) {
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
