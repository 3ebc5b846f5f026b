"""Other legal protobuf encodings of a message: all of them parse to the same fields."""

_VARINT, _FIXED64, _BYTES, _START_GROUP, _END_GROUP, _FIXED32 = range(6)
STYLES = ("defaults", "repeated", "reordered", "unknown", "long")


class Encoder:
    """Uses the given STYLES at random places, also in nested messages."""

    def __init__(self, rng, styles):
        self.rng = rng
        self.styles = styles

    def encode(self, message):
        return b"".join(self._pieces(message))

    def _uses(self, style):
        return style in self.styles and self.rng.random() < 0.6

    def _varint(self, number, bytes_max):
        number &= (1 << 64) - 1
        size = max(1, (number.bit_length() + 6) // 7)
        if self._uses("long"):
            size = self.rng.randint(size, bytes_max)
        return bytes(number >> 7 * i & 127 | (128 if i < size - 1 else 0) for i in range(size))

    def _tag(self, number, wire_type):
        return self._varint(number << 3 | wire_type, 5)

    def _field(self, number, value):
        if value is True and self._uses("long"):
            value = self.rng.choice((2, 256, 1 << 32, 1 << 63))
        if isinstance(value, int):
            return self._tag(number, _VARINT) + self._varint(value, 10)
        value = value.encode() if isinstance(value, str) else value
        return self._tag(number, _BYTES) + self._varint(len(value), 5) + value

    def _unknown(self):
        number = self.rng.choice((40, 2047, 100_000))
        return self.rng.choice((
            self._field(number, 7), self._field(number, b""), self._field(number, b"\x12\x00"),
            self._tag(number, _FIXED64) + bytes(8), self._tag(number, _FIXED32) + bytes(4),
            self._tag(number, _START_GROUP) + self._field(2, b"z") + self._tag(number, _END_GROUP)))

    def _values(self, message, field):
        value = getattr(message, field.name)
        if field.label == field.LABEL_REPEATED:
            return [self.encode(each) if field.message_type else each for each in value]
        if (field.message_type or field.containing_oneof) and not message.HasField(field.name):
            return []
        if field.message_type:
            pieces = self._pieces(value)
            if not self._uses("repeated"):
                return [b"".join(pieces)]
            half = self.rng.randint(0, len(pieces))  # a parser merges the halves
            return [b"".join(pieces[:half]), b"".join(pieces[half:])]
        if self._uses("repeated"):
            return [1 if isinstance(value, int) else b"zz", value]  # the last one counts
        return [value] if value or field.containing_oneof or self._uses("defaults") else []

    def _pieces(self, message):
        """The values of one field keep their order."""
        fields = [[self._field(field.number, value) for value in self._values(message, field)]
                  for field in message.DESCRIPTOR.fields]
        if self._uses("unknown"):
            fields.insert(self.rng.randint(0, len(fields)), [self._unknown()])
        turns = [pieces for pieces in fields for _ in pieces]
        if self._uses("reordered"):
            self.rng.shuffle(turns)
        return [pieces.pop(0) for pieces in turns]
