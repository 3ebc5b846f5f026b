// `cluster restore` decides by the kinds of a build's warnings and errors.

#include "cmd/etcddutl/cluster/restore_record.h"

#include <string>
#include <vector>

#include "cmd/etcddutl/cluster/remote_shell.h"
#include "cmd/etcddutl/restore_warning.h"
#include "gtest/gtest.h"

namespace etcdd::utl::cluster {
namespace {

using Texts = std::vector<std::string>;

Texts Shown(const std::string& fields, bool knows_revision) {
  RestoreWarnings warnings;
  EXPECT_TRUE(ParseRestoredCopy(R"({"revision":5,)" + fields + "}", warnings).ok());
  Texts shown;
  for (const RestoreWarning& warning : warnings) {
    if (ConcernsUser(warning, knows_revision)) shown.push_back(warning.text);
  }
  return shown;
}

TEST(RestoreRecordTest, TheKindOfAWarningDecidesAndNotItsWords) {
  using enum RestoreWarning::Kind;
  const std::string fields = WarningsAsJsonFields({{kOldRevisionUnknown, "a"},
                                                   {kNeedsSameBump, "b"},
                                                   {kNeedsNewArchive, "c"},
                                                   {kRevisionMayRepeat, "d"},
                                                   {kUnusedFile, "new --backup-url"}});
  EXPECT_EQ(fields, R"("warnings":["a","b","c","d","new --backup-url"],"warningKinds":[)"
                    R"("old_revision_unknown","needs_same_bump","needs_new_archive",)"
                    R"("revision_may_repeat","unused_file"])");
  EXPECT_EQ(Shown(fields, /*knows_revision=*/true), (Texts{"d", "new --backup-url"}));
  EXPECT_EQ(Shown(fields, /*knows_revision=*/false), (Texts{"a", "d", "new --backup-url"}));
}

TEST(RestoreRecordTest, AWarningOfAnUnknownKindIsShown) {
  EXPECT_EQ(Shown(R"("warnings":["new --backup-url","b"],"warningKinds":["later"])",
                  /*knows_revision=*/true),
            (Texts{"new --backup-url", "b"}));
}

TEST(RestoreRecordTest, TheExitCodeTellsAShortage) {
  EXPECT_TRUE(LacksSpace(RemoteFailure(81, "Error: a")));
  EXPECT_FALSE(LacksMemory(RemoteFailure(81, "Error: not enough memory")));
  EXPECT_TRUE(LacksMemory(RemoteFailure(82, "Error: a")));
  EXPECT_FALSE(LacksSpace(RemoteFailure(1, "Error: cannot open not enough disk space")));
  EXPECT_TRUE(LacksSpace(RemoteFailure(1, "Error: write db: No space left on device")));
}

}  // namespace
}  // namespace etcdd::utl::cluster
