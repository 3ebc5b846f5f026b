#include "server/apply/wire.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "server/base/coding.h"
#include "server/base/wire_fields.h"

namespace etcdd::apply {
namespace {

// The nesting that protobuf's libraries allow.
constexpr size_t kGroupDepthMax = 100;

// What follows the group `number` whose start was taken; nullopt unless the group is well-formed.
// A client's request must pass this rule, since the libraries refuse any other group.
[[gnu::noinline]] std::optional<std::string_view> AfterGroup(uint64_t number,
                                                             std::string_view rest) {
  std::array<uint64_t, kGroupDepthMax> open = {number};
  const auto is_well_formed = [&open](const base::Field& field, size_t depth) {
    if (field.type() == base::WireType::kStartGroup) {
      if (depth == kGroupDepthMax) return false;
      open[depth] = field.number;
    }
    const bool ends = field.type() == base::WireType::kEndGroup;
    return field.has_valid_number() && (!ends || field.number == open[depth - 1]);
  };
  return base::SkipGroup(&rest, is_well_formed) ? std::optional(rest) : std::nullopt;
}

// Walks the fields of one message. A field is a varint or a run of bytes; fixed32, fixed64 and
// group fields (none of our requests has any) are skipped as unknown. A tag above 32 bits is
// refused, because other parsers disagree on which field it names.
class FieldReader {
 public:
  explicit FieldReader(std::string_view bytes) : rest_(bytes) {}

  // False at the end or when the bytes are malformed (see ok()).
  [[gnu::always_inline]] bool Next() {
    if (rest_.empty()) return false;
    if (!base::TakeAnyField(&rest_, &field_) || !field_.has_valid_number()) return Fail();
    if (!field_.is_group_tag()) return true;
    if (field_.type() == base::WireType::kEndGroup) return Fail();
    const std::optional<std::string_view> after = AfterGroup(field_.number, rest_);
    if (!after) return Fail();
    rest_ = *after;
    return true;
  }

  bool ok() const { return ok_; }
  uint32_t field() const { return static_cast<uint32_t>(field_.number); }
  bool is_varint() const { return field_.is_varint(); }
  bool is_bytes() const { return field_.is_bytes(); }
  uint64_t varint() const { return field_.varint; }
  std::string_view bytes() const { return field_.content; }

 private:
  bool Fail() {
    ok_ = false;
    return false;
  }

