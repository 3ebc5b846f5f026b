#include "server/backup/objects/store_url.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "server/backup/objects/messages.h"
#include "server/backup/objects/object_store.h"
#include "server/base/status_macros.h"
#include "server/base/text/host_port.h"

namespace etcdd::objects {
namespace {

absl::Status BadUrl(const std::string& reason) {
  return absl::InvalidArgumentError("bad URL of the store: " + reason);
}

// Removes what comes before the first `separator`, and that too. Without one it takes all.
std::string_view TakeUntil(std::string_view separator, std::string_view* text) {
  const std::string_view taken = text->substr(0, text->find(separator));
  text->remove_prefix(std::min(text->size(), taken.size() + separator.size()));
  return taken;
}

absl::StatusOr<std::string> PercentDecode(std::string_view text) {
  const std::optional<std::string> plain = base::PercentDecode(text);
  if (!plain) return BadUrl("% is not followed by two hex digits; write %25 for the sign itself");
  if (std::any_of(plain->begin(), plain->end(), absl::ascii_iscntrl)) {
    return BadUrl("it has a control character");
  }
  return *plain;
}

absl::StatusOr<StoreUrl> ParseDirectoryUrl(std::string_view rest) {
  if (rest.starts_with("localhost/")) rest.remove_prefix(rest.find('/'));
  if (!rest.starts_with('/')) {
    return BadUrl("a directory needs three slashes and its whole path: file:///mnt/backups");
  }
  if (rest.find('?') != rest.npos) return BadUrl("a directory takes no parameters");
  StoreUrl url;
  ETCDD_ASSIGN_OR_RETURN(const std::string path, PercentDecode(rest));
  for (const absl::string_view part : absl::StrSplit(path, '/', absl::SkipEmpty())) {
    absl::StrAppend(&url.path, "/", part);
  }
  if (url.path.empty()) return BadUrl("the root directory cannot be a store");
  return url;
}

absl::Status ParseParameters(std::string_view query, StoreUrl* url) {
  while (!query.empty()) {
    std::string_view value = TakeUntil("&", &query);
    const std::string_view name = TakeUntil("=", &value);
    std::string* const field = name == "endpoint"         ? &url->endpoint
                               : name == "region"         ? &url->region
                               : name == "style"          ? &url->style
                               : name == "sse"            ? &url->sse
                               : name == "sse-kms-key-id" ? &url->sse_kms_key_id
                                                          : nullptr;
    if (field == nullptr) {
      return BadUrl(
          "its parameters can be endpoint, region, style, sse and sse-kms-key-id; credentials come "
          "from the environment");
    }
    ETCDD_ASSIGN_OR_RETURN(*field, PercentDecode(value));
  }
  if (!url->style.empty() && url->style != "path" && url->style != "virtual") {
    return BadUrl("style must be path or virtual");
  }
  const bool uses_kms = url->sse == "aws:kms" || url->sse == "aws:kms:dsse";
  if (!url->sse.empty() && url->sse != "AES256" && !uses_kms) {
    return BadUrl("sse must be AES256, aws:kms or aws:kms:dsse");
  }
  if (!url->sse_kms_key_id.empty() && (!uses_kms || !IsMadeOf(url->sse_kms_key_id, ":/-_."))) {
    return BadUrl("sse-kms-key-id needs sse=aws:kms, and must be a key's ID, alias or ARN");
  }
  return absl::OkStatus();
}

absl::StatusOr<StoreUrl> ParseS3Url(std::string_view rest) {
  if (rest.find('@') != rest.npos) {
    return BadUrl(
        "it must hold no user or password; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and "
        "write %40 for an @ in the prefix");
  }
  StoreUrl url;
  url.kind = StoreUrl::Kind::kS3;
  std::string_view place = TakeUntil("?", &rest);
  url.bucket = TakeUntil("/", &place);
  if (url.bucket.empty() || url.bucket[0] == '.' || !IsMadeOf(url.bucket, ".-_")) {
    return BadUrl("s3:// must be followed by a bucket's name; name a server with ?endpoint=URL");
  }
  if (place.find_first_of("&#") != place.npos) return BadUrl("parameters begin with ?");
  ETCDD_ASSIGN_OR_RETURN(const std::string prefix, PercentDecode(place));
  for (const absl::string_view part : absl::StrSplit(prefix, '/', absl::SkipEmpty())) {
    if (part == "." || part == "..") return BadUrl("the prefix must have no part . or ..");
    absl::StrAppend(&url.path, part, "/");
  }
  ETCDD_RETURN_IF_ERROR(ParseParameters(rest, &url));
  return url;
}

}  // namespace

std::string StoreUrl::Description() const {
  if (kind == Kind::kDirectory) return "file://" + Printable(path);
  std::string place = bucket + "/" + path;
  place.pop_back();
  return "s3://" + Printable(place);
}

absl::StatusOr<StoreUrl> ParseStoreUrl(std::string_view url) {
  const std::string_view scheme = url.find("://") == url.npos ? "" : TakeUntil("://", &url);
  if (scheme == "file") return ParseDirectoryUrl(url);
  if (scheme == "s3") return ParseS3Url(url);
  return BadUrl("it must be file:///PATH or s3://BUCKET/PREFIX");
}

absl::StatusOr<Endpoint> ParseEndpoint(std::string_view url) {
  Endpoint endpoint;
  endpoint.scheme = TakeUntil("://", &url);
  endpoint.host = TakeUntil("/", &url);
  while (url.ends_with('/')) url.remove_suffix(1);
  if (!url.empty()) endpoint.path = "/" + std::string(url);
  const base::HostPort parts = base::SplitHostPort(endpoint.host, base::PortIs::kOptional);
  const std::string_view host = parts.host;
  const size_t brackets_end = host.starts_with('[') ? host.find(']') : 0;
  if ((endpoint.scheme != "http" && endpoint.scheme != "https") || host.empty() ||
      !IsMadeOf(host, ".-_:[]") || host.find(':', brackets_end) != host.npos ||
      !IsMadeOf(endpoint.path, "/.-_~") || parts.port == "" || !parts.PortHasOnlyDigits()) {
    return absl::InvalidArgumentError(
        "an endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without user or password");
  }
  if (parts.port == (endpoint.scheme == "http" ? "80" : "443")) endpoint.host.resize(host.size());
  return endpoint;
}

std::string RedactUrl(std::string_view url) {
  // A secret may hold any character, so no part of a bad URL is safe to show.
  const absl::StatusOr<StoreUrl> parsed = ParseStoreUrl(url);
  if (!parsed.ok()) return url.empty() ? "" : "(a bad URL)";
  return parsed->Description();
}

}  // namespace etcdd::objects
