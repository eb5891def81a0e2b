/**
 * Who may do what: tokens with roles, for spaces and for keys that begin with a prefix.
 *
 * @module
 */
export {
  AccessPolicy,
  type AccessRefusal,
  ANYBODY,
  bearerTokenIn,
  type Credentials,
  forbidden,
  type Grant,
  OWN_PROCESS,
  type Sha256,
} from "./access_policy.ts";
export { endOfScope, hasRole, type Identity, type Role, ROLES, type Scope } from "./identity.ts";
export { parseTokenFile, type ScopeText, tokenText } from "./token_file.ts";
