/**
 * Authentication and authorization: tokens with roles, optionally scoped to databases and key prefixes.
 *
 * @module
 */
export {
  AccessPolicy,
  type AccessRejection,
  ANONYMOUS,
  type Credentials,
  forbidden,
  type Grant,
  parseBearerToken,
  serializeGrant,
  toPrincipal,
} from "./access_policy.ts";
export { getRequiredRole } from "./authorization.ts";
export {
  canBeScoped,
  findScopeEnd,
  hasRole,
  type Identity,
  listCoveredRanges,
  type Role,
  ROLES,
} from "./identity.ts";
export { formatExpiry, formatTokenTable, parseTokenFile, type ScopeConfig } from "./token_file.ts";
export { addTombstones, getCredentialId, parseTombstones } from "./tombstones.ts";
