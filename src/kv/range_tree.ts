/**
 * Ranges of keys, found by a key that lies in them: an interval tree.
 *
 * It is an AVL tree in the order of the ranges' first keys. Each node also knows how far the ranges beneath it reach, so
 * a search leaves out every subtree that ends before the key. A range takes one node, however the ranges overlap. Strangers
 * choose them, so neither memory nor depth may depend on their luck.
 *
 * @module
 */
import { compareBytes } from "../../packraft/byte_order.ts";

/** All keys from `from` to the one before `before`. An empty bound is none. */
export interface KeyRange {
  readonly from: Uint8Array;
  readonly before: Uint8Array;
}

/** A range in a tree. Its owner keeps it, to remove it again. */
export interface RangeNode<Value> extends KeyRange {
  readonly value: Value;
  /** Orders the ranges that begin at the same key. */
  readonly number: number;
  left: Subtree<Value>;
  right: Subtree<Value>;
  height: number;
  /** The greatest `before` of this node and of all beneath it. */
  reach: Uint8Array;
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
    const node = { from, before, value, number, left: undefined, right: undefined, height: 1, reach: before };
    this.#root = withNode(this.#root, node);
    return node;
  }

  remove(node: RangeNode<Value>): void {
    this.#root = withoutNode(this.#root, node);
  }

  /** Visits the value of each range that has this key. `visit` must not change the tree. */
  forEachAt(key: Uint8Array, visit: (value: Value) => void): void {
    visitAt(this.#root, key, visit);
  }

  /** Visits the value of each range. `visit` must not change the tree. */
  forEach(visit: (value: Value) => void): void {
    visitAll(this.#root, visit);
  }
}

function visitAt<Value>(node: Subtree<Value>, key: Uint8Array, visit: (value: Value) => void): void {
  if (node === undefined || (node.reach.length > 0 && compareBytes(node.reach, key) <= 0)) return;
  visitAt(node.left, key, visit);
  if (compareBytes(key, node.from) < 0) return;
  if (node.before.length === 0 || compareBytes(key, node.before) < 0) visit(node.value);
  visitAt(node.right, key, visit);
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
  return (compareBytes(a.from, b.from) || a.number - b.number) < 0;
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

/** Works out the height and the reach of a node whose subtrees have changed. */
function measured<Value>(node: RangeNode<Value>): RangeNode<Value> {
  const { left, right } = node;
  node.height = 1 + Math.max(heightOf(left), heightOf(right));
  node.reach = furtherOf(furtherOf(node.before, left), right);
  return node;
}

function heightOf<Value>(node: Subtree<Value>): number {
  return node?.height ?? 0;
}

function furtherOf<Value>(reach: Uint8Array, node: Subtree<Value>): Uint8Array {
  if (node === undefined || reach.length === 0) return reach;
  return node.reach.length === 0 || compareBytes(node.reach, reach) > 0 ? node.reach : reach;
}
