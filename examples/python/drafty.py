"""A single-file drafty client that uses only the standard library, written from docs/reference/protocol.md alone.

    from drafty import Client, NotDone, Unknown

    with Client("127.0.0.1:9001", "127.0.0.1:9002", "127.0.0.1:9003") as client:
        client.put(b"colour", b"green")
        client.get(b"colour")  # b"green"; None if there is no such key

A successful write is applied exactly once, even across retries and failovers. A failed write raises NotDone, or
Unknown if it may have been applied. Client is not thread-safe. From a shell:

    python3 drafty.py 127.0.0.1:9001 put colour green

If the cluster requires authentication, pass `token` (or set DRAFTY_TOKEN in a shell). This client
has no TLS, so it sends a token only to loopback addresses unless you pass `insecure=True` (`--insecure` in a shell).
"""

import io
import ipaddress
import os
import random
import secrets
import socket
import struct
import sys
import time
import zlib
from typing import NamedTuple


class NotDone(Exception):
    """The request had no effect and never will."""


class Unknown(Exception):
    """The write may have taken effect, or still may."""


class ProtocolError(Exception):
    """Invalid packraft data. The message is the error code from docs/reference/protocol.md."""


# ----------------------------------------------------------------------------------- the client


def is_loopback(host):
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


class Client:
    """Finds the leader and retries each request until it succeeds or `timeout` seconds have passed.

    After `attempt_timeout` seconds without a response, the client tries another node. `cluster` is the expected
    cluster uid; by default, the uid of the first node that responds is pinned."""

    def __init__(self, *servers, timeout=5.0, attempt_timeout=1.0, cluster="", token="", insecure=False):
        self.servers = [(host.strip("[]"), int(port)) for host, _, port in (s.rpartition(":") for s in servers)]
        for host, _ in self.servers:
            if token and not insecure and not is_loopback(host):
                raise NotDone(f"refusing to send the token to {host} without TLS; "
                              "on a trusted network, pass insecure=True or --insecure")
        self.timeout, self.attempt_timeout, self.cluster, self.token = timeout, attempt_timeout, cluster, token
        self.server, self.connection, self.stream = self.servers[0], None, None
        self.forward_to = 0  # the node to which the server forwards the connection, if any
        self.start_session()

    def put(self, key, value):
        """Sets a key. Returns the write's log index."""
        return self.call("PutRequest", {**self.next_write(), "key": key, "value": value})["index"]

    def delete(self, key):
        """Deletes a key. Returns whether it existed."""
        return self.call("DeleteRequest", {**self.next_write(), "key": key})["found"]

    def get(self, key):
        """Returns the value of a key, or None. The read is linearizable."""
        response = self.call("GetRequest", {"key": key, "mode": "leader", "database": ""})
        return response["value"] if response["found"] else None

    def ping(self):
        """Returns the responding node's id, role and current leader."""
        return self.call("PingRequest", {})

    def status(self):
        """Returns the responding node's status report."""
        return self.call("StatusRequest", {"includeActivity": False})

    def close(self):
        if self.connection is not None:
            self.stream.close()
            self.connection.close()
        self.connection = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    # The cluster deduplicates writes by client id and sequence number.

    def start_session(self):
        self.client_id, self.sequence, self.has_session = secrets.token_bytes(16), 0, False
        self.pid = os.getpid()

    def detect_fork(self):
        """A child of fork() inherits its parent's client id and socket, and needs its own. With a shared id,
        the cluster would drop a write as a duplicate. With a shared socket, one process would read another's
        response."""
        if self.pid != os.getpid():
            self.close()
            self.start_session()

    def next_write(self):
        self.detect_fork()
        self.sequence += 1
        acknowledged_up_to = self.sequence - 1 if self.has_session else 0
        return {"clientId": self.client_id, "sequence": self.sequence, "acknowledgedUpTo": acknowledged_up_to}

    # The retry policy from docs/reference/protocol.md.

    def call(self, request, fields):
        self.detect_fork()
        is_write = "sequence" in fields
        deadline = time.monotonic() + self.timeout
        tried = set()  # since the last backoff
        followed = set()  # redirect targets
        foreign = set()  # servers of another cluster
        failure, reason = NotDone, "timed out before the first attempt"
        while deadline - time.monotonic() > 0.05:
            tried.add(self.server)
            name, response = self.attempt(request, fields, deadline)
            if name == "RedirectResponse":
                leader = (response["host"], response["clientPort"])
                is_trusted = not self.token or leader in self.servers  # send the token only to configured servers
                if leader in followed and not self.forward_to:  # unreachable from here, as behind a tunnel
                    followed.remove(leader)
                    self.switch_to(self.server, forward_to=response["leader"])
                    continue
                followed.add(leader)
                self.switch_to(leader if is_trusted and leader not in tried else self.next_server(tried))
                continue
            if name != "ErrorResponse":
                self.has_session |= is_write
                return response
            code, reason = response["code"], f"{response['code']}: {response['message']}"
            if code == "staleSequence":
                self.start_session()
                if failure is Unknown:
                    break
                fields.update(self.next_write())  # not applied, so it is safe to retry in the new session
                continue
            if code == "quotaExceeded":  # the recorded result, so no earlier attempt took effect
                raise NotDone(reason)
            if is_write and response["outcome"] == "unknown":
                failure = Unknown
            if code in ("badRequest", "failedPrecondition", "unauthenticated", "forbidden"):
                break
            if code == "clusterMismatch":
                foreign.add(self.server)
                if foreign.issuperset(self.servers):
                    break
            if code in ("busy", "noSpace"):
                time.sleep(min(response["retryAfterMs"] / 1000, max(0, deadline - time.monotonic())))
                tried.clear()
            else:
                self.switch_to(self.next_server(tried))
        raise failure(reason)

    def next_server(self, tried):
        """Returns an untried server. If there is none, backs off and picks one at random."""
        others = [server for server in self.servers if server not in tried]
        if others:
            return others[0]
        time.sleep(random.uniform(0.010, 0.020))
        tried.clear()
        return random.choice(self.servers)

    def switch_to(self, server, forward_to=0):
        self.close()
        self.server, self.forward_to = server, forward_to

    def attempt(self, request, fields, deadline):
        """Sends the request to one node. Connection failures are returned as an ErrorResponse."""
        limit = min(self.attempt_timeout, deadline - time.monotonic())
        outcome = "notDone"
        try:
            if self.connection is None:
                self.connection = socket.create_connection(self.server, limit)
                self.stream = self.connection.makefile("rb")
                if self.forward_to:
                    forward = {"node": self.forward_to, "token": self.token, "clientHost": "", "certificateName": ""}
                    name, response = self.exchange("ForwardRequest", forward)
                    if name != "PingResponse":
                        raise ConnectionError(response.get("message", name))
                cluster = {"clusterId": "", "clusterUid": self.cluster}
                name, response = self.exchange("HelloRequest", {**cluster, "levels": [], "token": self.token})
                if name == "ErrorResponse":
                    self.close()
                    return name, response
                self.cluster = self.cluster or response["clusterUid"]
            outcome = "unknown"
            self.connection.settimeout(limit)
            return self.exchange(request, fields)
        except (OSError, ProtocolError) as error:
            self.close()  # a late response must not be matched to the next request
            message = f"{self.server[0]}:{self.server[1]}: {error}"
            return "ErrorResponse", {"code": "timeout", "outcome": outcome, "message": message}

    def exchange(self, request, fields):
        transaction = secrets.token_hex(4)
        self.connection.sendall(encode(request, {"transactionId": transaction}, fields))
        if self.stream.peek().startswith(b"HTTP"):
            raise ProtocolError("this is an HTTP port; use the node's client_port (default 9001)")
        name, envelope, response = decode(self.stream)
        if envelope["transactionId"] == "":  # a connection-level error applies to the only request in flight
            self.close()
        elif envelope["transactionId"] != transaction:
            raise ProtocolError("transaction id mismatch")
        return name, response


