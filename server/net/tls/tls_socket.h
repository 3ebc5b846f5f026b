#pragma once

// The socket under TLS. A record that was made must be sent, so this keeps what the kernel does not
// take.
//
// One thread at a time.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "server/base/disk/descriptor.h"
#include "server/net/byte_stream.h"
#include "server/net/tls/openssl.h"

namespace etcdd::net {

class TlsSocket {
 public:
  // Takes ownership of a non-blocking socket.
  explicit TlsSocket(int fd);

  // A BIO on this socket, which it must not outlive. What it writes waits for Flush.
  BIO* NewBio();
  // The BIO appends to `batch` instead, until this is called with null.
  void CollectIn(std::string* batch) { batch_ = batch; }
  // The BIO reads at most `bytes` more, and then asks to retry. Forgets drained().
  void LimitBioInput(size_t bytes) {
    bio_input_left_ = bytes;
    drained_ = false;
  }
  bool bio_input_at_limit() const { return bio_input_left_ == 0; }

  // As ByteStream::Read.
  IoResult Receive(char* into, size_t capacity, size_t* count);
  // Sends `records` behind what waits. kWouldBlock: the rest waits here. With `more` the caller
  // sends again at once, so the kernel may hold back a short segment.
  IoResult Send(std::string_view records, bool more = false);
  // Sends what waits. kOk: nothing waits any more.
  IoResult Flush();

  bool holds_output() const { return !waiting_.empty(); }
  size_t output_bytes() const { return waiting_.size(); }
  bool drained() const { return drained_; }  // the last Receive took all that was there
  bool ended() const { return ended_; }
  int broken() const { return broken_; }  // errno of the socket's failure; 0: none
  int fd() const { return fd_.get(); }

 private:
  static int OnBioRead(BIO* bio, char* into, int capacity);
  static int OnBioWrite(BIO* bio, const char* bytes, int count);
  static long OnBioControl(BIO* bio, int command, long, void*);
  // Removes from `bytes` what the kernel takes.
  IoResult SendSome(std::string_view* bytes, int flags);

  const base::Descriptor fd_;
  std::string waiting_;  // records; the first sent_ bytes are with the kernel
  size_t sent_ = 0;
  std::string* batch_ = nullptr;
  size_t bio_input_left_ = SIZE_MAX;
  bool drained_ = false;
  bool ended_ = false;
  int broken_ = 0;
};

}  // namespace etcdd::net
