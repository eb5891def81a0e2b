/**
 * Where members are found: what an address may be, and which two are the same.
 *
 * @module
 */
export { isAnyAddress } from "./wildcard_address.ts";
export { ADDRESS_BOOK, isHeardAt, isSameAddress, shownAddress } from "./member_addresses.ts";