# ---------------------------------------------------------------------------------- messages

INTEGER, BOOL = range(2**53), (False, True)


class Bytes(NamedTuple):
    """A length-prefixed byte string or text. Other schemas are plain Python values: a range is a bounded varint,
    an int a fixed number of bytes, a tuple an enum, a dict a record and [type, limit] a list."""

    lengths: range
    is_text: bool = False


def integers(names):
    return dict.fromkeys(names.split(), INTEGER)


KEY, VALUE = Bytes(range(1, 2071)), Bytes(range(2**20 + 1))
NODE = {"node": INTEGER, "role": ("follower", "preCandidate", "candidate", "leader", "rejoining")}
LOG = {"term": INTEGER, "lastLogIndex": INTEGER, "commitIndex": INTEGER, "lastApplied": INTEGER}
HOST = {
    "version": Bytes(range(65), is_text=True), "uptimeMs": INTEGER,
    "keyCount": INTEGER, "dataBytes": INTEGER, "usedBytes": INTEGER, "quotaBytes": INTEGER,
    "lastBackupMs": INTEGER, "fullestQueuePercent": INTEGER, "failedMessages": INTEGER,
    "freeBytes": INTEGER,
}
SESSION = {"clientId": 16, "sequence": INTEGER, "acknowledgedUpTo": INTEGER}
METADATA = {"encoding": ("bytes", "v8", "u64"), **integers("version expiresAtMs ttlMs lease"),
            **integers("createRevision modRevision writeCount")}
