/**
 * Validation and comparison of member addresses.
 *
 * @module
 */
export { formatHost } from "./host_normalization.ts";
export { isWildcardAddress } from "./wildcard_address.ts";
export {
  ADDRESS_BOOK,
  findHttpPort,
  formatFullAddress,
  formatMemberAddress,
  isReachableAt,
  isSameAddress,
} from "./member_addresses.ts";
