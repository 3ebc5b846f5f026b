#include "server/backup/objects/s3/settings.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/messages.h"
#include "server/base/status_macros.h"

namespace etcdd::objects {
namespace {

struct Setting {
  std::string source;
  std::string value;
};

// `parameter`, or else the first of the variables that is set.
Setting FirstSet(Setting parameter, std::initializer_list<const char*> variables,
                 const Environment& environment) {
  for (const char* name : variables) {
    if (parameter.value.empty()) parameter = {name, environment(name)};
  }
  return parameter;
}

absl::StatusOr<Endpoint> EndpointOf(const Setting& given, const char* service,
                                    const std::string& region) {
  if (given.value.empty()) {
    const char* const domain = region.starts_with("cn-") ? ".amazonaws.com.cn" : ".amazonaws.com";
    return Endpoint{"https", absl::StrCat(service, ".", region, domain), ""};
  }
  absl::StatusOr<Endpoint> endpoint = ParseEndpoint(given.value);
  if (!endpoint.ok()) return Within(given.source, endpoint.status());
  return endpoint;
}

absl::StatusOr<CredentialSettings> ResolveCredentials(const Environment& environment,
                                                      const std::string& region) {
  const auto get = [&environment](const char* name, const std::string& otherwise = "") {
    // A secret that was made from a file often ends with a line break.
    const std::string value(absl::StripAsciiWhitespace(environment(name)));
    return value.empty() ? otherwise : value;
  };
  CredentialSettings settings;
  settings.fixed = {get("AWS_ACCESS_KEY_ID"), get("AWS_SECRET_ACCESS_KEY"),
                    get("AWS_SESSION_TOKEN")};
  if (settings.fixed.access_key.empty() != settings.fixed.secret_key.empty()) {
    return absl::InvalidArgumentError(
        "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither");
  }
  if (!settings.fixed.access_key.empty()) return settings;

  settings.token_file = get("AWS_WEB_IDENTITY_TOKEN_FILE");
  if (!settings.token_file.empty()) {
    settings.role = get("AWS_ROLE_ARN");
    if (settings.role.empty()) {
      return absl::InvalidArgumentError("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN");
    }
    settings.session_name = get("AWS_ROLE_SESSION_NAME", "etcdd");
    const Setting sts = FirstSet({}, {"AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"}, environment);
    ETCDD_ASSIGN_OR_RETURN(settings.sts, EndpointOf(sts, "sts", region));
    return settings;
  }

  settings.shared_file = get("AWS_SHARED_CREDENTIALS_FILE", get("HOME") + "/.aws/credentials");
  settings.profile = get("AWS_PROFILE", "default");
  return settings;
}

}  // namespace

absl::StatusOr<S3Settings> ResolveS3Settings(const StoreUrl& url, const Environment& environment) {
  S3Settings settings;
  settings.description = url.Description();
  settings.prefix = url.path;
  settings.ca_file = environment("AWS_CA_BUNDLE");

  const Setting region = FirstSet({"the parameter region", url.region},
                                  {"AWS_REGION", "AWS_DEFAULT_REGION"}, environment);
  if (!IsMadeOf(region.value, "-_")) {
    return absl::InvalidArgumentError(region.source + " must name a region, such as eu-west-1");
  }
  settings.region = region.value.empty() ? "us-east-1" : region.value;

  const Setting endpoint = FirstSet({"the parameter endpoint", url.endpoint},
                                    {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}, environment);
  ETCDD_ASSIGN_OR_RETURN(settings.bucket, EndpointOf(endpoint, "s3", settings.region));
  // A name with a dot does not fit AWS's certificate, and other servers seldom have the DNS names.
  const bool fits_host = endpoint.value.empty() && IsMadeOf(url.bucket, "-") &&
                         url.bucket == absl::AsciiStrToLower(url.bucket);
  if (url.style == "virtual" || (url.style.empty() && fits_host)) {
    settings.bucket.host.insert(0, url.bucket + ".");
  } else {
    settings.bucket.path += "/" + url.bucket;
  }

  ETCDD_ASSIGN_OR_RETURN(settings.credentials, ResolveCredentials(environment, settings.region));
  return settings;
}

}  // namespace etcdd::objects
