#include "server/backup/objects/s3/settings.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/messages.h"
#include "server/base/status_macros.h"
#include "server/base/text/host_port.h"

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

absl::StatusOr<Endpoint> GivenEndpoint(const Setting& given) {
  absl::StatusOr<Endpoint> endpoint = ParseEndpoint(given.value);
  if (!endpoint.ok()) return Within(given.source, endpoint.status());
  return endpoint;
}

// As in partitions.json of AWS's libraries. The first whose prefix fits the region counts.
struct Partition {
  const char* region_prefix;
  const char* domain;
  const char* dual_stack_domain;  // of other services than S3
};
constexpr auto kPartitions = std::to_array<Partition>({
    {"cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"},
    {"eusc-", "amazonaws.eu", "api.amazonwebservices.eu"},
    {"us-iso-", "c2s.ic.gov", "api.aws.ic.gov"},
    {"us-isob-", "sc2s.sgov.gov", "api.aws.scloud"},
    {"eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"},
    {"us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"},
    {"", "amazonaws.com", "api.aws"},
});

absl::StatusOr<bool> IsTrue(const char* variable, const Environment& environment) {
  const std::string value =
      absl::AsciiStrToLower(absl::StripAsciiWhitespace(environment(variable)));
  if (value.empty() || value == "false" || value == "true") return value == "true";
  return absl::InvalidArgumentError(absl::StrCat(variable, " must be true or false"));
}

// `service` is "s3" or "sts".
absl::StatusOr<Endpoint> EndpointOf(const Setting& given, const std::string& service,
                                    const std::string& region, const Environment& environment) {
  if (!given.value.empty()) return GivenEndpoint(given);
  ETCDD_ASSIGN_OR_RETURN(const bool uses_fips, IsTrue("AWS_USE_FIPS_ENDPOINT", environment));
  ETCDD_ASSIGN_OR_RETURN(const bool uses_dual_stack,
                         IsTrue("AWS_USE_DUALSTACK_ENDPOINT", environment));
  if (uses_fips && region.starts_with("cn-")) {
    return absl::InvalidArgumentError("AWS_USE_FIPS_ENDPOINT: S3 has no such endpoint in China");
  }
  const Partition& partition = *std::ranges::find_if(kPartitions, [&region](const Partition& one) {
    return region.starts_with(one.region_prefix);
  });
  const bool is_s3 = service == "s3";
  // In GovCloud, the usual endpoint of STS is its FIPS endpoint.
  const bool names_fips = uses_fips && (is_s3 || uses_dual_stack || !region.starts_with("us-gov-"));
  const char* const domain =
      uses_dual_stack && !is_s3 ? partition.dual_stack_domain : partition.domain;
  return Endpoint{"https",
                  absl::StrCat(service, names_fips ? "-fips" : "",
                               uses_dual_stack && is_s3 ? ".dualstack." : ".", region, ".", domain),
                  ""};
}

// As in AWS's libraries, a token travels without TLS only to this machine or to AWS's agents.
bool MayGetToken(const Endpoint& endpoint) {
  const std::string_view name = base::SplitHostPort(endpoint.host, base::PortIs::kOptional).host;
  return endpoint.scheme == "https" || name == "localhost" || name == "[::1]" ||
         (name.starts_with("127.") && name.find_first_not_of("0123456789.") == name.npos) ||
         name == "169.254.170.2" || name == "169.254.170.23" || name == "[fd00:ec2::23]";
}

