#pragma once

// Bytes become messages as they do in etcd's programs, whose limits are not those of the protobuf
// library for C++.
//
// Thread-safe. Recursive: a member takes about 5 MiB of stack for the deepest Txn.

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <vector>

namespace google::protobuf {
class Descriptor;
class Message;
}  // namespace google::protobuf

namespace etcdd::proto {

// Levels of messages inside each other, the outermost included; a Txn inside a Txn takes two. etcd
// 3.7 reads 10,000, and a log entry is one of them.
inline constexpr int kDepthMax = 9999;

// As etcd 3.7 reads what a client sends. False: `bytes` are no such message, or it is too deep.
bool Parse(std::string_view bytes, google::protobuf::Message* message);

// Reads whatever some etcd takes from a client and writes down. Up to 3.6 its strings need not be
// UTF-8, and fields that it does not know stay as they came, also ill-formed groups. These fields
// are dropped here. Several times slower than Parse.
bool ParseKnownFields(std::string_view bytes, google::protobuf::Message* message);

// Tells plain bytes, which all of these parsers read alike, from others: with unknown fields, a
// wrong wire type, a field that comes twice, a tag, length or number in too many bytes, or an empty
// string that an encoder would leave out. etcd up to 3.6 tells that from an absent one: an empty
// range_end means all following keys.
class PlainCheck {
 public:
  explicit PlainCheck(const google::protobuf::Descriptor* type) : root_(Add(type)) {}
  PlainCheck(const PlainCheck&) = delete;
  PlainCheck& operator=(const PlainCheck&) = delete;

  // The levels of a plain message. nullopt: it is not plain, too deep, or a message inside it that
  // is nothing but a choice has none. Allocates nothing.
  std::optional<int> DepthOf(std::string_view bytes) const;

 private:
  struct Shape;
  struct Rule {
    uint64_t tag = 0;   // 0: there is no such field
    uint64_t once = 0;  // a bit of its own, or of its oneof; 0 for a repeated field
    const Shape* inner = nullptr;
    bool may_be_empty = false;
  };
  struct Shape {
    std::vector<Rule> by_number;
    bool is_choice = false;
  };
  const Shape* Add(const google::protobuf::Descriptor* type);
  // 0: not plain.
  static int Depth(const Shape& shape, std::string_view bytes, int depth_max);

  std::map<const google::protobuf::Descriptor*, Shape> shapes_;
  const Shape* const root_;
};

}  // namespace etcdd::proto
