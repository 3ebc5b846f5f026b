#include "cmd/etcddutl/help.h"

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"

namespace etcdd::utl {
namespace {

struct Situation {
  const char* purpose;
  // Each begins with its command. The list of commands shows the first example of each.
  std::vector<std::string> examples;
};

std::vector<Situation> Situations() {
  const std::string settings = " --env-file /etc/default/etcdd";
  return {
      {"find out what is wrong",
       {"doctor --env-file cluster/admin/etcdctl.env", "top --once", "du /app/", "console"}},
      {"get data back",
       {"undo --prefix /app/ --revision 41 --dry-run", "restore --time -10m --dry-run" + settings}},
      {"recover from a lost quorum or a corrupt member",
       {"failover --dry-run" + settings, "check /var/lib/etcdd", "set-aside" + settings,
        "salvage /var/lib/etcdd --to saved.etcd"}},
      {"manage backups",
       {"backup list" + settings, "backup verify" + settings,
        "backup prune --retention 1d --dry-run" + settings, "backup lost-writes" + settings,
        "backup accept-loss --dry-run" + settings,
        "backup delete-timeline --timeline NAME --dry-run" + settings,
        "backup restore --to-file restored.db" + settings, "snapshot status backup.db",
        "snapshot restore backup.db --data-dir new.etcd", "snapshot export backup.db" + settings}},
      {"set up or change a cluster",
       {"init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3", "init add m4=10.0.0.4", "init remove m4",
        "init client app", "init renew", "init revoke app", "init rotate trust", "init rebuild",
        "init verify --dir m1", "cluster apply --package etcdd_*.deb", "cluster status",
        "cluster restore --time -10m", "resize --members m1=PEER_URL,m2=PEER_URL,m3=PEER_URL",
        "quota set /app/ --bytes 1GiB", "quota list", "quota remove /app/"}},
      {"migrate from etcd",
       {"cluster adopt 10.0.0.1", "migrate-cluster --peer-urls http://10.0.0.1:2380",
        "import --data-dir /var/lib/etcd --to /var/lib/etcdd"}},
      {"inspect files", {"audit verify" + settings, "hashkv backup.db", "wal dump" + settings}},
      {"keep scripts for etcdutl working",
       {"defrag --data-dir /var/lib/etcdd",
        "migrate --data-dir /var/lib/etcdd --target-version 3.6"}},
      {"set up this tool", {"completion bash", "version"}},
  };
}

class SituationFormatter final : public CLI::Formatter {
 public:
  std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode /*mode*/) const override {
    std::string text;
    std::string previous;
    for (const Situation& situation : Situations()) {
      absl::StrAppend(&text, "\nCommands to ", situation.purpose, ":\n");
      for (const std::string& example : situation.examples) {
        const std::string name = example.substr(0, example.find(' '));
        if (name == previous) continue;
        previous = name;
        absl::StrAppendFormat(&text, "  %-16s %s\n%21s%s %s\n", name,
                              app->get_subcommand(name)->get_description(), "", app->get_name(),
                              example);
      }
    }
    return text;
  }
};

CLI::App& CommandOfExample(CLI::App& app, const std::string& example) {
  CLI::App* command = &app;
  const std::vector<std::string> words = absl::StrSplit(example, ' ');
  for (const std::string& word : words) {
    const auto inner =
        command->get_subcommands([&](CLI::App* each) { return each->check_name(word); });
    if (inner.empty()) break;
    command = inner.front();
  }
  return *command;
}

}  // namespace

void ArrangeHelp(CLI::App& app) {
  app.formatter(std::make_shared<SituationFormatter>());
  for (const Situation& situation : Situations()) {
    for (const std::string& example : situation.examples) {
      CLI::App& command = CommandOfExample(app, example);
      const std::string footer = command.get_footer();
      if (absl::StrContains(footer, "Example")) continue;
      command.footer(absl::StrCat(footer, footer.empty() ? "" : "\n\n", "Example:\n  ",
                                  app.get_name(), " ", example));
    }
  }
  app.footer(
      "Each command has its own --help. Only these show their plan and ask before they change\n"
      "data: restore, undo, cluster apply, cluster restore, backup delete-timeline and\n"
      "migrate-cluster --finish. quota set asks before it raises the feature level, and\n"
      "backup prune before it deletes a whole --timeline. --yes skips the question. The\n"
      "others act at once, also failover, backup prune --retention and snapshot restore.\n"
      "Try --dry-run first where a command has it.");
}

}  // namespace etcdd::utl