AGE = {"appliedIndex": INTEGER, "isAgeKnown": BOOL, "ageMs": INTEGER}
CLUSTER = {"clusterId": Bytes(range(65), is_text=True), "clusterUid": Bytes(range(33), is_text=True)}
MACHINE = {"machine": Bytes(range(65), is_text=True), "machineVersion": Bytes(range(65), is_text=True)}
CODE = (
    "noLeader", "leadershipLost", "busy", "badRequest", "staleSequence", "shuttingDown", "noSpace", "failedPrecondition",
    "clusterMismatch", "unauthenticated", "forbidden", "quotaExceeded", "outOfOrder",
)
ERROR = {"code": CODE, "outcome": ("notDone", "unknown"), "retryAfterMs": INTEGER}

ENVELOPE = {"transactionId": Bytes(range(65), is_text=True)}
ENVELOPES = (ENVELOPE, {**ENVELOPE, "headers": Bytes(range(1, 129))})  # indexed by the frame's flags
LEVELS = {"levels": [Bytes(range(65), is_text=True), 256]}
WORD, TEXT, PORT, MEMBER_ROLE = Bytes(range(33), True), Bytes(range(257), True), range(65536), ("voter", "learner")
MEMBER = {
    "id": INTEGER, "host": Bytes(range(256), True), "peerPort": PORT, "clientPort": PORT, "role": MEMBER_ROLE,
    **integers("incarnation admission"), "endpoints": [{"name": WORD, "port": PORT}, 8],
}
FOLLOWER = {
    "id": INTEGER, "role": MEMBER_ROLE, "mode": ("probe", "replicate", "snapshot"),
    **integers("matchIndex sinceContactMs roundTripMs ackMs"), "stateDiffers": BOOL, "hadMismatch": BOOL,
    "matchedClockMs": INTEGER, "isWallClockKnown": BOOL, **integers("wallAheadMs wallBehindMs"),
}
VOTE = {
    "id": INTEGER, "result": ("none", "granted", "rejected"),
    "rejection": ("none", "staleTerm", "alreadyVoted", "logBehind", "leaderAlive", "removed"),
}
STATUS = {
    **NODE, **LOG, "leader": INTEGER, **HOST, **CLUSTER, **MACHINE,
    "roleReasonCode": TEXT, "roleReason": TEXT, **integers("roleMs sinceLeaderContactMs durableIndex"),
    "writeBlock": ("none", "noSpace", "noDescriptor", "fileTooLarge", "displacedFiles", "noPermission"),
    "configuration": {
        **integers("index term"), "clusterUid": WORD, "hasAddresses": BOOL, "members": [MEMBER, 16], **LEVELS,
    },
    "isConfigurationCommitted": BOOL,
    **integers("oldestWriteIndex oldestWriteMs waitingWrites readsUnconfirmed readsUnapplied"),
    "followers": [FOLLOWER, 16], "transferTo": INTEGER, "votes": [VOTE, 16],
    **integers("electionTimeoutMs configuredTimeoutMs diskLatencyMs diskWaitMs pauseMs"), "isOutOfSync": BOOL,
    "clockMs": INTEGER,
    "warnings": [TEXT, 16], **integers("snapshotIndex firstLogIndex"), "isAgeKnown": BOOL, "ageMs": INTEGER,
    "traffic": [integers("id heartbeats entries elections snapshots others sinceContactMs"), 16],
    "rates": [
        integers("wallMs durationMs reads writes readP50Us readP99Us writeP50Us writeP99Us failures slowFailures"), 120,
    ],
    "events": [{"wallMs": INTEGER, "kind": WORD, "text": TEXT, "leaderlessMs": INTEGER, "peer": INTEGER}, 64],
    "numbers": [integers("id value"), 256],  # later releases add ids here, so ignore those that you do not know
}
MESSAGES = {
    "PingRequest": (0x40, {}),
    "StatusRequest": (0x41, {"includeActivity": BOOL}),
    "GetRequest": (0x42, {"key": KEY, "mode": ("leader", "any", "stale"), "database": Bytes(range(65), True)}),
    "PutRequest": (0x44, {**SESSION, "key": KEY, "value": VALUE}),
    "DeleteRequest": (0x45, {**SESSION, "key": KEY}),
    "HelloRequest": (0x4b, {**CLUSTER, **LEVELS, "token": Bytes(range(513), is_text=True)}),
    "ForwardRequest": (0x51, {
        "node": INTEGER, "token": Bytes(range(513), True),
        "clientHost": Bytes(range(256), True), "certificateName": Bytes(range(65), True),
    }),
    "PingResponse": (0x80, {**NODE, "leader": INTEGER}),
    "StatusResponse": (0x81, STATUS),
    "GetResponse": (0x82, {"found": BOOL, "value": VALUE, **METADATA, **AGE}),
    "PutResponse": (0x84, {"index": INTEGER}),
    "DeleteResponse": (0x85, {"index": INTEGER, "found": BOOL}),
    "RedirectResponse": (0x86, {"leader": INTEGER, "host": Bytes(range(256), True), "clientPort": range(65536)}),
    "ErrorResponse": (0x87, {**ERROR, "message": Bytes(range(1025), True), "reason": Bytes(range(65), True)}),
    "HelloResponse": (0x8c, {"node": INTEGER, **CLUSTER, **LEVELS}),
}
NAMES = {number: name for name, (number, _) in MESSAGES.items()}