absl::StatusOr<RoleService> ContainerService(const std::string& url, const Environment& get) {
  RoleService service;
  service.kind = RoleService::Kind::kContainer;
  const size_t path = url.find('/', std::string_view("https://").size());
  ETCDD_ASSIGN_OR_RETURN(service.endpoint, ParseEndpoint(url.substr(0, path)));
  service.target = path == url.npos ? "/" : url.substr(path);
  if (!MayGetToken(service.endpoint)) {
    return absl::InvalidArgumentError(
        "it must use https, or name loopback or the agent of ECS or EKS");
  }
  service.token_file = get("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
  service.token = get("AWS_CONTAINER_AUTHORIZATION_TOKEN");
  return service;
}

// The container's agent if one is named, or else the instance's metadata service.
absl::StatusOr<RoleService> MachineService(const Environment& get) {
  Setting url = FirstSet({}, {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"}, get);
  if (!url.value.empty()) url.value.insert(0, "http://169.254.170.2");
  url = FirstSet(url, {"AWS_CONTAINER_CREDENTIALS_FULL_URI"}, get);
  if (!url.value.empty()) {
    absl::StatusOr<RoleService> service = ContainerService(url.value, get);
    if (!service.ok()) return Within(url.source, service.status());
    return service;
  }
  if (absl::EqualsIgnoreCase(get("AWS_EC2_METADATA_DISABLED"), "true")) {
    return absl::NotFoundError("AWS_EC2_METADATA_DISABLED rules out an instance profile");
  }
  url = FirstSet({}, {"AWS_EC2_METADATA_SERVICE_ENDPOINT"}, get);
  if (url.value.empty()) {
    const bool ipv6 = absl::EqualsIgnoreCase(get("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE"), "ipv6");
    url.value = ipv6 ? "http://[fd00:ec2::254]" : "http://169.254.169.254";
  }
  RoleService service;
  service.kind = RoleService::Kind::kInstance;
  ETCDD_ASSIGN_OR_RETURN(service.endpoint, GivenEndpoint(url));
  return service;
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

  RoleService web;
  web.token_file = get("AWS_WEB_IDENTITY_TOKEN_FILE");
  if (!web.token_file.empty()) {
    web.role = get("AWS_ROLE_ARN");
    if (web.role.empty()) {
      return absl::InvalidArgumentError("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN");
    }
    web.session_name = get("AWS_ROLE_SESSION_NAME", "etcdd");
    const Setting sts = FirstSet({}, {"AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"}, environment);
    ETCDD_ASSIGN_OR_RETURN(web.endpoint, EndpointOf(sts, "sts", region, environment));
    settings.service = std::move(web);
    return settings;
  }

  settings.shared_file = get("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials");
  if (settings.shared_file.starts_with("~/")) settings.shared_file.replace(0, 1, get("HOME"));
  settings.profile = get("AWS_PROFILE", "default");
  // A mistyped profile must not lead to the machine's role, which is somebody else.
  settings.service = settings.profile == "default"
                         ? MachineService(get)
                         : absl::NotFoundError("unset AWS_PROFILE to use the machine's role");
  return settings;
}

}  // namespace

absl::StatusOr<S3Settings> ResolveS3Settings(const StoreUrl& url, const Environment& environment) {
  S3Settings settings;
  settings.description = url.Description();
  settings.prefix = url.path;
  settings.ca_file = environment("AWS_CA_BUNDLE");
  if (!url.sse.empty()) settings.creation_headers["x-amz-server-side-encryption"] = url.sse;
  if (!url.sse_kms_key_id.empty()) {
    settings.creation_headers["x-amz-server-side-encryption-aws-kms-key-id"] = url.sse_kms_key_id;
  }

  const Setting region = FirstSet({"the parameter region", url.region},
                                  {"AWS_REGION", "AWS_DEFAULT_REGION"}, environment);
  if (!IsMadeOf(region.value, "-_")) {
    return absl::InvalidArgumentError(region.source + " must name a region, such as eu-west-1");
  }
  settings.region = region.value.empty() ? "us-east-1" : region.value;

  const Setting endpoint = FirstSet({"the parameter endpoint", url.endpoint},
                                    {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}, environment);
  ETCDD_ASSIGN_OR_RETURN(settings.bucket, EndpointOf(endpoint, "s3", settings.region, environment));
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
