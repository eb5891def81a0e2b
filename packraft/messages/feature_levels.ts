/**
 * Which versions of drafty can be in one cluster.
 *
 * @module
 */

/**
 * The versions that brought something which earlier versions do not understand in a log or a snapshot, the oldest
 * first. The very first version is not in the list. The length of the list is the feature level that this version
 * knows. Add an entry with each version that brings a new command, or changes what a command does: `docs/upgrading.md`.
 */
export const FEATURE_LEVELS: readonly string[] = [];
