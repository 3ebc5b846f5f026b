#pragma once

// Gives a request the one encoding that every member reads alike.
//
// Protobuf has many encodings of one message, and etcd up to 3.5.36 and 3.6.17 tells some of them
// apart. If an empty range_end is written out, it checks the permission for one key, and then reads
// or compares all keys from that one on.
//
// Thread-safe, and as recursive as proto/parse.h.

#include <string>
#include <string_view>

namespace etcdd::proxy {

// Encodes the request in `body` anew, without its unknown fields, unless it is plain already
// (proto::PlainCheck). Returns false if it is no request of `method`.
// Requires: `method` is in the table of methods.
bool MakePlain(std::string_view method, std::string* body);

}  // namespace etcdd::proxy
