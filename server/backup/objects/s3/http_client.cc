#include "server/backup/objects/s3/http_client.h"

#include <curl/curl.h>
#include <dlfcn.h>

#include <system_error>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/messages.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "server/base/text/host_port.h"

namespace etcdd::objects {

// NOLINTBEGIN(bugprone-macro-parentheses): the argument is the name of a declaration.
#define ETCDD_CURL_FUNCTION(name) \
  decltype(&curl_##name) name = reinterpret_cast<decltype(name)>(Find("curl_" #name))
// NOLINTEND(bugprone-macro-parentheses)

// The functions of the loaded library.
struct Curl {
  // Nothing is looked up after the first failure, so dlerror() tells of that one.
  void* Find(const char* name) { return last = last == nullptr ? nullptr : dlsym(library, name); }

  void* library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
  void* last = library;  // null: something is missing
  ETCDD_CURL_FUNCTION(global_init);
  ETCDD_CURL_FUNCTION(easy_init);
  ETCDD_CURL_FUNCTION(easy_reset);
  ETCDD_CURL_FUNCTION(easy_setopt);
  ETCDD_CURL_FUNCTION(easy_getinfo);
  ETCDD_CURL_FUNCTION(easy_strerror);
  ETCDD_CURL_FUNCTION(easy_cleanup);
  ETCDD_CURL_FUNCTION(multi_init);
  ETCDD_CURL_FUNCTION(multi_add_handle);
  ETCDD_CURL_FUNCTION(multi_perform);
  ETCDD_CURL_FUNCTION(multi_poll);
  ETCDD_CURL_FUNCTION(multi_info_read);
  ETCDD_CURL_FUNCTION(multi_remove_handle);
  ETCDD_CURL_FUNCTION(multi_cleanup);
  ETCDD_CURL_FUNCTION(slist_append);
  ETCDD_CURL_FUNCTION(slist_free_all);
};

namespace {

constexpr size_t kAnswerBytesMax = size_t{16} << 20;
constexpr int kCancelPollMilliseconds = 50;

absl::StatusOr<Curl> LoadCurl() {
  Curl curl;
  if (curl.last == nullptr) {
    return absl::FailedPreconditionError(
        absl::StrCat("S3 needs libcurl; install the package libcurl4 and start again: ",
                     absl::NullSafeStringView(dlerror())));
  }
  if (curl.global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
    return absl::FailedPreconditionError("libcurl cannot start");
  }
  return curl;
}

const absl::StatusOr<Curl>& TheCurl() {
  static const auto* const curl = new absl::StatusOr<Curl>(LoadCurl());  // calls outlive main
  return *curl;
}

bool IsLoopback(std::string_view host) {
  const std::string name(base::SplitHostPort(host, base::PortIs::kOptional).host);
  return host.starts_with("127.") || host.starts_with("[::1]") ||
         ("." + name).ends_with(".localhost");
}

size_t TakeBody(char* bytes, size_t, size_t size, void* to) {
  std::string& body = static_cast<HttpAnswer*>(to)->body;
  if (size > kAnswerBytesMax - body.size()) return 0;
  body.append(bytes, size);
  return size;
}

// libcurl limits the size of the headers.
size_t TakeHeader(char* bytes, size_t, size_t size, void* to) {
  const absl::string_view line(bytes, size);
  if (const size_t colon = line.find(':'); colon != line.npos) {
    static_cast<HttpAnswer*>(to)->headers[absl::AsciiStrToLower(line.substr(0, colon))] =
        std::string(absl::StripAsciiWhitespace(line.substr(colon + 1)));
  }
  return size;
}

}  // namespace

// One request at a time. libcurl's interface for many is the one that can be interrupted.
class HttpClient::Connection {
 public:
  Connection(const Curl& curl, const HttpClient* client)
      : curl_(curl), client_(client), multi_(curl.multi_init()), easy_(curl.easy_init()) {
    ETCDD_CHECK(multi_ != nullptr && easy_ != nullptr);
  }
  ~Connection() {
    curl_.easy_cleanup(easy_);
    curl_.multi_cleanup(multi_);
  }
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  absl::StatusOr<HttpAnswer> Send(const HttpRequest& request) {
    HttpAnswer answer;
    curl_slist* headers = curl_.slist_append(nullptr, "Expect:");
    for (const auto& [name, value] : request.headers) {
      headers = curl_.slist_append(headers, absl::StrCat(name, ": ", value).c_str());
    }
    const absl::Cleanup finish = [&] {
      curl_.multi_remove_handle(multi_, easy_);
      curl_.easy_reset(easy_);
      curl_.slist_free_all(headers);
    };
    Configure(request, headers, &answer);
    if (curl_.multi_add_handle(multi_, easy_) != CURLM_OK) return Explain(CURLE_FAILED_INIT);
    ETCDD_RETURN_IF_ERROR(AwaitEnd(answer, request.time_max));
    answer.status = static_cast<int>(Info<long>(CURLINFO_RESPONSE_CODE));
    return answer;
  }

 private:
  template <typename Value>
  void Set(CURLoption option, Value value) {
    curl_.easy_setopt(easy_, option, value);
  }

  template <typename Value>
  Value Info(CURLINFO which) const {
    Value value = 0;
    curl_.easy_getinfo(easy_, which, &value);
    return value;
  }

  void Configure(const HttpRequest& request, curl_slist* headers, HttpAnswer* answer) {
    Set(CURLOPT_URL, (request.endpoint.ToString() + request.target).c_str());
    Set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
    Set(CURLOPT_HTTPHEADER, headers);
    if (request.method == "PUT" || request.method == "POST") {
      Set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
      Set(CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
    }
    Set(CURLOPT_WRITEFUNCTION, &TakeBody);
    Set(CURLOPT_WRITEDATA, answer);
    Set(CURLOPT_HEADERFUNCTION, &TakeHeader);
    Set(CURLOPT_HEADERDATA, answer);
    Set(CURLOPT_ERRORBUFFER, details_);
    Set(CURLOPT_USERAGENT, "etcdd");
    Set(CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));
    Set(CURLOPT_SSLVERSION, static_cast<long>(CURL_SSLVERSION_TLSv1_2));
    Set(CURLOPT_PATH_AS_IS, 1L);
    Set(CURLOPT_NOSIGNAL, 1L);
    // As in Go, whose tools share HTTPS_PROXY with this one.
    if (!request.may_use_proxy || IsLoopback(request.endpoint.host)) Set(CURLOPT_PROXY, "");
    if (!client_->ca_file_.empty()) {
      Set(CURLOPT_CAINFO, client_->ca_file_.c_str());
      Set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
    }
  }

  absl::Status AwaitEnd(const HttpAnswer& answer, absl::Duration time_max) {
    const absl::Duration begun = client_->clock_->Monotonic();
    absl::Duration moved_at = begun;
    size_t moved = 0;
    while (!client_->cancelled_.HasBeenNotified()) {
      int count = 0;
      if (curl_.multi_perform(multi_, &count) != CURLM_OK) return Explain(CURLE_FAILED_INIT);
      if (const CURLMsg* const end = curl_.multi_info_read(multi_, &count)) {
        return Explain(end->data.result);
      }
      const absl::Duration now = client_->clock_->Monotonic();
      const size_t bytes =
          answer.body.size() + static_cast<size_t>(Info<curl_off_t>(CURLINFO_SIZE_UPLOAD_T));
      if (std::exchange(moved, bytes) != bytes) moved_at = now;
      if (now - moved_at > client_->stall_timeout_ || now - begun > time_max) {
        return absl::UnavailableError(
            absl::StrCat("no complete answer after ", absl::ToInt64Seconds(now - begun), " s"));
      }
      curl_.multi_poll(multi_, nullptr, 0, kCancelPollMilliseconds, nullptr);
    }
    return CancelledCall();
  }

  // libcurl's details are shown for certificates alone: others may quote a proxy's password.
  absl::Status Explain(CURLcode code) const {
    if (code == CURLE_OK) return absl::OkStatus();
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE) {
      return absl::FailedPreconditionError(absl::StrCat(
          Printable(details_), "; AWS_CA_BUNDLE can name a file with the authority's certificate"));
    }
    if (code == CURLE_WRITE_ERROR) {
      return absl::UnavailableError(
          absl::StrCat("the answer has more than ", kAnswerBytesMax, " bytes"));
    }
    if (const long status = Info<long>(CURLINFO_HTTP_CONNECTCODE); status >= 300) {
      return absl::UnavailableError(absl::StrCat("the proxy has refused with status ", status,
                                                 "; check HTTPS_PROXY and NO_PROXY"));
    }
    std::string text = curl_.easy_strerror(code);
    if (const auto error = static_cast<int>(Info<long>(CURLINFO_OS_ERRNO));
        code == CURLE_COULDNT_CONNECT && error != 0) {
      absl::StrAppend(&text, ": ", std::system_category().message(error));
    }
    return absl::UnavailableError(text);
  }

  const Curl& curl_;
  const HttpClient* const client_;
  CURLM* const multi_;
  CURL* const easy_;
  char details_[CURL_ERROR_SIZE] = {};
};

HttpClient::HttpClient(const base::Clock* clock, std::string ca_file, absl::Duration stall_timeout)
    : clock_(clock), ca_file_(std::move(ca_file)), stall_timeout_(stall_timeout) {}

HttpClient::~HttpClient() = default;

absl::StatusOr<HttpAnswer> HttpClient::Send(const HttpRequest& request) {
  ETCDD_RETURN_IF_ERROR(TheCurl().status());
  std::unique_ptr<Connection> connection;
  {
    const absl::MutexLock lock(&mu_);
    if (!idle_.empty()) {
      connection = std::move(idle_.back());
      idle_.pop_back();
    }
  }
  if (connection == nullptr) connection = std::make_unique<Connection>(*TheCurl(), this);
  absl::StatusOr<HttpAnswer> answer = connection->Send(request);
  // After a failure the next request looks the name up anew, and may reach another server.
  if (!answer.ok()) return Within(request.endpoint.ToString(), answer.status());
  if (answer->status < 500) {
    const absl::MutexLock lock(&mu_);
    idle_.push_back(std::move(connection));
  }
  return answer;
}

void HttpClient::Cancel() {
  const absl::MutexLock lock(&mu_);
  if (!cancelled_.HasBeenNotified()) cancelled_.Notify();
}

absl::Status HttpClient::Pause(absl::Duration time) {
  return cancelled_.WaitForNotificationWithTimeout(time) ? CancelledCall() : absl::OkStatus();
}

}  // namespace etcdd::objects
