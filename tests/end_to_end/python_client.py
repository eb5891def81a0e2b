"""What python_client_test.ts has examples/python/drafty.py do. Answers with lines of JSON."""

import io
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "..", "examples", "python"))
sys.dont_write_bytecode = True
import drafty


def tell(**fields):
    print(json.dumps(fields), flush=True)


def vectors(path):
    """Takes all vectors through the codec, and tells how many frames it knew, and what was wrong."""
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
        if name.startswith("Hello"):
            fields.setdefault("levels", [])
        if name == "HelloRequest":
            fields.setdefault("token", "")
        if name == "StatusResponse":
            fields = {"machine": "", "machineVersion": "", "warnings": [], **fields}
            fields["configuration"].setdefault("levels", [])
            for member in fields["configuration"]["members"]:
                member.setdefault("endpoints", [])
        if drafty.encode(name, envelope, fields) != frame:
            problems.append(f"{name}, {vector['name']}: encoded otherwise")
        if drafty.decode(io.BytesIO(frame)) != (name, envelope, fields):
            problems.append(f"{name}, {vector['name']}: decoded otherwise")
    for vector in data["invalid"]:
        frame = bytes.fromhex(vector["hex"])
        # It reads whole headers, and knows only the messages that it needs.
        expected = {vector["error"], "truncated" if len(frame) < 16 else "unknownType"}
        try:
            drafty.decode(io.BytesIO(frame))
            problems.append(f"{vector['name']}: taken")
        except drafty.ProtocolError as error:
            if str(error) not in expected:
                problems.append(f"{vector['name']}: {error}, not {vector['error']}")
    tell(known=known, problems=problems)


def with_bytes(value):
    return bytes.fromhex(value["hex"]) if isinstance(value, dict) and "hex" in value else value


def failures(*servers):
    """Tells, for each server alone, how a write fails."""
    for server in servers:
        try:
            with drafty.Client(server, timeout=0.5, attempt_timeout=0.2) as client:
                client.put(b"key", b"value")
            tell(failure="none")
        except (drafty.NotDone, drafty.Unknown) as error:
            tell(failure=type(error).__name__, message=str(error))


def writes(*servers):
    """For each line that comes, 30 rounds of put, get and delete, each told as it is done. Every third answer to a write gets lost."""
    decode, lost, count = drafty.decode, [], 0

    def decode_or_lose(stream):
        nonlocal count
        name, envelope, answer = decode(stream)
        count += name in ("PutResponse", "DeleteResponse")
        if "index" in answer and count % 3 == 0:
            lost.append(answer)
            raise ConnectionError("the test lost the answer")
        return name, envelope, answer

    drafty.decode = decode_or_lose
    number = 0
    with drafty.Client(*servers, timeout=30) as client:
        for _ in sys.stdin:
            for _ in range(30):
                number += 1
                value = str(number).encode()
                lost.clear()
                index = client.put(b"number", value)
                first = lost[0]["index"] if lost else index
                found = client.get(b"number")
                tell(index=index, first=first, value=found.decode() if found else None, deleted=client.delete(b"number"))
            tell(done=True)
        drafty.decode = decode
        # As if the cluster had forgotten this client: it knows no such id, and hears that there were answers.
        client.begin_session()
        client.sequence, client.was_answered = 7, True
        client.put(b"number", b"the last")
        tell(role=client.ping()["role"], leader=client.status()["leader"], sequence=client.sequence, cluster=client.cluster)
    with drafty.Client(*servers, timeout=0.5, cluster="0" * 32) as stranger:
        try:
            stranger.put(b"number", b"of another cluster")
        except drafty.NotDone as error:
            tell(stranger=str(error))


if __name__ == "__main__":
    {"vectors": vectors, "failures": failures, "writes": writes}[sys.argv[1]](*sys.argv[2:])
