/** A gateway that forgets to pass on its caller's credentials must fail closed. */
import { assertRejects } from "@std/assert";
import { RpcClient, runtimePlatform, UnauthenticatedError } from "../../src/client/mod.ts";
import { testOnProcesses } from "../support/registration.ts";
import { ApiCluster } from "../support/api/api_cluster.ts";

testOnProcesses("an in-process client needs a token like any other", async () => {
  await using cluster = await ApiCluster.start();
  const platform = { ...runtimePlatform(), connect: () => Promise.resolve(cluster.connectInProcess(1)!) };
  using reader = new RpcClient({ servers: cluster.servers, platform, token: "reader-token" });
  await reader.members();
  using anonymous = new RpcClient({ servers: cluster.servers, platform });
  await assertRejects(() => anonymous.members(), UnauthenticatedError);
});
