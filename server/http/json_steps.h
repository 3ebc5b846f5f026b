#pragma once

// The JSON text of a long reply, made piece by piece without copying the whole reply. No more than
// one field is decoded at a time, so the memory does not grow with the reply.
//
// Not thread-safe; may be handed from thread to thread.

#include <google/protobuf/message.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/base/reply.h"

namespace etcdd::http {

class JsonSteps {
 public:
  // `reply` outlives this object. Requires: the elements of each repeated field follow each other.
  JsonSteps(const base::Reply& reply, const google::protobuf::Message& prototype);

  // The next piece: at least `bytes` long, unless it is the last one. Internal: the reply is no
  // such message.
  absl::StatusOr<std::string> Next(size_t bytes);
  bool done() const { return open_.empty(); }

 private:
  // A message whose text has begun.
  struct Open {
    std::unique_ptr<google::protobuf::Message> decoded;  // holds one of its fields at a time
    uint64_t end = 0;                                    // in the reply
    const google::protobuf::FieldDescriptor* last_field = nullptr;
  };

  // These return false where the reply is malformed.
  bool AppendNextField(std::string* out);
  // Both append what they take to `field_`.
  bool Take(uint64_t bytes);
  bool TakeVarint(uint64_t* value);
  // What precedes a value of `field` in the innermost message; null: that message ends.
  void AppendPunctuation(const google::protobuf::FieldDescriptor* field, std::string* out);

  std::vector<std::string_view> pieces_;  // what is left of the reply, the next one last
  uint64_t position_ = 0;
  std::vector<Open> open_;
  std::string field_;
};

}  // namespace etcdd::http
