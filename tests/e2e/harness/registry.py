"""Kubernetes objects as an API server stores them, in protobuf, as JSON or encrypted.

tests/ecosystem/control_plane_test.py does the same with a real API server.
"""

import json
import os

import api

DEFINITIONS = "apiextensions.k8s.io/customresourcedefinitions"


def _varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def _field(number, content):
    if isinstance(content, int):
        return _varint(number << 3) + _varint(content)
    data = content.encode() if isinstance(content, str) else content
    return _varint(number << 3 | 2) + _varint(len(data)) + data


class Object:
    """`path` is its key without /registry/. `form`: "protobuf", "json" or "encrypted"; by default
    the one that the resource has in a cluster without encryption."""

    def __init__(self, path, owner=None, controlled=True, claim=None, form=None, data=""):
        self.path, self.owner, self.controlled, self.claim = path, owner, controlled, claim
        self.key = f"/registry/{path}".encode()
        self.name = path.split("/")[-1]
        self.form = form or ("json" if "." in path.split("/")[0] else "protobuf")
        self.data = data
        self.uid = os.urandom(16).hex()

    def value(self, terminating=False):
        if self.form == "encrypted":
            return b"k8s:enc:aesgcm:v1:key:" + self.uid.encode() + bytes([terminating])
        return self._json(terminating) if self.form == "json" else self._protobuf(terminating)

    def _json(self, terminating):
        metadata, spec = {"name": self.name, "uid": self.uid}, {"data": self.data}
        if terminating:
            metadata["deletionTimestamp"] = "2026-01-01T00:00:00Z"
        if self.owner:
            metadata["ownerReferences"] = [{"kind": "Owner", "name": self.owner.name,
                                            "uid": self.owner.uid, "controller": self.controlled}]
        if self.claim:
            spec["claimRef"] = {"namespace": self.claim.path.split("/")[1],
                                "name": self.claim.name, "uid": self.claim.uid}
        return json.dumps({"metadata": metadata, "spec": spec}).encode()

    def _protobuf(self, terminating):
        metadata = _field(1, self.name) + _field(5, self.uid) + _field(7, 300)
        if terminating:
            metadata += _field(9, _field(1, 1_767_225_600))
        if self.owner:
            metadata += _field(13, _field(1, "Owner") + _field(3, self.owner.name) +
                               _field(4, self.owner.uid) + _field(6, int(self.controlled)))
        spec = _field(1, self.data)
        if self.claim:
            spec += _field(4, _field(2, self.claim.path.split("/")[1]) +
                           _field(3, self.claim.name) + _field(4, self.claim.uid))
        return (b"k8s\0" + _field(1, _field(1, "v1")) +
                _field(2, _field(1, metadata) + _field(2, spec)))


def create(client, *objects):
    """Returns the last revision."""
    return [client.put(one.key, one.value()) for one in objects][-1].header.revision


def mark(client, one):
    """Gives it a deletionTimestamp; returns the revision."""
    return client.put(one.key, one.value(terminating=True)).header.revision


def remove(client, *objects):
    """Returns the last revision."""
    return [client.txn([api.RequestOp(request_delete_range=api.DeleteRangeRequest(key=one.key))])
            for one in objects][-1].header.revision


def delete_namespace(client, namespace, *objects):
    """In the steps of the namespace controller; returns the revision before the first."""
    before = mark(client, namespace) - 1
    for one in objects:
        remove(client, one)
    mark(client, namespace)  # its status and finalizers change
    remove(client, namespace)
    return before