  std::string_view rest_;
  bool ok_ = true;
  base::Field field_;
};

void Set(const FieldReader& in, int64_t* out) {
  if (in.is_varint()) *out = static_cast<int64_t>(in.varint());
}
void Set(const FieldReader& in, int32_t* out) {
  if (in.is_varint()) *out = static_cast<int32_t>(in.varint());
}
void Set(const FieldReader& in, bool* out) {
  if (in.is_varint()) *out = in.varint() != 0;
}
void Set(const FieldReader& in, std::string_view* out) {
  if (in.is_bytes()) *out = in.bytes();
}

// `kMembers` take the fields with the numbers kFirst, kFirst + 1 and so on. Others are skipped.
template <typename View, uint32_t kFirst, auto... kMembers>
std::optional<View> ParseView(std::string_view bytes) {
  View view;
  FieldReader in(bytes);
  while (in.Next()) {
    uint32_t number = kFirst;
    (void)((in.field() == number++ && (Set(in, &(view.*kMembers)), true)) || ...);
  }
  if (!in.ok()) return std::nullopt;
  return view;
}

constexpr uint32_t kHeaderField = 100;
constexpr uint32_t kMarkField = 1000;  // of the header
constexpr uint32_t kV2Field = 2;
constexpr std::string_view kPutMethod = "PUT";

// PUT, QGET and so on. A request would begin with its id's tag.
bool IsV2Method(std::string_view bytes) {
  return !bytes.empty() && std::all_of(bytes.begin(), bytes.end(),
                                       [](char c) { return c >= 'A' && c <= 'Z'; });
}

size_t VarintFieldSize(uint32_t field, uint64_t value) {
  return value == 0 ? 0 : base::VarintSize(base::VarintTag(field)) + base::VarintSize(value);
}

char* WriteVarintField(uint32_t field, uint64_t value, char* out) {
  if (value == 0) return out;
  return base::WriteVarint(value, base::WriteVarint(base::VarintTag(field), out));
}

size_t BytesFieldSize(uint32_t field, std::string_view value) {
  if (value.empty()) return 0;
  return base::VarintSize(base::BytesTag(field)) + base::VarintSize(value.size()) + value.size();
}

char* WriteBytesField(uint32_t field, std::string_view value, char* out) {
  if (value.empty()) return out;
  out = base::WriteVarint(value.size(), base::WriteVarint(base::BytesTag(field), out));
  std::memcpy(out, value.data(), value.size());
  return out + value.size();
}

}  // namespace

std::string_view FirstComparedKey(std::string_view txn) {
  return BytesField(BytesField(txn, /*number=*/1), /*number=*/3);
}

std::optional<PutView> ParsePut(std::string_view bytes) {
  return ParseView<PutView, 1, &PutView::key, &PutView::value, &PutView::lease, &PutView::prev_kv,
                   &PutView::ignore_value, &PutView::ignore_lease>(bytes);
}

std::optional<RangeView> ParseRange(std::string_view bytes) {
  return ParseView<RangeView, 1, &RangeView::key, &RangeView::range_end, &RangeView::limit,
                   &RangeView::revision, &RangeView::sort_order, &RangeView::sort_target,
                   &RangeView::serializable, &RangeView::keys_only, &RangeView::count_only,
                   &RangeView::min_mod_revision, &RangeView::max_mod_revision,
                   &RangeView::min_create_revision, &RangeView::max_create_revision>(bytes);
}

std::optional<DeleteRangeView> ParseDeleteRange(std::string_view bytes) {
  return ParseView<DeleteRangeView, 1, &DeleteRangeView::key, &DeleteRangeView::range_end,
                   &DeleteRangeView::prev_kv>(bytes);
}

base::Bytes EncodeInternalRequest(const RequestHeader& header, RequestKind kind,
                                  std::string_view body) {
  const uint32_t field = static_cast<uint32_t>(kind);
  const size_t header_size = VarintFieldSize(1, header.id) + BytesFieldSize(2, header.username) +
                             VarintFieldSize(3, header.auth_revision) +
                             VarintFieldSize(kMarkField, header.marked);
  const size_t size = base::VarintSize(base::BytesTag(field)) + base::VarintSize(body.size()) +
                      body.size() + base::VarintSize(base::BytesTag(kHeaderField)) +
                      base::VarintSize(header_size) + header_size;
  return base::Bytes::Build(size, [&](char* out) {
    const auto write_header = [&] {
      out = base::WriteVarint(base::BytesTag(kHeaderField), out);
      out = base::WriteVarint(header_size, out);
      out = WriteVarintField(1, header.id, out);
      out = WriteBytesField(2, header.username, out);
      out = WriteVarintField(3, header.auth_revision, out);
      out = WriteVarintField(kMarkField, header.marked, out);
    };
    // Ascending field numbers, as every protobuf writer does.
    if (field > kHeaderField) write_header();
    out = base::WriteVarint(base::BytesTag(field), out);
    out = base::WriteVarint(body.size(), out);
    if (!body.empty()) std::memcpy(out, body.data(), body.size());
    out += body.size();
    if (field < kHeaderField) write_header();
  });
}

std::optional<InternalRequest> ParseInternalRequest(std::string_view bytes) {
  InternalRequest request;
  uint64_t header_id = 0;
  FieldReader in(bytes);
  while (in.Next()) {
    if (in.field() == 1 && in.is_varint()) {
      request.id = in.varint();
    } else if (in.field() == kHeaderField && in.is_bytes()) {
      FieldReader header(in.bytes());
      while (header.Next()) {
        if (header.field() == 1 && header.is_varint()) header_id = header.varint();
        if (header.field() == 2) Set(header, &request.username);
        if (header.field() == 3 && header.is_varint()) request.auth_revision = header.varint();
        if (header.field() == kMarkField) Set(header, &request.marked);
      }
      if (!header.ok()) return std::nullopt;
    } else if (in.field() == kV2Field && in.is_bytes()) {
      request.kind = RequestKind::kV2;
      request.body = in.bytes();
      if (IsV2Method(request.body)) {  // no field of ours: the v2 request stands here alone
        request.body = bytes;
        return request;
      }
    } else if (in.is_bytes()) {
      request.kind = static_cast<RequestKind>(in.field());
      request.body = in.bytes();
    }
  }
  if (!in.ok()) return std::nullopt;
  if (request.id == 0) request.id = header_id;
  return request;
}

std::optional<V2RequestView> ParseV2Request(std::string_view bytes) {
  return ParseView<V2RequestView, 2, &V2RequestView::method, &V2RequestView::path,
                   &V2RequestView::value>(bytes);
}

base::Bytes EncodeV2Put(uint64_t id, std::string_view path, std::string_view value) {
  const size_t size = VarintFieldSize(1, id) + BytesFieldSize(2, kPutMethod) +
                      BytesFieldSize(3, path) + BytesFieldSize(4, value);
  return base::Bytes::Build(size, [&](char* out) {
    out = WriteVarintField(1, id, out);
    out = WriteBytesField(2, kPutMethod, out);
    out = WriteBytesField(3, path, out);
    WriteBytesField(4, value, out);
  });
}

void AppendHeader(const Identity& identity, int64_t revision, uint64_t raft_term,
                  std::string* out) {
  char buffer[48];
  char* end = buffer + 2;
  end = WriteVarintField(1, identity.cluster_id, end);
  end = WriteVarintField(2, identity.member_id, end);
  end = WriteVarintField(3, static_cast<uint64_t>(revision), end);
  end = WriteVarintField(4, raft_term, end);
  buffer[0] = static_cast<char>(base::BytesTag(1));
  buffer[1] = static_cast<char>(end - buffer - 2);  // at most 44: one varint byte
  out->append(buffer, static_cast<size_t>(end - buffer));
}

std::string EncodeHeader(const Identity& identity, int64_t revision, uint64_t raft_term) {
  std::string header;
  AppendHeader(identity, revision, raft_term, &header);
  return header.substr(2);  // one byte of tag, one of length
}

void AppendRevisionHeader(int64_t revision, std::string* out) {
  AppendHeader(Identity(), revision, /*raft_term=*/0, out);
}

std::string_view BytesField(std::string_view message, uint32_t number) {
  for (FieldReader reader(message); reader.Next();) {
    if (reader.field() == number && reader.is_bytes()) return reader.bytes();
  }
  return {};
}

}  // namespace etcdd::apply
