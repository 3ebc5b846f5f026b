#include "server/net/http2/header_codec.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <optional>

#include "server/base/check.h"
#include "server/net/http2/grpc_codec.h"

namespace etcdd::net {
namespace {

// Blocks remembered per connection, and the longest of them: ten references and a path.
constexpr size_t kKnownBlocksMax = 8;
constexpr size_t kKnownBlockBytesMax = 48;
// Each of its bytes may stand for the whole table.
constexpr size_t kKnownHeadBytesMax = 4 << 10;
// What nghttp2 allocates for an entry of the table, beside the size that HPACK counts.
constexpr size_t kBytesPerTableEntry = 160;
// Of a name or a value as it arrives; nghttp2 refuses the connection for longer ones.
constexpr size_t kFieldBytesMax = 64 << 10;

// HPACK's tables: the static one ends at 61, the newest dynamic entry is 62.
constexpr int kFirstDynamicIndex = 62;
constexpr uint32_t kNoName = 0;
constexpr uint32_t kPathName = 4;
constexpr uint32_t kStatusName = 8;
constexpr uint32_t kContentTypeName = 31;
constexpr char kStatus200 = static_cast<char>(0x88);
constexpr char kReference = static_cast<char>(0x80);
constexpr char kInserted = 0x40;
constexpr char kNotKept = 0x00;
constexpr char kEmptyTable = 0x20;
// The table's size until the client says otherwise. Our two entries need a fraction of it.
constexpr uint32_t kDefaultTableBytes = 4096;

// Whether the block only refers to the table, and so leaves it as it is. The path may stand in it:
// nghttp2's clients never put that into the table.
bool OnlyReferences(std::string_view block) {
  HpackField field;
  while (!block.empty()) {
    const auto first = static_cast<uint8_t>(block.front());
    if (first > 0x80 && first < 0xff) {
      block.remove_prefix(1);
    } else if (first != kPathName || !TakeHpackField(&block, &field)) {
      return false;
    }
  }
  return true;
}

// An integer behind `pattern`, which leaves `bits` bits of its byte free.
void AppendInteger(char pattern, int bits, size_t value, std::string* out) {
  const size_t limit = (size_t{1} << bits) - 1;
  if (value < limit) {
    out->push_back(static_cast<char>(pattern | static_cast<char>(value)));
    return;
  }
  out->push_back(static_cast<char>(pattern | static_cast<char>(limit)));
  for (value -= limit; value >= 0x80; value >>= 7) {
    out->push_back(static_cast<char>(value | 0x80));
  }
  out->push_back(static_cast<char>(value));
}

void AppendText(std::string_view text, std::string* out) {
  AppendInteger(0, 7, text.size(), out);
  out->append(text);
}

void AppendLiteral(char pattern, int bits, uint32_t name_index, std::string_view name,
                   std::string_view value, std::string* out) {
  AppendInteger(pattern, bits, name_index, out);
  if (name_index == kNoName) AppendText(name, out);
  AppendText(value, out);
}

// A field that is not worth a place in the client's table.
void AppendOnce(std::string_view name, std::string_view value, std::string* out) {
  AppendLiteral(kNotKept, 4, kNoName, name, value, out);
}

}  // namespace

HeaderDecoder::HeaderDecoder() { ETCDD_CHECK(nghttp2_hd_inflate_new(&inflater_) == 0); }

HeaderDecoder::~HeaderDecoder() { nghttp2_hd_inflate_del(inflater_); }

void HeaderDecoder::ForgetBlocks() {
  known_.clear();
  known_bytes_ = 0;
}

std::shared_ptr<const RequestHead> HeaderDecoder::Decode(std::string_view block) {
  if (!OnlyReferences(block)) {
    ForgetBlocks();
    std::shared_ptr<const RequestHead> head = Inflate(block);
    const size_t entries =
        nghttp2_hd_inflate_get_num_table_entries(inflater_) + 1 - kFirstDynamicIndex;
    table_bytes_ =
        nghttp2_hd_inflate_get_dynamic_table_size(inflater_) + entries * kBytesPerTableEntry;
    return head;
  }
  for (const Known& known : known_) {
    if (known.block == block) return known.head;
  }
  std::shared_ptr<const RequestHead> head = Inflate(block);
  if (head != nullptr && block.size() <= kKnownBlockBytesMax &&
      head->memory_bytes() <= kKnownHeadBytesMax) {
    if (known_.size() == kKnownBlocksMax) {
      known_bytes_ -= known_.front().head->memory_bytes();
      known_.erase(known_.begin());
    }
    known_bytes_ += head->memory_bytes();
    known_.push_back({std::string(block), head});
  }
  return head;
}

std::shared_ptr<const RequestHead> HeaderDecoder::Inflate(std::string_view block) {
  auto head = std::make_shared<RequestHead>();
  if (block.size() > kFieldBytesMax && !InflateLongFields(&block, head.get())) return nullptr;
  return InflatePiece(block, /*last=*/true, head.get()) ? head : nullptr;
}

bool HeaderDecoder::InflateLongFields(std::string_view* block, RequestHead* head) {
  HpackField field;
  for (std::string_view rest = *block; !rest.empty();) {
    if (!TakeHpackField(&rest, &field)) return false;
    if (std::max(field.name.coded.size(), field.value.coded.size()) <= kFieldBytesMax) continue;
    const std::string_view before(block->data(),
                                  static_cast<size_t>(field.bytes.data() - block->data()));
    if (!InflatePiece(before, /*last=*/false, head) || !InflateLongField(field, head)) return false;
    *block = rest;
  }
  return true;
}

bool HeaderDecoder::InflateLongField(const HpackField& field, RequestHead* head) {
  std::optional<std::string> name = DecodeHpackText(field.name);
  const std::optional<std::string> value = DecodeHpackText(field.value);
  if (field.name_index != kNoName) {
    const nghttp2_nv* const known = nghttp2_hd_inflate_get_table_entry(inflater_, field.name_index);
    if (known == nullptr) return false;
    name.emplace(reinterpret_cast<const char*>(known->name), known->namelen);
  }
  if (!name.has_value() || !value.has_value()) return false;
  head->Add(*name, *value);
  if (!field.kept) return true;
  // What is longer than the table empties it (RFC 7541 section 4.4).
  std::string longer;
  AppendLiteral(kInserted, 6, kNoName, "x", std::string(kDefaultTableBytes, 'x'), &longer);
  RequestHead unused;
  return InflatePiece(longer, /*last=*/false, &unused);
}

bool HeaderDecoder::InflatePiece(std::string_view piece, bool last, RequestHead* head) {
  const auto* in = reinterpret_cast<const uint8_t*>(piece.data());
  size_t left = piece.size();
  while (last || left > 0) {
    nghttp2_nv field;
    int flags = 0;
    const ssize_t used = nghttp2_hd_inflate_hd2(inflater_, &field, &flags, in, left, last ? 1 : 0);
    if (used < 0) return false;
    in += used;
    left -= static_cast<size_t>(used);
    if ((flags & NGHTTP2_HD_INFLATE_EMIT) != 0) {
      head->Add({reinterpret_cast<const char*>(field.name), field.namelen},
                {reinterpret_cast<const char*>(field.value), field.valuelen});
    }
    if ((flags & NGHTTP2_HD_INFLATE_FINAL) != 0) {
      nghttp2_hd_inflate_end_headers(inflater_);
      return true;
    }
    if ((flags & NGHTTP2_HD_INFLATE_EMIT) == 0 && left == 0) return !last;
  }
  return true;
}

void HeaderEncoder::SetTableBytesMax(uint32_t bytes) {
  if (bytes >= kDefaultTableBytes || !use_table_) return;
  use_table_ = false;
  announce_empty_table_ = true;
  content_type_ = status_ok_ = kNotInserted;
}

void HeaderEncoder::Begin(std::string* out) {
  if (!announce_empty_table_) return;
  announce_empty_table_ = false;
  out->push_back(kEmptyTable);
}

void HeaderEncoder::AppendKept(uint32_t name_index, std::string_view name, std::string_view value,
                               int* position, std::string* out) {
  if (*position != kNotInserted) {
    const int index = kFirstDynamicIndex + inserted_ - 1 - *position;
    out->push_back(static_cast<char>(kReference | static_cast<char>(index)));
  } else if (use_table_) {
    AppendLiteral(kInserted, 6, name_index, name, value, out);
    *position = inserted_++;
  } else {
    AppendLiteral(kNotKept, 4, name_index, name, value, out);
  }
}

void HeaderEncoder::AppendContentType(std::string* out) {
  AppendKept(kContentTypeName, "content-type", "application/grpc", &content_type_, out);
}

void HeaderEncoder::AppendResponse(std::string* out) {
  Begin(out);
  out->push_back(kStatus200);
  AppendContentType(out);
}

void HeaderEncoder::AppendPage(std::string_view status, const HeaderFields& fields,
                               std::string* out) {
  Begin(out);
  AppendLiteral(kNotKept, 4, kStatusName, {}, status, out);
  for (const auto& [name, value] : fields) AppendOnce(name, value, out);
}

void HeaderEncoder::AppendTrailers(const absl::Status& status, std::string* out) {
  Begin(out);
  if (status.ok()) {
    AppendKept(kNoName, "grpc-status", StatusCodeText(status.code()), &status_ok_, out);
    return;
  }
  AppendOnce("grpc-status", StatusCodeText(status.code()), out);
  if (!status.message().empty()) {
    AppendOnce("grpc-message",
               PercentEncode(std::string_view(status.message().data(), status.message().size())),
               out);
  }
  if (const auto payload = status.GetPayload("grpc-status-details-bin")) {
    AppendOnce("grpc-status-details-bin", EncodeBinaryHeader(std::string(*payload)), out);
  }
}

void HeaderEncoder::AppendTrailersOnly(std::string_view http_status, const absl::Status& status,
                                       bool name_encodings, std::string* out) {
  Begin(out);
  if (http_status == "200") {
    out->push_back(kStatus200);
  } else {
    AppendLiteral(kNotKept, 4, kStatusName, {}, http_status, out);
  }
  AppendContentType(out);
  AppendTrailers(status, out);
  if (name_encodings) AppendOnce("grpc-accept-encoding", "identity,gzip", out);
}

}  // namespace etcdd::net
