#include "server/net/http2/request_head.h"

#include <algorithm>
#include <charconv>
#include <iterator>

#include "server/net/http2/grpc_codec.h"
#include "server/net/limits.h"

namespace etcdd::net {
namespace {

constexpr size_t kFieldOverheadBytes = 32;  // RFC 9113 section 10.5.1
// What clients send beside the fields known below: :authority, user-agent, token.
constexpr size_t kTextBytesUsual = 200;
constexpr size_t kFieldsUsual = 4;

// What the front door itself needs to know of a field.
enum class Field { kOther, kPath, kMethod, kContentType, kTimeout, kEncoding, kUnused };

Field Classify(std::string_view name) {
  switch (name.size()) {
    case 2: return name == "te" ? Field::kUnused : Field::kOther;
    case 5: return name == ":path" ? Field::kPath : Field::kOther;
    case 7:
      if (name == ":method") return Field::kMethod;
      return name == ":scheme" ? Field::kUnused : Field::kOther;
    case 12:
      if (name == "content-type") return Field::kContentType;
      return name == "grpc-timeout" ? Field::kTimeout : Field::kOther;
    case 13: return name == "grpc-encoding" ? Field::kEncoding : Field::kOther;
    case 14: return name == "content-length" ? Field::kUnused : Field::kOther;
    case 20: return name == "grpc-accept-encoding" ? Field::kUnused : Field::kOther;
    default: return Field::kOther;
  }
}

constexpr std::string_view kPseudo[] = {":method", ":scheme", ":path", ":authority", ":protocol"};
constexpr uint8_t kMethodSeen = 1;
constexpr uint8_t kSchemeAndPathSeen = 2 | 4;

// Of HTTP/1.1's connections, which HTTP/2 has not; "connection" itself is refused everywhere.
constexpr std::string_view kOfConnections[] = {"proxy-connection", "keep-alive",
                                               "transfer-encoding", "upgrade"};

bool IsNameByte(char c) { return c > ' ' && c < 0x7f && c != ':' && (c < 'A' || c > 'Z'); }

bool IsBinary(std::string_view name) {
  constexpr std::string_view kBinary = "-bin";
  return name.size() > kBinary.size() && name.substr(name.size() - kBinary.size()) == kBinary;
}

}  // namespace

RequestHead::RequestHead() {
  text_.reserve(kTextBytesUsual);
  fields_.reserve(kFieldsUsual);
}

RequestHead::Piece RequestHead::Keep(std::string_view text) {
  const Piece piece{static_cast<uint32_t>(text_.size()), static_cast<uint32_t>(text.size())};
  text_.append(text);
  return piece;
}

void RequestHead::AddField(std::string_view name, std::string_view value) {
  fields_.push_back(Entry{static_cast<uint32_t>(text_.size()), static_cast<uint32_t>(name.size()),
                          static_cast<uint32_t>(value.size())});
  text_.append(name);
  text_.append(value);
}

std::optional<std::string_view> RequestHead::Find(std::string_view name) const {
  for (const Entry& entry : fields_) {
    if (entry.name_size != name.size()) continue;
    const std::string_view field(text_.data() + entry.begin, entry.name_size + entry.value_size);
    if (field.substr(0, name.size()) == name) return field.substr(name.size());
  }
  return std::nullopt;
}

bool RequestHead::TakePseudo(std::string_view name) {
  const auto* const known = std::find(std::begin(kPseudo), std::end(kPseudo), name);
  if (known == std::end(kPseudo) || regular_seen_) return false;
  const auto bit = static_cast<uint8_t>(1 << (known - std::begin(kPseudo)));
  const bool repeated = (pseudo_seen_ & bit) != 0;
  pseudo_seen_ |= bit;
  return !repeated;
}

bool RequestHead::IsWellFormed(std::string_view name, std::string_view value) {
  if (value.find_first_of(std::string_view("\0\r\n", 3)) != std::string_view::npos) return false;
  if (!name.empty() && name.front() == ':') return TakePseudo(name);
  regular_seen_ = true;
  return !name.empty() && std::all_of(name.begin(), name.end(), IsNameByte) && name != "connection";
}

bool RequestHead::SuitsPage(std::string_view name, std::string_view value) {
  if (name == ":authority") return value.find('@') == value.npos;
  if (name.starts_with(':')) return !value.empty() && name != ":protocol";
  if (name == "te") return value == "trailers" || value.empty();
  if (name == "content-length") {
    const auto [end, error] =
        std::from_chars(value.data(), value.data() + value.size(), content_length_);
    return error == std::errc() && end == value.data() + value.size() && content_length_ >= 0;
  }
  return std::find(std::begin(kOfConnections), std::end(kOfConnections), name) ==
         std::end(kOfConnections);
}

bool RequestHead::IsMalformedRequest() const {
  if (grpc_) return bad_field_;
  const bool connects = method() == "CONNECT";
  const uint8_t wanted = connects ? kMethodSeen : kMethodSeen | kSchemeAndPathSeen;
  return bad_field_ || bad_for_page_ || (pseudo_seen_ & wanted) != wanted ||
         (connects && (pseudo_seen_ & kSchemeAndPathSeen) != 0);
}

void RequestHead::Add(std::string_view name, std::string_view value) {
  if (!IsWellFormed(name, value)) bad_field_ = true;
  if (!SuitsPage(name, value)) bad_for_page_ = true;
  list_bytes_ += name.size() + value.size() + kFieldOverheadBytes;
  if (list_bytes_ > kHeaderListBytesMax) return;  // refused later; no need to keep it
  switch (Classify(name)) {
    case Field::kPath: path_ = Keep(value); return;
    case Field::kMethod: method_ = Keep(value); return;
    case Field::kContentType:
      if (grpc_) return;  // of several, one that says gRPC counts
      content_type_ = Keep(value);
      grpc_ = IsGrpcContentType(value);
      return;
    case Field::kTimeout: timeout_ = Keep(value); return;
    case Field::kEncoding:
      encoding_name_ = Keep(value);
      encoding_ = value == "identity" ? MessageEncoding::kIdentity
                  : value == "gzip"   ? MessageEncoding::kGzip
                                      : MessageEncoding::kUnknown;
      return;
    case Field::kUnused: return;
    case Field::kOther: break;
  }
  if (!IsBinary(name)) {
    AddField(name, value);
  } else if (const auto bytes = DecodeBinaryHeader(value.substr(0, value.find(',')))) {
    // Several values may share one field, separated by commas; callers ask for the first.
    AddField(name, *bytes);
  }
}

}  // namespace etcdd::net
