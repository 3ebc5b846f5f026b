#pragma once

// Header blocks of one HTTP/2 connection (HPACK, RFC 7541), made for gRPC: replies have the same
// few fields each time, and so have a client's requests.
//
// Confined to one loop.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "server/net/http2/hpack_field.h"
#include "server/net/http2/request_head.h"

struct nghttp2_hd_inflater;

namespace etcdd::net {

// Request headers, by nghttp2's inflater. A block that only refers to the table of known fields is
// decoded once; from then on its bytes are enough, until another block may have moved the table.
class HeaderDecoder {
 public:
  HeaderDecoder();
  ~HeaderDecoder();
  HeaderDecoder(const HeaderDecoder&) = delete;
  HeaderDecoder& operator=(const HeaderDecoder&) = delete;

  // Requires: a complete block, in the order received. Null when it is malformed; the connection
  // cannot go on then.
  std::shared_ptr<const RequestHead> Decode(std::string_view block);
  // Of the table and the blocks that are known, about.
  size_t memory_bytes() const { return table_bytes_ + known_bytes_; }
  // Frees the blocks that are known. They only save time.
  void ForgetBlocks();

 private:
  struct Known {
    std::string block;
    std::shared_ptr<const RequestHead> head;
  };
  std::shared_ptr<const RequestHead> Inflate(std::string_view block);
  // Adds the fields of a piece of a block, whole ones, to `head`. False when it is malformed.
  bool InflatePiece(std::string_view piece, bool last, RequestHead* head);
  // Takes off all fields of `block` up to the last one that is longer than nghttp2 takes.
  bool InflateLongFields(std::string_view* block, RequestHead* head);
  bool InflateLongField(const HpackField& field, RequestHead* head);

  nghttp2_hd_inflater* inflater_ = nullptr;
  std::vector<Known> known_;
  size_t table_bytes_ = 0;
  size_t known_bytes_ = 0;
};

// Names, in lower case, and values.
using HeaderFields = std::vector<std::pair<std::string, std::string>>;

// Reply headers and trailers. What every good reply says is put into the client's table by the
// first one; everything else is sent as it is.
class HeaderEncoder {
 public:
  // ":status" 200 and the content-type: in front of reply messages.
  void AppendResponse(std::string* out);
  // The headers of an answer that is not gRPC.
  void AppendPage(std::string_view status, const HeaderFields& fields, std::string* out);
  // grpc-status, grpc-message and the status details.
  void AppendTrailers(const absl::Status& status, std::string* out);
  // Both in one, for replies without a message. `name_encodings` adds grpc-accept-encoding.
  void AppendTrailersOnly(std::string_view http_status, const absl::Status& status,
                          bool name_encodings, std::string* out);

  // The client's SETTINGS_HEADER_TABLE_SIZE. Takes effect with the next block, which must follow
  // the acknowledgement of the settings.
  void SetTableBytesMax(uint32_t bytes);

 private:
  static constexpr int kNotInserted = -1;

  void Begin(std::string* out);
  // A field the table shall keep; `*position` is when it was inserted.
  void AppendKept(uint32_t name_index, std::string_view name, std::string_view value,
                  int* position, std::string* out);
  void AppendContentType(std::string* out);

  bool use_table_ = true;
  bool announce_empty_table_ = false;
  int inserted_ = 0;
  int content_type_ = kNotInserted;
  int status_ok_ = kNotInserted;
};

}  // namespace etcdd::net
