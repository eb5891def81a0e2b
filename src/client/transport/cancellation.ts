/**
 * Takes requests out of the bytes that wait for a socket. Their callers are told that nothing was done, so they must not
 * leave when the connection opens after all, or when the present write ends.
 *
 * @module
 */
import { appendPacket, type ByteWriter, PacketReader } from "../../../packraft/mod.ts";

export function withdraw(requests: readonly { readonly transactionId: string }[], unsent: ByteWriter): void {
  if (requests.length === 0) return;
  const ids = new Set(requests.map(({ transactionId }) => transactionId));
  const reader = new PacketReader({ families: ["request"] });
  reader.push(unsent.take());
  for (let packet = reader.next(); packet?.family === "request"; packet = reader.next()) {
    // Nobody repeats an UnsubscribeRequest, and it is right however late it comes.
    const isKept = !ids.has(packet.envelope.transactionId) || packet.message.type === "UnsubscribeRequest";
    if (isKept) appendPacket(unsent, packet);
  }
}
