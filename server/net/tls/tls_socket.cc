#include "server/net/tls/tls_socket.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include "server/base/check.h"

namespace etcdd::net {
namespace {

TlsSocket* SocketOf(BIO* bio) { return static_cast<TlsSocket*>(BIO_get_data(bio)); }

}  // namespace

TlsSocket::TlsSocket(int fd) : fd_(fd) { ETCDD_CHECK(fd >= 0); }

BIO* TlsSocket::NewBio() {
  static const BIO_METHOD* const kMethod = [] {
    BIO_METHOD* method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "etcdd socket");
    ETCDD_CHECK(method != nullptr);
    BIO_meth_set_read(method, OnBioRead);
    BIO_meth_set_write(method, OnBioWrite);
    BIO_meth_set_ctrl(method, OnBioControl);
    return method;
  }();
  BIO* bio = BIO_new(kMethod);
  ETCDD_CHECK(bio != nullptr);
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  return bio;
}

IoResult TlsSocket::Receive(char* into, size_t capacity, size_t* count) {
  const ssize_t got = base::Retry([&] { return ::recv(fd(), into, capacity, 0); });
  *count = got > 0 ? static_cast<size_t>(got) : 0;
  drained_ = *count < capacity;
  if (got > 0) return IoResult::kOk;
  if (got == 0) {
    ended_ = true;
    return IoResult::kClosed;
  }
  if (errno != EAGAIN) broken_ = errno;
  return broken_ == 0 ? IoResult::kWouldBlock : IoResult::kFailed;
}

IoResult TlsSocket::Send(std::string_view records, bool more) {
  if (holds_output()) {
    waiting_.append(records);
    return Flush();
  }
  const IoResult result = SendSome(&records, more ? MSG_MORE : 0);
  if (result == IoResult::kWouldBlock) waiting_ = records;
  return result;
}

IoResult TlsSocket::Flush() {
  if (!holds_output()) return IoResult::kOk;
  std::string_view rest = std::string_view(waiting_).substr(sent_);
  const IoResult result = SendSome(&rest, 0);
  sent_ = waiting_.size() - rest.size();
  if (result != IoResult::kOk) return result;
  sent_ = 0;
  std::string().swap(waiting_);
  return IoResult::kOk;
}

int TlsSocket::OnBioRead(BIO* bio, char* into, int capacity) {
  BIO_clear_retry_flags(bio);
  TlsSocket* const self = SocketOf(bio);
  const size_t wanted = std::min(static_cast<size_t>(capacity), self->bio_input_left_);
  size_t count = 0;
  const IoResult result = wanted == 0 ? IoResult::kWouldBlock : self->Receive(into, wanted, &count);
  self->bio_input_left_ -= count;
  if (result == IoResult::kWouldBlock) BIO_set_retry_read(bio);
  return result == IoResult::kOk || result == IoResult::kClosed ? static_cast<int>(count) : -1;
}

int TlsSocket::OnBioWrite(BIO* bio, const char* bytes, int count) {
  BIO_clear_retry_flags(bio);
  TlsSocket* const self = SocketOf(bio);
  std::string& records = self->batch_ != nullptr ? *self->batch_ : self->waiting_;
  records.append(bytes, static_cast<size_t>(count));
  return count;
}

long TlsSocket::OnBioControl(BIO* bio, int command, long, void*) {
  if (command == BIO_CTRL_FLUSH) return 1;
  return command == BIO_CTRL_EOF && SocketOf(bio)->ended_ ? 1 : 0;
}

IoResult TlsSocket::SendSome(std::string_view* bytes, int flags) {
  while (!bytes->empty()) {
    const ssize_t sent = ::send(fd(), bytes->data(), bytes->size(), flags | MSG_NOSIGNAL);
    if (sent >= 0) {
      bytes->remove_prefix(static_cast<size_t>(sent));
    } else if (errno == EAGAIN) {
      return IoResult::kWouldBlock;
    } else if (errno != EINTR) {
      broken_ = errno;
      return IoResult::kFailed;
    }
  }
  return IoResult::kOk;
}

}  // namespace etcdd::net
