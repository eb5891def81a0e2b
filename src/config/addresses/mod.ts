/**
 * Validation and comparison of member addresses.
 *
 * @module
 */
export { isWildcardAddress } from "./wildcard_address.ts";
export { ADDRESS_BOOK, formatMemberAddress, isReachableAt, isSameAddress } from "./member_addresses.ts";
