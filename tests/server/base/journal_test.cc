#include "server/base/log/journal.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <string>

#include "gtest/gtest.h"
#include "server/base/check.h"
#include "tests/support/temp_dir.h"

namespace etcdd::base {
namespace {

TEST(Journal, LinesArriveWithTheirPriority) {
  const testing::TempDir directory;
  const std::string path = directory.Path("socket");
  EXPECT_EQ(Journal::Connect(path), nullptr);  // nobody listens yet
  const int listener = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  ETCDD_CHECK(path.size() < sizeof address.sun_path);
  path.copy(address.sun_path, path.size());
  ETCDD_CHECK(::bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0);

  const auto journal = Journal::Connect(path);
  ASSERT_NE(journal, nullptr);
  EXPECT_TRUE(journal->Send(4, "{\"level\":\"warn\"}"));
  char received[200];
  const ssize_t size = ::recv(listener, received, sizeof received, 0);
  ASSERT_GT(size, 0);
  EXPECT_EQ(std::string(received, static_cast<size_t>(size)),
            "PRIORITY=4\nSYSLOG_IDENTIFIER=etcdd\nMESSAGE={\"level\":\"warn\"}\n");
  ::close(listener);
  EXPECT_FALSE(journal->Send(4, "lost"));
}

}  // namespace
}  // namespace etcdd::base
