/**
 * The read-only part of the Auth service. Clients use it to check their connection, so it needs no particular
 * role.
 *
 * @module
 */
import * as pb from "./etcd_pb.ts";
import { type Call, defineMethod } from "./method.ts";

export const AUTH_METHODS = [
  defineMethod({
    name: "Auth/AuthStatus",
    paths: ["auth/status"],
    input: pb.EmptyRequestSchema,
    output: pb.AuthStatusResponseSchema,
    handle: (_, { etcd, member }) => ({
      header: member.createHeader(etcd.localRevision),
      enabled: !member.access.isOpen,
      authRevision: 1,
    }),
  }),
  defineMethod({
    name: "Auth/UserList",
    paths: ["auth/user/list"],
    input: pb.EmptyRequestSchema,
    output: pb.UserListResponseSchema,
    handle: (_, call) => ({
      header: call.member.createHeader(call.etcd.localRevision),
      users: listVisible(call, "name"),
    }),
  }),
  defineMethod({
    name: "Auth/RoleList",
    paths: ["auth/role/list"],
    input: pb.EmptyRequestSchema,
    output: pb.RoleListResponseSchema,
    handle: (_, call) => ({
      header: call.member.createHeader(call.etcd.localRevision),
      roles: listVisible(call, "role"),
    }),
  }),
];

/**
 * Lists the distinct names or roles of the identities that the caller may see. An admin sees every identity,
 * and any other caller only its own.
 */
function listVisible({ member, caller: { identity } }: Call, field: "name" | "role"): string[] {
  const visible = identity.role === "admin" ? member.access.grants ?? [] : [identity];
  return [...new Set(visible.map((each) => each[field]))].sort();
}
