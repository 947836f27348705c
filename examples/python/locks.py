"""Takes a lock of examples/locks, releases it, and watches that: locks.py HOST:PORT..."""

import sys
import time
import uuid

import grpc
import msgpack

import client_pb2 as pb
from client_pb2_grpc import ClusterStub

nodes = [ClusterStub(grpc.insecure_channel(addr)) for addr in sys.argv[1:]]


def propose(command: object) -> tuple[ClusterStub, pb.ProposeResponse]:
    """Tries the nodes in turn. All attempts have one key, so the command is applied once."""
    request = pb.ProposeRequest(command=msgpack.packb(command), key=uuid.uuid4().bytes)
    for node in nodes * 30:
        try:
            return node, node.Propose(request, timeout=10)
        except grpc.RpcError as error:
            code = error.code().name
            if code in ("FAILED_PRECONDITION", "INVALID_ARGUMENT", "PERMISSION_DENIED"):
                raise
            time.sleep(0.5)
    raise TimeoutError("no node has replied, and the command may have been applied")


node, acquired = propose({"Acquire": {"name": "report", "owner": "python", "seconds": 60}})
token = msgpack.unpackb(acquired.reply)["Acquired"]
held = node.Query(pb.QueryRequest(query=msgpack.packb("locks/")), timeout=10)
print("held:", msgpack.unpackb(held.answer))
node, _ = propose({"Release": {"name": "report", "token": token}})
responses = node.Watch(pb.WatchRequest(index=acquired.index, date=acquired.date), timeout=60)
change = next(change for response in responses for change in response.changes)
print("next change:", msgpack.unpackb(change.command))
