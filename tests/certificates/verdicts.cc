// etcdd's end of the handshakes of go/main.go: `certificate_verdicts FOLDER`.
//
// It answers each line of input with a line:
//  - "accept", "dial HOST": it trusts FOLDER/trusted.pem, connects to FOLDER/socket and shakes
//  hands
//    as a member does. Answer: "taken NAME" or "refused REASON", the second word in hexadecimal.
//  - "decode": whether OpenSSL can decode FOLDER/shown.pem, its first key and FOLDER/trusted.pem.
//    Answer: "yes" or "no".

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <iostream>
#include <iterator>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/strip.h"
#include "server/base/check.h"
#include "server/base/file_system.h"
#include "server/base/text/pem.h"
#include "server/net/tls/tls_stream.h"

namespace etcdd::net {
namespace {

struct Verdict {
  bool taken = false;
  std::string text;
};

int ConnectedSocket(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  ETCDD_CHECK(path.size() < sizeof address.sun_path);
  path.copy(address.sun_path, path.size());
  const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  ETCDD_CHECK(::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
  return fd;
}

Verdict ShakeHands(std::unique_ptr<ByteStream> stream) {
  for (;;) {
    char byte = 0;
    size_t count = 0;
    const IoResult result = stream->Read(&byte, 1, &count);
    if (stream->ready()) return {true, std::string(stream->peer_common_name())};
    if (result != IoResult::kWouldBlock) return {false, stream->error_text()};
    pollfd input{stream->fd(), POLLIN, 0};
    ETCDD_CHECK(::poll(&input, 1, 60'000) == 1);
  }
}

Verdict Judge(base::FileSystem* fs, const std::string& folder, absl::string_view command) {
  const int fd = ConnectedSocket(folder + "/socket");
  const auto cannot_start = [fd](const absl::Status& status) {
    ::close(fd);
    return Verdict{false, status.ToString()};
  };
  TlsConfig config;
  config.trusted_ca_file = folder + "/trusted.pem";
  if (absl::ConsumePrefix(&command, "dial ")) {
    const auto context = TlsClientContext::Create(fs, config);
    if (!context.ok()) return cannot_start(context.status());
    return ShakeHands(NewTlsClientStream(fd, context->get(), std::string(command)));
  }
  config.cert_file = config.key_file = folder + "/own.pem";
  const auto context = TlsServerContext::Create(fs, config);
  if (!context.ok()) return cannot_start(context.status());
  return ShakeHands(NewTlsServerStream(fd, context->get(), ""));
}

// Null for each that OpenSSL cannot decode.
std::vector<X509Ptr> Decoded(const std::string& path) {
  std::ifstream file(path);
  const std::string text(std::istreambuf_iterator<char>(file), {});
  std::vector<X509Ptr> all;
  for (const base::PemBlock& block : base::DecodePem(text)) {
    const auto* begin = reinterpret_cast<const unsigned char*>(block.bytes.data());
    const auto* next = begin;
    all.emplace_back(d2i_X509(nullptr, &next, static_cast<long>(block.bytes.size())));
    if (next != begin + block.bytes.size()) all.back().reset();
  }
  return all;
}

bool OpensslDecodes(const std::string& folder) {
  const std::vector<X509Ptr> shown = Decoded(folder + "/shown.pem");
  const std::vector<X509Ptr> trusted = Decoded(folder + "/trusted.pem");
  return std::count(shown.begin(), shown.end(), nullptr) == 0 &&
         std::count(trusted.begin(), trusted.end(), nullptr) == 0 &&
         X509_get0_pubkey(shown[0].get()) != nullptr;
}

}  // namespace
}  // namespace etcdd::net

int main(int argc, char** argv) {
  ETCDD_CHECK(argc == 2);
  const auto fs = etcdd::base::NewPosixFileSystem();
  for (std::string command; std::getline(std::cin, command);) {
    if (command == "decode") {
      std::cout << (etcdd::net::OpensslDecodes(argv[1]) ? "yes" : "no") << std::endl;
      continue;
    }
    const etcdd::net::Verdict verdict = etcdd::net::Judge(fs.get(), argv[1], command);
    std::cout << (verdict.taken ? "taken " : "refused ") << absl::BytesToHexString(verdict.text)
              << std::endl;
  }
}
