// What a byte costs on this machine before any work of ours: cipher, checksum, copy, socket, disk.
// `s/GB` is CPU time of the process, with the kernel's part.
//
//   TMPDIR=DIRECTORY_ON_THE_DISK floor_bench

#include <benchmark/benchmark.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstring>
#include <ctime>
#include <memory>
#include <string>

#include "server/base/check.h"
#include "server/base/crc32c.h"
#include "server/net/tls/openssl.h"
#include "tests/support/temp_dir.h"

namespace etcdd {
namespace {

constexpr size_t kRecordBytes = 16 << 10;
constexpr int64_t kInCache = 256 << 10;
constexpr int64_t kInMemory = 512 << 20;

double CpuSeconds() { return static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }

// Gives `step` the pieces of `source_bytes` in turn.
template <typename Step>
void Measure(benchmark::State& state, int64_t source_bytes, size_t piece_bytes, const Step& step) {
  const std::string source(static_cast<size_t>(source_bytes), 'x');
  size_t at = 0;
  const double began = CpuSeconds();
  for ([[maybe_unused]] auto each : state) {
    step(std::string_view(source).substr(at, piece_bytes));
    at = (at + piece_bytes) % source.size();
    benchmark::ClobberMemory();
  }
  const double bytes = static_cast<double>(state.iterations()) * static_cast<double>(piece_bytes);
  state.counters["s/GB"] = (CpuSeconds() - began) / bytes * 1e9;
}

void Seal(benchmark::State& state, const EVP_CIPHER* cipher) {
  const std::array<uint8_t, 32> key{};  // and nonce
  const std::unique_ptr<EVP_CIPHER_CTX, net::OpensslFree<EVP_CIPHER_CTX_free>> context(
      EVP_CIPHER_CTX_new());
  ETCDD_CHECK(EVP_EncryptInit_ex(context.get(), cipher, nullptr, key.data(), nullptr) == 1);
  std::array<uint8_t, kRecordBytes> out;
  Measure(state, state.range(0), kRecordBytes, [&](std::string_view piece) {
    const auto* in = reinterpret_cast<const uint8_t*>(piece.data());
    int size = 0;
    ETCDD_CHECK(EVP_EncryptInit_ex(context.get(), nullptr, nullptr, nullptr, key.data()) == 1);
    ETCDD_CHECK(EVP_EncryptUpdate(context.get(), out.data(), &size, in, kRecordBytes) == 1);
    ETCDD_CHECK(EVP_EncryptFinal_ex(context.get(), out.data(), &size) == 1);
  });
}

void Checksum(benchmark::State& state) {
  Measure(state, state.range(0), kRecordBytes,
          [](std::string_view piece) { benchmark::DoNotOptimize(base::Crc32c(0, piece)); });
}

void Copy(benchmark::State& state) {
  std::string out(kRecordBytes, '\0');
  benchmark::DoNotOptimize(out.data());
  Measure(state, state.range(0), kRecordBytes,
          [&](std::string_view piece) { std::memcpy(out.data(), piece.data(), piece.size()); });
}

// One thread sends and receives, so nobody is woken. `send_s/GB` is the time in send alone.
void Loopback(benchmark::State& state) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  auto* const name = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
  const int sender = ::socket(AF_INET, SOCK_STREAM, 0);
  ETCDD_CHECK(::bind(listener, name, size) == 0 && ::listen(listener, 1) == 0);
  ETCDD_CHECK(::getsockname(listener, name, &size) == 0 && ::connect(sender, name, size) == 0);
  const int receiver = ::accept(listener, nullptr, nullptr);
  const int on = 1;
  ::setsockopt(sender, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  std::string in(static_cast<size_t>(state.range(0)), '\0');
  std::chrono::duration<double> sending{};
  Measure(state, state.range(0), in.size(), [&](std::string_view piece) {
    while (!piece.empty()) {
      const auto began = std::chrono::steady_clock::now();
      const ssize_t sent = ::send(sender, piece.data(), piece.size(), MSG_DONTWAIT);
      sending += std::chrono::steady_clock::now() - began;
      ETCDD_CHECK(sent > 0);
      ETCDD_CHECK(::recv(receiver, in.data(), static_cast<size_t>(sent), MSG_WAITALL) == sent);
      piece.remove_prefix(static_cast<size_t>(sent));
    }
  });
  state.counters["send_s/GB"] =
      sending.count() / static_cast<double>(state.iterations() * state.range(0)) * 1e9;
  for (const int fd : {listener, sender, receiver}) ::close(fd);
}

// As a WAL does: files of 64 MiB with their space reserved, each written once.
void WriteAndSync(benchmark::State& state) {
  constexpr off_t kFileBytes = 64 << 20;
  const testing::TempDir directory;
  const std::string path = directory.Path("log");
  int fd = -1;
  off_t written = kFileBytes;
  Measure(state, state.range(0), static_cast<size_t>(state.range(0)), [&](std::string_view piece) {
    if (written >= kFileBytes) {
      if (fd >= 0) ::close(fd);
      fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC, 0600);
      ETCDD_CHECK(::posix_fallocate(fd, 0, kFileBytes) == 0);
      written = 0;
    }
    ETCDD_CHECK(::write(fd, piece.data(), piece.size()) == state.range(0));
    ETCDD_CHECK(::fdatasync(fd) == 0);
    written += state.range(0);
  });
  ::close(fd);
}

BENCHMARK_CAPTURE(Seal, aes128, EVP_aes_128_gcm())->Arg(kInCache)->Arg(kInMemory);
BENCHMARK_CAPTURE(Seal, aes256, EVP_aes_256_gcm())->Arg(kInCache);
BENCHMARK_CAPTURE(Seal, chacha20, EVP_chacha20_poly1305())->Arg(kInCache);
BENCHMARK(Checksum)->Arg(kInCache)->Arg(kInMemory);
BENCHMARK(Copy)->Arg(kInCache)->Arg(kInMemory);
BENCHMARK(Loopback)->Arg(10 << 10)->Arg(64 << 10)->Arg(128 << 10)->Arg(256 << 10)->Arg(512 << 10);
BENCHMARK(WriteAndSync)->Arg(64 << 10)->Arg(1 << 20)->UseRealTime();

}  // namespace
}  // namespace etcdd

BENCHMARK_MAIN();
