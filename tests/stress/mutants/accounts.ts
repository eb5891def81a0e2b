/** Memory that is never released or released twice, and writes that outlive their callers. */
import type { SourceMutant } from "./main.ts";

const test = "tests/api/http/departed_callers_test.ts";

export default [
  {
    name: "every HTTP write leaks its charge",
    file: "src/service/requests/request_dispatcher.ts",
    find: "account.close();",
    replace: "",
    test,
  },
  {
    name: "every HTTP write is released twice",
    file: "src/service/requests/request_dispatcher.ts",
    find: "account.close();",
    replace: "account.charge(-bytes); account.charge(-bytes); account.close();",
    test,
  },
  {
    name: "a write ignores that its caller has gone",
    file: "src/service/store_service.ts",
    find: "{ deadlineMs, signal, presence }",
    replace: "{ deadlineMs, signal }",
    test,
  },
] satisfies SourceMutant[];
