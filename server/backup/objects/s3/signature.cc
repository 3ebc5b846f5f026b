#include "server/backup/objects/s3/signature.h"

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/digests.h"
#include "server/base/text/percent.h"

namespace etcdd::objects {
namespace {

std::string PercentEncode(std::string_view text, std::string_view kept) {
  return base::PercentEncode(text,
                             [kept](char c) { return IsMadeOf(std::string_view(&c, 1), kept); });
}

std::string HexSha256(std::string_view bytes) { return absl::BytesToHexString(Sha256(bytes)); }

}  // namespace

std::string EncodePath(std::string_view path) { return PercentEncode(path, "-._~/"); }
std::string EncodeValue(std::string_view value) { return PercentEncode(value, "-._~"); }

std::string EncodeQuery(const Query& query) {
  std::string encoded;
  for (const auto& [name, value] : query) {
    absl::StrAppend(&encoded, encoded.empty() ? "" : "&", name, "=", EncodeValue(value));
  }
  return encoded;
}

void Sign(const Credentials& credentials, const std::string& region, absl::Time now,
          HttpRequest* request) {
  const std::string moment = absl::FormatTime("%Y%m%dT%H%M%SZ", now, absl::UTCTimeZone());
  const std::string day = moment.substr(0, 8);
  const std::string body_hash = HexSha256(request->body);
  HttpHeaders& headers = request->headers;
  headers["host"] = request->endpoint.host;
  headers["x-amz-date"] = moment;
  headers["x-amz-content-sha256"] = body_hash;
  if (!credentials.session_token.empty()) {
    headers["x-amz-security-token"] = credentials.session_token;
  }

  std::string names;
  std::string lines;
  for (const auto& [name, value] : headers) {
    absl::StrAppend(&names, names.empty() ? "" : ";", name);
    absl::StrAppend(&lines, name, ":", value, "\n");
  }
  const std::string& target = request->target;
  const size_t mark = target.find('?');
  const std::string canonical =
      absl::StrCat(request->method, "\n", request->endpoint.path, target.substr(0, mark), "\n",
                   mark == target.npos ? "" : target.substr(mark + 1), "\n", lines, "\n", names,
                   "\n", body_hash);

  const std::string scope = absl::StrCat(day, "/", region, "/s3/aws4_request");
  std::string key = HmacSha256("AWS4" + credentials.secret_key, day);
  for (const char* part : {region.c_str(), "s3", "aws4_request"}) key = HmacSha256(key, part);
  const std::string signature = HmacSha256(
      key, absl::StrCat("AWS4-HMAC-SHA256\n", moment, "\n", scope, "\n", HexSha256(canonical)));
  headers["authorization"] =
      absl::StrCat("AWS4-HMAC-SHA256 Credential=", credentials.access_key, "/", scope,
                   ", SignedHeaders=", names, ", Signature=", absl::BytesToHexString(signature));
}

}  // namespace etcdd::objects
