"""HTTP/2 by hand, for clients that behave as no library does."""

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
EMPTY_SETTINGS = bytes.fromhex("000000040000000000")
# Windows of streams as large as they may be.
WIDE_SETTINGS = bytes.fromhex("00000604000000000000047fffffff")


def frame(kind, flags, stream, payload):
    """One frame."""
    return (len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big")
            + payload)


# The window of the connection becomes as large as it may be.
WIDE_CONNECTION = frame(8, 0, 0, (0x7fffffff - 65535).to_bytes(4, "big"))


def _literal(name, value):
    """A header field in HPACK without table or Huffman code."""
    return b"\0" + bytes([len(name)]) + name + bytes([len(value)]) + value


def grpc_request(path, message, stream=1, end=True):
    """A request on a new stream; `end`: the client says no more."""
    head = b"".join(_literal(*field) for field in (
        (b":method", b"POST"), (b":scheme", b"http"), (b":path", path), (b":authority", b"a"),
        (b"content-type", b"application/grpc"), (b"te", b"trailers")))
    message = message.SerializeToString()
    return (frame(1, 4, stream, head)
            + frame(0, int(end), stream, b"\0" + len(message).to_bytes(4, "big") + message))
