#include "server/process/service_manager.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "absl/base/no_destructor.h"
#include "absl/base/thread_annotations.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "server/os/detached.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kStatusDelay = absl::Seconds(3);
// systemd drops a message of more than 4 KiB.
constexpr size_t kStatusBytesMax = 2000;

// ResourceExhausted: the socket is full, and `flags` forbid to wait.
absl::Status SendToServiceManager(const std::string& message, int flags) {
  const char* const path = std::getenv("NOTIFY_SOCKET");
  if (path == nullptr || *path == '\0') return absl::OkStatus();
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const size_t length = std::strlen(path);
  if (length >= sizeof address.sun_path) {
    return absl::InvalidArgumentError(absl::StrCat("NOTIFY_SOCKET is too long: ", path));
  }
  std::memcpy(address.sun_path, path, length);
  if (address.sun_path[0] == '@') address.sun_path[0] = '\0';  // an abstract address
  const int fd = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return absl::UnavailableError(absl::StrCat("socket: ", std::strerror(errno)));
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + length);
  const ssize_t sent = ::sendto(fd, message.data(), message.size(), MSG_NOSIGNAL | flags,
                                reinterpret_cast<const sockaddr*>(&address), size);
  const int error = errno;
  ::close(fd);
  if (sent == static_cast<ssize_t>(message.size())) return absl::OkStatus();
  if (error == EAGAIN) return absl::ResourceExhaustedError("the socket is full");
  return absl::UnavailableError(absl::StrCat("sendto ", path, ": ", std::strerror(error)));
}

class ServiceStatus {
 public:
  static ServiceStatus& OfProcess() {
    static absl::NoDestructor<ServiceStatus> status;
    return *status;
  }

  void Set(std::string text) {
    const absl::MutexLock lock(&mu_);
    text_ = std::move(text);
    if (is_sending_) Send();
  }

  // It repeats, because a message is lost when the socket is full.
  void KeepSending(base::Strand* strand) {
    strand->PostAfter(kStatusDelay, [this, strand] {
      KeepSending(strand);
      const absl::MutexLock lock(&mu_);
      is_sending_ = true;
      Send();
    });
  }

 private:
  void Send() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    if (text_ != sent_ && SendToServiceManager("STATUS=" + text_, MSG_DONTWAIT).ok()) sent_ = text_;
  }

  absl::Mutex mu_;
  bool is_sending_ ABSL_GUARDED_BY(mu_) = false;
  std::string text_ ABSL_GUARDED_BY(mu_);
  std::string sent_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

void NotifyServiceManager(const std::string& message,
                          const std::function<void(const absl::Status&)>& done) {
  const absl::Status sent = SendToServiceManager(message, MSG_DONTWAIT);
  if (!absl::IsResourceExhausted(sent)) return done(sent);
  const absl::Status started =
      os::RunDetached([message, done] { done(SendToServiceManager(message, /*flags=*/0)); });
  if (!started.ok()) done(started);
}

void SetServiceStatus(std::string_view text) {
  std::string line(text.substr(0, kStatusBytesMax));
  // The text can quote a peer. After a line break, systemd would read it as a command.
  for (char& letter : line) {
    if (!absl::ascii_isprint(static_cast<unsigned char>(letter))) letter = '?';
  }
  ServiceStatus::OfProcess().Set(std::move(line));
}

std::unique_ptr<base::Strand> StartSendingServiceStatus() {
  if (std::getenv("NOTIFY_SOCKET") == nullptr) return nullptr;
  std::unique_ptr<base::Strand> strand = base::NewThreadStrand("etcdd-status");
  strand->Post([thread = strand.get()] { ServiceStatus::OfProcess().KeepSending(thread); });
  return strand;
}

}  // namespace etcdd::server
