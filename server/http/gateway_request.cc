#include "server/http/gateway_request.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/base/status_macros.h"
#include "server/http/base64.h"
#include "server/rpc/call.h"

namespace etcdd::http {
namespace {

constexpr char kMetadataPrefix[] = "grpc-metadata-";

// "3S": a number and one unit of H M S m u n.
absl::StatusOr<absl::Duration> ReadTimeout(std::string_view text) {
  int64_t count = 0;
  if (text.size() >= 2 && absl::SimpleAtoi(Abseil(text.substr(0, text.size() - 1)), &count)) {
    if (const auto timeout = rpc::TimeoutOf(count, text.back())) return *timeout;
  }
  return absl::InvalidArgumentError(absl::StrCat("invalid grpc-timeout: ", Abseil(text)));
}

// Texts of metadata are printable ASCII; others are left out.
void AddText(std::string name, const std::string& value, GatewayRequest* out) {
  const bool printable = std::all_of(value.begin(), value.end(), [](char c) {
    return absl::ascii_isprint(static_cast<unsigned char>(c));
  });
  if (printable) out->metadata.emplace_back(std::move(name), value);
}

}  // namespace

std::optional<std::string_view> GatewayRequest::Find(std::string_view name) const {
  for (const auto& [key, value] : metadata) {
    if (key == name) return value;
  }
  return std::nullopt;
}

absl::StatusOr<GatewayRequest> ReadGatewayHeaders(const net::Http1Request& request) {
  GatewayRequest out;
  out.peer = request.remote;
  out.is_tls = request.tls;
  out.owner = request.owner;
  if (const auto text = request.header("grpc-timeout"); !text.empty()) {
    ETCDD_ASSIGN_OR_RETURN(const absl::Duration timeout, ReadTimeout(text));
    // As etcd's gateway has it: nothing in particular is meant by zero.
    if (timeout != absl::ZeroDuration()) out.timeout = timeout;
  }
  for (const auto& [name, value] : request.headers) {
    std::string lower = absl::AsciiStrToLower(name);
    if (lower == "authorization") out.metadata.emplace_back(lower, value);
    if (lower == "accept" || lower == "user-agent") {
      AddText("grpcgateway-" + lower, value, &out);
    } else if (absl::StartsWith(lower, kMetadataPrefix)) {
      lower.erase(0, sizeof kMetadataPrefix - 1);
      if (!absl::EndsWith(lower, "-bin")) {
        AddText(std::move(lower), value, &out);
      } else if (auto bytes = DecodeBase64(value)) {
        out.metadata.emplace_back(std::move(lower), *std::move(bytes));
      } else {
        return absl::InvalidArgumentError(
            absl::StrCat("invalid binary header ", name, ": illegal base64 data"));
      }
    }
  }
  return out;
}

}  // namespace etcdd::http
