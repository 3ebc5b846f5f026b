#pragma once

// The header block of one request: names and values one after the other in one string.
//
// Confined to one loop while it is filled; const methods may race.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/net/http2/message_reader.h"

namespace etcdd::net {

class RequestHead {
 public:
  RequestHead();
  // One header field as it arrives. "-bin" values are decoded here; undecodable ones are dropped.
  void Add(std::string_view name, std::string_view value);

  // Fields of HTTP/2 and gRPC; empty when absent. Views are valid until the next Add.
  std::string_view path() const { return View(path_); }
  std::string_view method() const { return View(method_); }
  std::string_view content_type() const { return View(content_type_); }
  std::string_view timeout() const { return View(timeout_); }
  std::string_view encoding_name() const { return View(encoding_name_); }
  MessageEncoding encoding() const { return encoding_; }
  // First value of any other field, by exact lower-case name.
  std::optional<std::string_view> Find(std::string_view name) const;
  // Calls `see(name, value)` for each field that Find knows, in the order sent.
  template <typename See>
  void ForEach(See see) const {
    for (const Entry& entry : fields_) {
      see(View({entry.begin, entry.name_size}),
          View({entry.begin + entry.name_size, entry.value_size}));
    }
  }
  // Size as SETTINGS_MAX_HEADER_LIST_SIZE counts it.
  size_t list_bytes() const { return list_bytes_; }
  size_t memory_bytes() const {
    return sizeof(*this) + text_.capacity() + fields_.capacity() * sizeof(Entry);
  }

  // Of the fields that open a request. A page is judged by RFC 9113 (sections 8.2 and 8.3), but for
  // blanks around a value. A gRPC call is judged as grpc-go's server does, which takes more: its
  // own client sends the name of a socket as :authority, and proxies leave fields of HTTP/1.1.
  bool IsMalformedRequest() const;
  // Of the fields behind its body.
  bool IsMalformedTrailer() const { return bad_field_ || bad_for_page_ || pseudo_seen_ != 0; }
  // -1: it does not say, or it is a gRPC call, whose messages have their own lengths.
  int64_t content_length() const { return grpc_ ? -1 : content_length_; }

 private:
  struct Piece {
    uint32_t begin = 0;
    uint32_t size = 0;
  };
  struct Entry {
    uint32_t begin, name_size, value_size;
  };

  std::string_view View(Piece piece) const { return {text_.data() + piece.begin, piece.size}; }
  Piece Keep(std::string_view text);
  void AddField(std::string_view name, std::string_view value);
  bool IsWellFormed(std::string_view name, std::string_view value);
  bool TakePseudo(std::string_view name);
  bool SuitsPage(std::string_view name, std::string_view value);

  std::string text_;
  std::vector<Entry> fields_;
  Piece path_, method_, content_type_, timeout_, encoding_name_;
  MessageEncoding encoding_ = MessageEncoding::kIdentity;
  size_t list_bytes_ = 0;
  int64_t content_length_ = -1;
  uint8_t pseudo_seen_ = 0;    // a bit for each of them
  bool regular_seen_ = false;  // they come first
  bool bad_field_ = false;
  bool bad_for_page_ = false;
  bool grpc_ = false;  // by its content type
};

}  // namespace etcdd::net
