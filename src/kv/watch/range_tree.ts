/**
 * An interval tree that finds the ranges containing a key.
 *
 * It is an AVL tree ordered by range start. Each node stores its subtree's maximum end, to prune searches,
 * and its minimum end, to report nested ranges without comparing each one. Untrusted clients choose the
 * ranges, so the bounds hold in the worst case: one node per range and logarithmic depth.
 *
 * @module
 */
import type { KeyRange } from "../../../packraft/mod.ts";
import { compareBytes, isBeforeEnd } from "../../../packraft/bytes/byte_order.ts";

export interface RangeNode<Value> extends KeyRange {
  readonly value: Value;
  /** The order in which the range was added, which breaks ties between equal ranges. */
  readonly number: number;
  left: Subtree<Value>;
  right: Subtree<Value>;
  height: number;
  /** The greatest and least range end in this subtree. */
  maxEnd: Uint8Array;
  minEnd: Uint8Array;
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
      maxEnd: before,
      minEnd: before,
    };
    this.#root = insertNode(this.#root, node);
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
    this.#root = removeNode(this.#root, node);
  }

  /** Visits the value of each range that contains `key`. `visit` must not change the tree. */
  forEachAt(key: Uint8Array, visit: (value: Value) => void): void {
    visitAt(this.#root, key, false, visit);
  }

  /** Visits the value of each range. `visit` must not change the tree. */
  forEach(visit: (value: Value) => void): void {
    visitAll(this.#root, visit);
  }
}

/** @param allStarted whether every range in the subtree is known to start at or before `key` */
function visitAt<Value>(
  node: Subtree<Value>,
  key: Uint8Array,
  allStarted: boolean,
  visit: (value: Value) => void,
): void {
  if (node === undefined || !isBeforeEnd(key, node.maxEnd)) return;
  if (allStarted && isBeforeEnd(key, node.minEnd)) return visitAll(node, visit);
  const hasStarted = allStarted || compareBytes(node.from, key) <= 0;
  visitAt(node.left, key, hasStarted, visit);
  if (!hasStarted) return;
  if (isBeforeEnd(key, node.before)) visit(node.value);
  visitAt(node.right, key, allStarted, visit);
}

function visitAll<Value>(node: Subtree<Value>, visit: (value: Value) => void): void {
  if (node === undefined) return;
  visitAll(node.left, visit);
  visit(node.value);
  visitAll(node.right, visit);
}

// The tree operations below return the subtree's new root.

function insertNode<Value>(root: Subtree<Value>, node: RangeNode<Value>): RangeNode<Value> {
  if (root === undefined) return node;
  if (isBefore(node, root)) root.left = insertNode(root.left, node);
  else root.right = insertNode(root.right, node);
  return rebalance(root);
}

function removeNode<Value>(root: Subtree<Value>, node: RangeNode<Value>): Subtree<Value> {
  if (root === undefined) return undefined;
  if (root === node) return join(node.left, node.right);
  if (isBefore(node, root)) root.left = removeNode(root.left, node);
  else root.right = removeNode(root.right, node);
  return rebalance(root);
}

/** Joins a removed node's subtrees under its in-order successor. */
function join<Value>(left: Subtree<Value>, right: Subtree<Value>): Subtree<Value> {
  if (right === undefined) return left;
  let next = right;
  while (next.left !== undefined) next = next.left;
  next.right = removeNode(right, next);
  next.left = left;
  return rebalance(next);
}

function isBefore<Value>(a: RangeNode<Value>, b: RangeNode<Value>): boolean {
  return (compareRanges(a, b) || a.number - b.number) < 0;
}

function compareRanges(a: KeyRange, b: KeyRange): number {
  return compareBytes(a.from, b.from) || compareBytes(a.before, b.before);
}

function rebalance<Value>(node: RangeNode<Value>): RangeNode<Value> {
  const { left, right } = node;
  if (left !== undefined && left.height > heightOf(right) + 1) {
    const inner = left.right;
    const isInnerHigher = inner !== undefined && inner.height > heightOf(left.left);
    return rotateRight(node, isInnerHigher ? rotateLeft(left, inner) : left);
  }
  if (right !== undefined && right.height > heightOf(left) + 1) {
    const inner = right.left;
    const isInnerHigher = inner !== undefined && inner.height > heightOf(right.right);
    return rotateLeft(node, isInnerHigher ? rotateRight(right, inner) : right);
  }
  return updateNode(node);
}

function rotateRight<Value>(node: RangeNode<Value>, left: RangeNode<Value>): RangeNode<Value> {
  node.left = left.right;
  left.right = updateNode(node);
  return updateNode(left);
}

function rotateLeft<Value>(node: RangeNode<Value>, right: RangeNode<Value>): RangeNode<Value> {
  node.right = right.left;
  right.left = updateNode(node);
  return updateNode(right);
}

/** Recomputes a node's height and end bounds after its children change. */
function updateNode<Value>(node: RangeNode<Value>): RangeNode<Value> {
  const { left, right } = node;
  node.height = 1 + Math.max(heightOf(left), heightOf(right));
  node.maxEnd = node.minEnd = node.before;
  for (const child of [left, right]) {
    if (child === undefined) continue;
    if (endsEarlier(node.maxEnd, child.maxEnd)) node.maxEnd = child.maxEnd;
    if (endsEarlier(child.minEnd, node.minEnd)) node.minEnd = child.minEnd;
  }
  return node;
}

function heightOf<Value>(node: Subtree<Value>): number {
  return node?.height ?? 0;
}

function endsEarlier(end: Uint8Array, other: Uint8Array): boolean {
  return end.length > 0 && isBeforeEnd(end, other);
}

/** Merges overlapping ranges, so that a key matches at most one. */
export function disjoint(ranges: readonly KeyRange[]): KeyRange[] {
  const merged: KeyRange[] = [];
  for (const range of ranges.toSorted((a, b) => compareBytes(a.from, b.from))) {
    const last = merged.at(-1);
    if (last === undefined || !isBeforeEnd(range.from, last.before)) merged.push(range);
    else if (endsEarlier(last.before, range.before)) {
      merged[merged.length - 1] = { ...last, before: range.before };
    }
  }
  return merged;
}