def encode(name, envelope, fields):
    """Encodes a message as a frame."""
    number, kind = MESSAGES[name]
    flags = int("headers" in envelope)
    body = write(ENVELOPES[flags], envelope) + write(kind, fields)
    head = struct.pack(">BBHI", 1, number, flags, len(body))
    return b"pkrf" + head + struct.pack(">I", zlib.crc32(head + body)) + body


def decode(stream):
    """Reads the next frame and returns (name, envelope, fields)."""
    head = take(stream, 16)
    magic, version, number, flags, length, crc = struct.unpack(">4sBBHII", head)
    check(magic == b"pkrf", "badMagic")
    check(version == 1, "unsupportedVersion")
    check(number in NAMES, "unknownType")
    check(flags <= 1, "unknownFlags")
    check(1 <= length <= 4_194_288, "badFrameLength")
    body = take(stream, length)
    check(zlib.crc32(head[4:12] + body) == crc, "badChecksum")
    rest = io.BytesIO(body)
    envelope, fields = read(ENVELOPES[flags], rest), read(MESSAGES[NAMES[number]][1], rest)
    check(rest.read() == b"", "trailingBytes")
    return NAMES[number], envelope, fields


def write(kind, value):
    """Encodes a value."""
    if isinstance(kind, dict):
        return b"".join(write(field, value[name]) for name, field in kind.items())
    if isinstance(kind, range):
        return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + write(kind, value >> 7)
    if isinstance(kind, Bytes):
        data = value.encode() if kind.is_text else value
        if len(data) not in kind.lengths:
            raise ValueError(f"{len(data)} bytes, expected {kind.lengths.start} to {kind.lengths.stop - 1}")
        return write(kind.lengths, len(data)) + data
    if isinstance(kind, list):
        return write(INTEGER, len(value)) + b"".join(write(kind[0], item) for item in value)
    return value if isinstance(kind, int) else bytes([kind.index(value)])


