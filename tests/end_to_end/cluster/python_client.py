"""Drives examples/python/drafty.py for python_client_test.ts and prints the results as JSON lines."""

import io
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "..", "..", "examples", "python"))
sys.dont_write_bytecode = True
import drafty


def emit(**fields):
    print(json.dumps(fields), flush=True)


def with_empty_fields(kind, value):
    """Adds the fields that a vector omits because they are empty. An empty field is encoded as a zero byte."""
    if isinstance(kind, list):
        return [with_empty_fields(kind[0], item) for item in value]
    if not isinstance(kind, dict):
        return value
    empty = {name: drafty.read(field, io.BytesIO(b"\0")) for name, field in kind.items() if name not in value}
    return {**empty, **{name: with_empty_fields(kind[name], field) for name, field in value.items()}}


def vectors(path):
    """Runs the vectors through the codec. Reports the number of supported frames and any mismatches."""
    with open(path, encoding="utf-8") as file:
        data = json.load(file)
    known, problems = 0, []
    for vector in data["valid"]:
        name, envelope, frame = vector["message"].pop("type"), vector["envelope"], bytes.fromhex(vector["hex"])
        if name not in drafty.MESSAGES:
            continue
        known += 1
        fields = {key: with_bytes(value) for key, value in vector["message"].items()}
        envelope = {key: with_bytes(value) for key, value in envelope.items()}
        fields = with_empty_fields(drafty.MESSAGES[name][1], fields)
        if drafty.encode(name, envelope, fields) != frame:
            problems.append(f"{name}, {vector['name']}: encoding mismatch")
        if drafty.decode(io.BytesIO(frame)) != (name, envelope, fields):
            problems.append(f"{name}, {vector['name']}: decoding mismatch")
    for vector in data["invalid"]:
        frame = bytes.fromhex(vector["hex"])
        # The client reads complete headers and supports only some message types.
        expected = {vector["error"], "truncated" if len(frame) < 16 else "unknownType"}
        try:
            drafty.decode(io.BytesIO(frame))
            problems.append(f"{vector['name']}: accepted")
        except drafty.ProtocolError as error:
            if str(error) not in expected:
                problems.append(f"{vector['name']}: got {error}, expected {vector['error']}")
    emit(known=known, problems=problems)


def with_bytes(value):
    return bytes.fromhex(value["hex"]) if isinstance(value, dict) and "hex" in value else value


def failures(*servers):
    """Reports how a write to each server fails."""
    for server in servers:
        try:
            with drafty.Client(server, timeout=0.5, attempt_timeout=0.2) as client:
                client.put(b"key", b"value")
            emit(failure="none")
        except (drafty.NotDone, drafty.Unknown) as error:
            emit(failure=type(error).__name__, message=str(error))


def writes(*servers):
    """Runs and reports 30 rounds of put, get and delete per input line. Drops every third write response."""
    decode, dropped, count = drafty.decode, [], 0

    def decode_or_drop(stream):
        nonlocal count
        name, envelope, response = decode(stream)
        count += name in ("PutResponse", "DeleteResponse")
        if "index" in response and count % 3 == 0:
            dropped.append(response)
            raise ConnectionError("response dropped by the test")
        return name, envelope, response

    drafty.decode = decode_or_drop
    number = 0
    with drafty.Client(*servers, timeout=30) as client:
        for _ in sys.stdin:
            for _ in range(30):
                number += 1
                value = str(number).encode()
                dropped.clear()
                index = client.put(b"number", value)
                first = dropped[0]["index"] if dropped else index
                found = client.get(b"number")
                emit(index=index, first=first, value=found.decode() if found else None, deleted=client.delete(b"number"))
            emit(done=True)
        drafty.decode = decode
        # Simulate an evicted session: an unknown client id with a nonzero acknowledgedUpTo.
        client.start_session()
        client.sequence, client.has_session = 7, True
        client.put(b"number", b"the last")
        emit(role=client.ping()["role"], leader=client.status()["leader"], sequence=client.sequence, cluster=client.cluster)
    with drafty.Client(*servers, timeout=30, cluster="0" * 32) as foreign_client:
        try:
            foreign_client.put(b"number", b"of another cluster")
        except drafty.NotDone as error:
            emit(mismatch=str(error))


if __name__ == "__main__":
    {"vectors": vectors, "failures": failures, "writes": writes}[sys.argv[1]](*sys.argv[2:])
