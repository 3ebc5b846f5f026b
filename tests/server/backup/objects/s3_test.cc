// URLs, settings, signatures and documents. Nothing here sends a request; tests/e2e/stores does.

#include <gtest/gtest.h>

#include "server/backup/objects/s3/documents.h"
#include "server/backup/objects/s3/settings.h"
#include "server/backup/objects/s3/signature.h"
#include "tests/server/backup/objects/matchers.h"

namespace etcdd::objects {
namespace {

using absl::StatusCode;
using ::testing::AllOf;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::Not;
using Variables = std::map<std::string, std::string>;

absl::StatusOr<S3Settings> Resolve(const char* url, Variables variables = {}) {
  const auto parsed = ParseStoreUrl(url);
  if (!parsed.ok()) return parsed.status();
  return ResolveS3Settings(*parsed, [&variables](const char* name) { return variables[name]; });
}

std::string BucketAt(const char* url, const Variables& variables = {}) {
  return Resolve(url, variables).value().bucket.ToString();
}

TEST(StoreUrls, AreShownWithoutParameters) {
  EXPECT_EQ(RedactUrl("file:///mnt//my%20backups/"), "file:///mnt/my backups");
  EXPECT_EQ(RedactUrl("file://localhost/mnt"), "file:///mnt");
  EXPECT_EQ(RedactUrl("s3://bucket"), "s3://bucket");
  EXPECT_EQ(RedactUrl("s3://bucket/a/b/?region=r"), "s3://bucket/a/b");
}

TEST(StoreUrls, ThatAreBadAreRefusedAndNotRepeated) {
  for (const char* url : {"hush",
                          "/hush",
                          "ftp://me:hush@host",
                          "file://hush/a",
                          "file:///",
                          "file:///a?hush",
                          "file:///hush%zz",
                          "file:///hush%00",
                          "s3://",
                          "s3://me:hush@bucket",
                          "s3://me:hu/sh@b/a",
                          "s3://me:hush/a",
                          "s3://hush?x@bucket",
                          "s3://b/../hush",
                          "s3://b/a?secret_key=hush",
                          "s3://b/a?hush",
                          "s3://b/a&secret=hush",
                          "s3://b?style=hush",
                          "s3://b?region=hush/",
                          "s3://b?endpoint=hush",
                          "s3://b?endpoint=http://me:hush@host",
                          "s3://b?endpoint=http://me:hush%40host",
                          "s3://b?endpoint=http://me:hush"}) {
    const absl::Status status = Resolve(url).status();
    EXPECT_EQ(status.code(), StatusCode::kInvalidArgument) << url;
    EXPECT_THAT(status.ToString() + RedactUrl(url), Not(HasSubstr("hu"))) << url;
  }
}

TEST(S3Addresses, ComeFromTheUrlBeforeTheVariables) {
  EXPECT_EQ(BucketAt("s3://b/p"), "https://b.s3.us-east-1.amazonaws.com");
  EXPECT_EQ(BucketAt("s3://b.c", {{"AWS_DEFAULT_REGION", "r"}}), "https://s3.r.amazonaws.com/b.c");
  EXPECT_EQ(BucketAt("s3://b?style=path", {{"AWS_REGION", "cn-1"}, {"AWS_DEFAULT_REGION", "r"}}),
            "https://s3.cn-1.amazonaws.com.cn/b");
  const Variables both = {{"AWS_ENDPOINT_URL", "http://all"},
                          {"AWS_ENDPOINT_URL_S3", "https://own:443/s3/"}};
  EXPECT_EQ(BucketAt("s3://b", both), "https://own/s3/b");
  EXPECT_EQ(BucketAt("s3://b?endpoint=http://[::1]:9000", both), "http://[::1]:9000/b");
  EXPECT_EQ(BucketAt("s3://b?endpoint=http%3A%2F%2Fh:1&style=virtual"), "http://b.h:1");
}

TEST(S3Addresses, FollowTheVariablesForFipsAndDualStack) {
  const std::pair<const std::string, std::string> fips = {"AWS_USE_FIPS_ENDPOINT", "True"};
  const std::pair<const std::string, std::string> dual = {"AWS_USE_DUALSTACK_ENDPOINT", "true"};
  EXPECT_EQ(BucketAt("s3://b", {fips}), "https://b.s3-fips.us-east-1.amazonaws.com");
  EXPECT_EQ(BucketAt("s3://b", {dual}), "https://b.s3.dualstack.us-east-1.amazonaws.com");
  EXPECT_EQ(BucketAt("s3://b", {fips, dual}),
            "https://b.s3-fips.dualstack.us-east-1.amazonaws.com");
  EXPECT_EQ(BucketAt("s3://b", {{fips.first, "false"}}), "https://b.s3.us-east-1.amazonaws.com");
  EXPECT_EQ(BucketAt("s3://b?endpoint=https://own", {fips}), "https://own/b");
  EXPECT_EQ(BucketAt("s3://b?region=us-iso-east-1"), "https://b.s3.us-iso-east-1.c2s.ic.gov");
  EXPECT_FALSE(Resolve("s3://b", {{fips.first, "1"}}).ok());
  EXPECT_FALSE(Resolve("s3://b?region=cn-north-1", {fips}).ok());
}

TEST(S3Credentials, ThatAreHalfGivenAreRefused) {
  EXPECT_THAT(Resolve("s3://b", {{"AWS_ACCESS_KEY_ID", "a"}}),
              FailsWith(StatusCode::kInvalidArgument, "AWS_SECRET_ACCESS_KEY"));
  EXPECT_THAT(Resolve("s3://b", {{"AWS_WEB_IDENTITY_TOKEN_FILE", "/t"}}),
              FailsWith(StatusCode::kInvalidArgument, "AWS_ROLE_ARN"));
}

// The URL that would be asked, or why none is.
std::string RoleServiceOf(const Variables& variables) {
  const auto service = Resolve("s3://b", variables).value().credentials.service;
  return service.ok() ? service->endpoint.ToString() + service->target
                      : std::string(service.status().message());
}

TEST(S3Credentials, OfAnInstanceComeFromTheAddressesOfAws) {
  EXPECT_EQ(RoleServiceOf({}), "http://169.254.169.254");
  EXPECT_EQ(RoleServiceOf({{"AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "IPv6"}}),
            "http://[fd00:ec2::254]");
  EXPECT_EQ(RoleServiceOf({{"AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "IPv6"},
                           {"AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:1/"}}),
            "http://127.0.0.1:1");
  for (const char* yes : {"true", "True"}) {
    EXPECT_THAT(RoleServiceOf({{"AWS_EC2_METADATA_DISABLED", yes}}), HasSubstr("rules out"));
  }
}

TEST(S3Credentials, OfAContainerComeWithoutTlsOnlyFromLoopbackOrTheAgentsOfAws) {
  constexpr const char* kFull = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
  for (const char* url : {"http://169.254.170.23/v1/credentials",
                          "http://[fd00:ec2::23]/v1/credentials", "http://127.0.0.2:1/a/?b=c",
                          "http://localhost:1/", "http://[::1]:1/", "https://a.test/b"}) {
    EXPECT_EQ(RoleServiceOf({{kFull, url}}), url);
  }
  for (const char* url : {"http://hush.test/", "http://127.0.0.1.hush.test/", "hush",
                          "http://127.0.0.1:1@hush.test/", "http://169.254.170.230/hush"}) {
    EXPECT_THAT(RoleServiceOf({{kFull, url}}), AllOf(HasSubstr(kFull), Not(HasSubstr("hush"))));
  }
  EXPECT_EQ(RoleServiceOf(
                {{"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/v2/id"}, {kFull, "https://a.test/"}}),
            "http://169.254.170.2/v2/id");
}

TEST(S3Credentials, AreReadFromEachFormOfTheSharedFile) {
  const auto read = [](const std::string& text) {
    const Credentials found = ParseSharedFile(text, "p");
    return found.access_key + " " + found.secret_key + " " + found.session_token;
  };
  for (const char* text : {
           "[p]\naws_access_key_id=A\naws_secret_access_key=s=#:;\naws_session_token=t==",
           "[p]\naws_access_key_id: A\naws_secret_access_key : s=#:;\naws_security_token:t==",
           "[p] # x\naws_access_key_id = A  # x\naws_secret_access_key = s=#:;\t; x\n"
           "aws_session_token = t== ;x\n# aws_access_key_id = old\naws_security_token = old",
           "[p]\naws_access_key_id = \"A\" # x\naws_secret_access_key = 's=#:;'\n"
           "aws_session_token=\"t==\"\n[other]\naws_access_key_id = other",
           "\xef\xbb\xbf[ p ]\r\n AWS_ACCESS_KEY_ID = A\r\n AWS_SECRET_ACCESS_KEY = s=#:;\r\n"
           " AWS_SESSION_TOKEN = t==\r\n",
       }) {
    EXPECT_EQ(read(text), "A s=#:; t==") << text;
  }
  const auto settings = Resolve("s3://b", {{"HOME", "/h"}, {"AWS_SHARED_CREDENTIALS_FILE", "~/k"}});
  EXPECT_EQ(settings.value().credentials.shared_file, "/h/k");
}

TEST(S3Documents, TheCredentialsOfARoleAreWholeOrAnError) {
  const std::string json = R"({"Code": "Success", "AccessKeyId": "A", "SecretAccessKey": "s\/",
                               "Token": "t", "Expiration": "1970-01-01T00:01:00Z"})";
  EXPECT_EQ(ParseRoleJson(json).value().credentials.secret_key, "s/");
  EXPECT_EQ(ParseRoleJson(json).value().end, absl::FromUnixSeconds(60));
  for (const std::string& broken : {json.substr(0, json.size() - 1), std::string("[1]"),
                                    std::string(R"({"AccessKeyId": 1})")}) {
    EXPECT_THAT(ParseRoleJson(broken), FailsWith(StatusCode::kUnavailable, "no complete"));
  }
  EXPECT_THAT(ParseRoleJson(R"({"Code": "AssumeRoleUnauthorizedAccess"})"),
              FailsWith(StatusCode::kPermissionDenied, "trust policy"));
}

// The examples of AWS's page "Signature Calculations for the Authorization Header".
TEST(S3Signature, IsThatOfTheExamplesOfAws) {
  const auto sign = [](const std::string& target, const HttpHeaders& headers) {
    HttpRequest request{
        "GET", {"https", "examplebucket.s3.amazonaws.com", ""}, target, headers, {}};
    Sign({"AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", ""}, "us-east-1",
         absl::FromUnixSeconds(1369353600), &request);
    return request.headers["authorization"];
  };
  EXPECT_THAT(sign("/test.txt", {{"range", "bytes=0-9"}}),
              EndsWith("f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"));
  EXPECT_THAT(sign("/?" + EncodeQuery({{"lifecycle", ""}}), {}),
              EndsWith("fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"));
  EXPECT_THAT(sign("/?" + EncodeQuery({{"prefix", "J"}, {"max-keys", "2"}}), {}),
              EndsWith("34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"));
}

TEST(S3Documents, NoPartOfAListingIsAListing) {
  const std::string page =
      "<ListBucketResult xmlns=\"x\"><IsTruncated>false</IsTruncated>"
      "<Contents><Key>a&amp;b</Key><Size>3</Size></Contents></ListBucketResult>";
  EXPECT_EQ(ParseObjectPage(page).value().objects, (std::vector<ObjectInfo>{{"a&b", 3}}));
  for (size_t size = 0; size + 1 < page.size(); ++size) {
    EXPECT_FALSE(ParseObjectPage(page.substr(0, size)).ok()) << size;
  }
  for (const char* broken :
       {"<ListBucketResult/>",
        "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
        "<ListAllMyBucketsResult><IsTruncated>false</IsTruncated></ListAllMyBucketsResult>"}) {
    EXPECT_THAT(ParseObjectPage(broken), FailsWith(StatusCode::kUnavailable, "no complete"));
  }
}

}  // namespace
}  // namespace etcdd::objects