def read(kind, stream):
    """Decodes the next value."""
    if isinstance(kind, dict):
        return {name: read(field, stream) for name, field in kind.items()}
    if isinstance(kind, range):
        return read_integer(stream, kind, "integerOutOfRange")
    if isinstance(kind, Bytes):
        data = take(stream, read_integer(stream, kind.lengths, "limitExceeded"))
        try:
            return data.decode() if kind.is_text else data
        except UnicodeDecodeError:
            raise ProtocolError("invalidText") from None
    if isinstance(kind, list):
        return [read(kind[0], stream) for _ in range(read_integer(stream, range(kind[1] + 1), "limitExceeded"))]
    if isinstance(kind, int):
        return take(stream, kind)
    tag = take(stream, 1)[0]
    check(tag < len(kind), "invalidValue")
    return kind[tag]


def read_integer(stream, allowed, error):
    value = 0
    for position in range(8):
        byte = take(stream, 1)[0]
        value |= (byte & 127) << 7 * position
        if byte < 128:
            check(byte > 0 or position == 0, "nonCanonicalVarint")
            check(value in INTEGER, "integerOutOfRange")
            check(value in allowed, error)
            return value
    raise ProtocolError("integerOutOfRange")


def take(stream, count):
    data = stream.read(count)
    check(len(data) == count, "truncated")
    return data


def check(condition, error):
    if not condition:
        raise ProtocolError(error)


if __name__ == "__main__":
    ARGUMENT_COUNTS = {"put": 2, "get": 1, "delete": 1}  # per command
    insecure = sys.argv[1:2] == ["--insecure"]
    arguments = sys.argv[2:] if insecure else sys.argv[1:]
    address, command, *words = arguments if len(arguments) > 1 else ("", "")
    if not address.rpartition(":")[2].isdigit() or ARGUMENT_COUNTS.get(command) != len(words):
        sys.exit("usage: drafty.py [--insecure] HOST:PORT put KEY VALUE | get KEY | delete KEY")
    try:
        with Client(address, token=os.environ.get("DRAFTY_TOKEN", ""), insecure=insecure) as client:
            response = getattr(client, command)(*(os.fsencode(word) for word in words))
    except (NotDone, Unknown) as failure:
        sys.exit(f"{'not done' if isinstance(failure, NotDone) else 'outcome unknown'}: {failure}")
    if response is None:
        sys.exit("no such key")
    print(response.decode(errors="backslashreplace") if isinstance(response, bytes) else response)
