#include "server/backup/objects/s3/documents.h"

#include <pugixml.hpp>
#include <sstream>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"
#include "server/base/json.h"
#include "server/base/text/typed_text.h"

namespace etcdd::objects {
namespace {

absl::Status BrokenDocument(const char* name) {
  return absl::UnavailableError(absl::StrCat("the answer is no complete ", name));
}

// Empty when the text is not XML.
pugi::xml_node LoadXml(std::string_view xml, pugi::xml_document* document) {
  const bool loaded =
      document->load_buffer(xml.data(), xml.size(), pugi::parse_default, pugi::encoding_utf8);
  return loaded ? document->root() : pugi::xml_node();
}

bool ReadTime(const char* text, absl::Time* time) {
  return absl::ParseTime(absl::RFC3339_full, text, time, nullptr);
}

// Whether more pages follow. Nothing when the page does not say.
std::optional<bool> IsTruncated(pugi::xml_node page) {
  bool truncated = false;
  if (!absl::SimpleAtob(page.child_value("IsTruncated"), &truncated)) return std::nullopt;
  return truncated;
}

// What follows the sign in a line of the shared file. A key may hold "#" or ";", so a comment
// begins only after a blank.
std::string SharedFileValue(absl::string_view text) {
  text = absl::StripAsciiWhitespace(text);
  for (const char* comment : {" #", " ;", "\t#", "\t;"}) text = text.substr(0, text.find(comment));
  text = absl::StripAsciiWhitespace(text);
  const bool quoted =
      text.size() >= 2 && text.front() == text.back() && (text[0] == '"' || text[0] == '\'');
  return std::string(quoted ? text.substr(1, text.size() - 2) : text);
}

}  // namespace

std::optional<ServiceError> ParseServiceError(std::string_view xml) {
  pugi::xml_document document;
  const pugi::xml_node root = LoadXml(xml, &document);
  pugi::xml_node error = root.child("Error");
  if (error.empty()) error = root.child("ErrorResponse").child("Error");
  if (error.empty()) return std::nullopt;
  return ServiceError{error.child_value("Code"), error.child_value("Message")};
}

absl::StatusOr<ObjectPage> ParseObjectPage(std::string_view xml) {
  constexpr const char* kName = "ListBucketResult";
  pugi::xml_document document;
  const pugi::xml_node result = LoadXml(xml, &document).child(kName);
  const std::optional<bool> truncated = IsTruncated(result);
  const std::string token = result.child_value("NextContinuationToken");
  if (!truncated.has_value() || (*truncated && token.empty())) return BrokenDocument(kName);
  ObjectPage page;
  if (*truncated) page.next = {{"continuation-token", token}};
  for (const pugi::xml_node entry : result.children("Contents")) {
    ObjectInfo& object = page.objects.emplace_back();
    object.name = entry.child_value("Key");
    if (entry.child("Key").empty() || !absl::SimpleAtoi(entry.child_value("Size"), &object.size)) {
      return BrokenDocument(kName);
    }
  }
  return page;
}

absl::StatusOr<UploadPage> ParseUploadPage(std::string_view xml) {
  constexpr const char* kName = "ListMultipartUploadsResult";
  pugi::xml_document document;
  const pugi::xml_node result = LoadXml(xml, &document).child(kName);
  const std::optional<bool> truncated = IsTruncated(result);
  if (!truncated.has_value()) return BrokenDocument(kName);
  UploadPage page;
  if (*truncated) {
    page.next = {{"key-marker", result.child_value("NextKeyMarker")},
                 {"upload-id-marker", result.child_value("NextUploadIdMarker")}};
  }
  for (const pugi::xml_node entry : result.children("Upload")) {
    UploadPage::Upload& upload = page.uploads.emplace_back();
    upload.key = entry.child_value("Key");
    upload.id = entry.child_value("UploadId");
    // Without an id, the request that aborts an upload could delete the object.
    if (upload.id.empty() || !ReadTime(entry.child_value("Initiated"), &upload.begun)) {
      return BrokenDocument(kName);
    }
  }
  return page;
}

absl::StatusOr<std::string> ParseUploadId(std::string_view xml) {
  constexpr const char* kName = "InitiateMultipartUploadResult";
  pugi::xml_document document;
  std::string id = LoadXml(xml, &document).child(kName).child_value("UploadId");
  if (id.empty()) return BrokenDocument(kName);
  return id;
}

std::string CompletionRequest(const std::vector<std::string>& etags) {
  pugi::xml_document document;
  pugi::xml_node list = document.append_child("CompleteMultipartUpload");
  list.append_attribute("xmlns") = "http://s3.amazonaws.com/doc/2006-03-01/";
  unsigned number = 0;
  for (const std::string& etag : etags) {
    pugi::xml_node part = list.append_child("Part");
    part.append_child("PartNumber").text() = ++number;
    part.append_child("ETag").text() = etag.c_str();
  }
  std::ostringstream text;
  document.save(text, "", pugi::format_raw);
  return text.str();
}

absl::Status CheckCompletion(std::string_view xml) {
  constexpr const char* kName = "CompleteMultipartUploadResult";
  pugi::xml_document document;
  return LoadXml(xml, &document).child(kName).empty() ? BrokenDocument(kName) : absl::OkStatus();
}

absl::StatusOr<TemporaryCredentials> ParseAssumedRole(std::string_view xml) {
  constexpr const char* kName = "AssumeRoleWithWebIdentityResponse";
  pugi::xml_document document;
  const pugi::xml_node given = LoadXml(xml, &document)
                                   .child(kName)
                                   .child("AssumeRoleWithWebIdentityResult")
                                   .child("Credentials");
  TemporaryCredentials role;
  role.credentials = {given.child_value("AccessKeyId"), given.child_value("SecretAccessKey"),
                      given.child_value("SessionToken")};
  if (role.credentials.access_key.empty() || role.credentials.secret_key.empty() ||
      !ReadTime(given.child_value("Expiration"), &role.end)) {
    return BrokenDocument(kName);
  }
  return role;
}

absl::StatusOr<TemporaryCredentials> ParseRoleJson(std::string_view json) {
  const auto object = base::ParseJson(json);
  const auto field = [&object](const char* name) {
    const auto found = object.find(name);
    return found != object.end() && found->is_string() ? found->get<std::string>() : "";
  };
  if (field("Code") == "AssumeRoleUnauthorizedAccess") {
    return absl::PermissionDeniedError("EC2 may not assume the role; check its trust policy");
  }
  TemporaryCredentials role;
  role.credentials = {field("AccessKeyId"), field("SecretAccessKey"), field("Token")};
  if (role.credentials.access_key.empty() || role.credentials.secret_key.empty() ||
      !ReadTime(field("Expiration").c_str(), &role.end)) {
    return BrokenDocument("set of credentials");
  }
  return role;
}

Credentials ParseSharedFile(std::string_view text, std::string_view profile) {
  Credentials credentials;
  bool inside = false;
  const std::string plain = base::WithoutByteOrderMark(text);
  for (absl::string_view line : absl::StrSplit(plain, '\n')) {
    line = absl::StripAsciiWhitespace(line);
    if (!line.empty() && line[0] == '[') {
      inside = absl::StripAsciiWhitespace(line.substr(1, line.find(']') - 1)) == Abseil(profile);
    }
    const size_t sign = line.find_first_of("=:");
    if (!inside || sign == line.npos) continue;
    const std::string name =
        absl::AsciiStrToLower(absl::StripAsciiWhitespace(line.substr(0, sign)));
    const std::string value = SharedFileValue(line.substr(sign + 1));
    if (name == "aws_access_key_id") credentials.access_key = value;
    if (name == "aws_secret_access_key") credentials.secret_key = value;
    const bool is_older_name = name == "aws_security_token" && credentials.session_token.empty();
    if (name == "aws_session_token" || is_older_name) credentials.session_token = value;
  }
  return credentials;
}

}  // namespace etcdd::objects
