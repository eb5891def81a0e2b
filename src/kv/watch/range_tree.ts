/**
 * Ranges of keys, found by a key that lies in them: an interval tree.
 *
 * It is an AVL tree in the order of the ranges' first keys. Each node also knows how far the ranges beneath it reach, so
 * a search leaves out every subtree that ends before the key. And it knows how far all of them reach, so a thousand
 * ranges that lie within each other are found without a comparison for each. A range takes one node, however the ranges overlap. Strangers
 * choose them, so neither memory nor depth may depend on their luck.
 *
 * @module
 */
import { compareBytes, isBeforeEnd } from "../../../packraft/bytes/byte_order.ts";

/** All keys from `from` to the one before `before`. An empty bound is none. */
export interface KeyRange {
  readonly from: Uint8Array;
  readonly before: Uint8Array;
}

/** A range in a tree. */
export interface RangeNode<Value> extends KeyRange {
  readonly value: Value;
  /** Orders equal ranges. */
  readonly number: number;
  left: Subtree<Value>;
  right: Subtree<Value>;
  height: number;
  /** The greatest and the least `before` of this node and of all beneath it. */
  lastEnd: Uint8Array;
  firstEnd: Uint8Array;
}

type Subtree<Value> = RangeNode<Value> | undefined;

export class RangeTree<Value> {
  #root: Subtree<Value>;
  #addedCount = 0;

  get isEmpty(): boolean {
    return this.#root === undefined;
  }

  add({ from, before }: KeyRange, value: Value): RangeNode<Value> {
    const number = this.#addedCount++;
    const node = {
      from,
      before,
      value,
      number,
      left: undefined,
      right: undefined,
      height: 1,
      lastEnd: before,
      firstEnd: before,
    };
    this.#root = withNode(this.#root, node);
    return node;
  }

  /** A node with exactly these bounds. */
  find(range: KeyRange): RangeNode<Value> | undefined {
    for (let node = this.#root; node !== undefined;) {
      const order = compareRanges(range, node);
      if (order === 0) return node;
      node = order < 0 ? node.left : node.right;
    }
  }

  remove(node: RangeNode<Value>): void {
    this.#root = withoutNode(this.#root, node);
  }

  /** Visits the value of each range that has this key. `visit` must not change the tree. */
  forEachAt(key: Uint8Array, visit: (value: Value) => void): void {
    visitAt(this.#root, key, false, visit);
  }

  /** Visits the value of each range. `visit` must not change the tree. */
  forEach(visit: (value: Value) => void): void {
    visitAll(this.#root, visit);
  }
}

/** @param haveAllBegun whether it is known that no range of the subtree begins after the key */
function visitAt<Value>(
  node: Subtree<Value>,
  key: Uint8Array,
  haveAllBegun: boolean,
  visit: (value: Value) => void,
): void {
  if (node === undefined || !isBeforeEnd(key, node.lastEnd)) return;
  if (haveAllBegun && isBeforeEnd(key, node.firstEnd)) return visitAll(node, visit);
  const hasBegun = haveAllBegun || compareBytes(node.from, key) <= 0;
  visitAt(node.left, key, hasBegun, visit);
  if (!hasBegun) return;
  if (isBeforeEnd(key, node.before)) visit(node.value);
  visitAt(node.right, key, haveAllBegun, visit);
}

function visitAll<Value>(node: Subtree<Value>, visit: (value: Value) => void): void {
  if (node === undefined) return;
  visitAll(node.left, visit);
  visit(node.value);
  visitAll(node.right, visit);
}

// ---------------------------------------------------------------------- changes: each returns the new root

function withNode<Value>(root: Subtree<Value>, node: RangeNode<Value>): RangeNode<Value> {
  if (root === undefined) return node;
  if (isBefore(node, root)) root.left = withNode(root.left, node);
  else root.right = withNode(root.right, node);
  return balanced(root);
}

function withoutNode<Value>(root: Subtree<Value>, node: RangeNode<Value>): Subtree<Value> {
  if (root === undefined) return undefined;
  if (root === node) return joined(node.left, node.right);
  if (isBefore(node, root)) root.left = withoutNode(root.left, node);
  else root.right = withoutNode(root.right, node);
  return balanced(root);
}

/** The two subtrees of a removed node, beneath the node that followed it. */
function joined<Value>(left: Subtree<Value>, right: Subtree<Value>): Subtree<Value> {
  if (right === undefined) return left;
  let next = right;
  while (next.left !== undefined) next = next.left;
  next.right = withoutNode(right, next);
  next.left = left;
  return balanced(next);
}

function isBefore<Value>(a: RangeNode<Value>, b: RangeNode<Value>): boolean {
  return (compareRanges(a, b) || a.number - b.number) < 0;
}

function compareRanges(a: KeyRange, b: KeyRange): number {
  return compareBytes(a.from, b.from) || compareBytes(a.before, b.before);
}

function balanced<Value>(node: RangeNode<Value>): RangeNode<Value> {
  const { left, right } = node;
  if (left !== undefined && left.height > heightOf(right) + 1) {
    const inner = left.right;
    const isInnerHigher = inner !== undefined && inner.height > heightOf(left.left);
    return rotatedRight(node, isInnerHigher ? rotatedLeft(left, inner) : left);
  }
  if (right !== undefined && right.height > heightOf(left) + 1) {
    const inner = right.left;
    const isInnerHigher = inner !== undefined && inner.height > heightOf(right.right);
    return rotatedLeft(node, isInnerHigher ? rotatedRight(right, inner) : right);
  }
  return measured(node);
}

function rotatedRight<Value>(node: RangeNode<Value>, left: RangeNode<Value>): RangeNode<Value> {
  node.left = left.right;
  left.right = measured(node);
  return measured(left);
}

function rotatedLeft<Value>(node: RangeNode<Value>, right: RangeNode<Value>): RangeNode<Value> {
  node.right = right.left;
  right.left = measured(node);
  return measured(right);
}

/** Works out the height and the ends of a node whose subtrees have changed. */
function measured<Value>(node: RangeNode<Value>): RangeNode<Value> {
  const { left, right } = node;
  node.height = 1 + Math.max(heightOf(left), heightOf(right));
  node.lastEnd = node.firstEnd = node.before;
  for (const child of [left, right]) {
    if (child === undefined) continue;
    if (endsEarlier(node.lastEnd, child.lastEnd)) node.lastEnd = child.lastEnd;
    if (endsEarlier(child.firstEnd, node.firstEnd)) node.firstEnd = child.firstEnd;
  }
  return node;
}

function heightOf<Value>(node: Subtree<Value>): number {
  return node?.height ?? 0;
}

function endsEarlier(end: Uint8Array, other: Uint8Array): boolean {
  return end.length > 0 && isBeforeEnd(end, other);
}

/** The same keys in ranges that do not overlap, so that a tree finds their value once for a key. */
export function disjoint(ranges: readonly KeyRange[]): KeyRange[] {
  const apart: KeyRange[] = [];
  for (const range of ranges.toSorted((a, b) => compareBytes(a.from, b.from))) {
    const last = apart.at(-1);
    if (last === undefined || !isBeforeEnd(range.from, last.before)) apart.push(range);
    else if (endsEarlier(last.before, range.before)) {
      apart[apart.length - 1] = { ...last, before: range.before };
    }
  }
  return apart;
}
