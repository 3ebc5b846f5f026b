"""Txns inside Txns, as bytes: the protobuf library of the tests reads only shallow ones."""


def field(number, data):
    """A field that has a length."""
    head = bytearray()
    for value in number << 3 | 2, len(data):
        while value > 127:
            head.append(value & 127 | 128)
            value >>= 7
        head.append(value)
    return bytes(head) + data


def put(key, value):
    """A RequestOp, and so is the next one."""
    return field(2, field(1, key) + field(2, value))


def delete(key, range_end):
    return field(3, field(1, key) + field(2, range_end))


def nested(levels, *ops):
    """A TxnRequest of so many levels, whose innermost one has these operations."""
    txn = b"".join(field(2, op) for op in ops)
    for _ in range(levels - 1):
        txn = field(2, field(4, txn))
    return txn


def send(client, txn, metadata=None):
    """The bytes of the reply."""
    return client.channel.unary_unary("/etcdserverpb.KV/Txn")(txn, timeout=60, metadata=metadata)
