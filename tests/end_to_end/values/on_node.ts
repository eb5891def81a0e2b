/** The library's part of `round_trip_test.ts`, which bundles it for Node: `node on_node.mjs ADDRESS JSON...`. */
import process from "node:process";
import { connect } from "../../../src/client/public.ts";
import {
  crossJobs,
  crossKeys,
  crossValues,
  libraryProducers,
  libraryReaders,
  libraryWorker,
  libraryWriters,
} from "./matrix.ts";
import { json, KEYS, SAMPLES } from "./samples.ts";

const [address = "", ...generated] = process.argv.slice(2);
const samples = [...SAMPLES, ...generated.map(json)];
const client = await connect(address, { timeoutMs: 30_000 });
const readers = libraryReaders(client);
await crossValues(client, samples, libraryWriters(client), readers);
await crossJobs(client, samples, libraryProducers(client), { ...libraryWorker(client), ...readers });
await crossKeys(client, KEYS, libraryWriters(client), readers);
await client.close();
console.log("passed");
