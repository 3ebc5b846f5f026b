#include "cmd/etcddutl/command_line.h"

#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "cmd/etcddutl/connection.h"

namespace etcdd::utl {
namespace {

// The command below `parent` that has this name, or else the only one whose name begins so.
const CLI::App* Meant(const CLI::App& parent, const std::string& word) {
  // `i` is a released abbreviation, although `init` begins so too.
  if (word == "i") return Meant(parent, "import");
  // So are these, although `restore` begins so too.
  if (parent.get_parent() == nullptr && (word == "r" || word == "re" || word == "res")) {
    return Meant(parent, "resize");
  }
  const CLI::App* meant = nullptr;
  for (const CLI::App* each : parent.get_subcommands({})) {
    if (each->check_name(word)) return each;
    // `backup l` is a released abbreviation, although `lost-writes` begins so too.
    if (word == "l" && each->check_name("list")) return each;
    if (each->get_group().empty() || !absl::StartsWith(each->get_name(), word)) continue;
    if (meant != nullptr) return nullptr;
    meant = each;
  }
  return meant;
}

bool TakesValue(const CLI::App& command, const std::string& flag) {
  for (const CLI::App* app = &command; app != nullptr; app = app->get_parent()) {
    const CLI::Option* const option = app->get_option_no_throw(flag);
    if (option != nullptr) return option->get_items_expected_min() > 0;
  }
  return false;
}

// Moves connection flags that stand before the name of their command behind it.
std::vector<std::string> PutCommandFirst(const CLI::App& app, std::vector<std::string> words) {
  std::vector<std::string> early;
  const CLI::App* command = &app;
  auto word = words.begin();
  while (word != words.end() && *word != "--" && !command->get_subcommands({}).empty()) {
    if (!absl::StartsWith(*word, "-")) {
      command = Meant(*command, *word++);
      if (command == nullptr) return words;  // a mistake, which the parser finds
      continue;
    }
    const std::string flag = word->substr(0, word->find('='));
    const std::optional<bool> connection_value = ConnectionFlagTakesValue(flag);
    const bool has_next = flag == *word && word + 1 != words.end();
    const auto end =
        word + (has_next && connection_value.value_or(TakesValue(*command, flag)) ? 2 : 1);
    if (connection_value.has_value()) {
      early.insert(early.end(), word, end);
      word = words.erase(word, end);
    } else {
      word = end;
    }
  }
  words.insert(word, early.begin(), early.end());
  return words;
}

}  // namespace

std::string CalledAs(std::string_view program) {
  const std::string_view name = program.substr(program.find_last_of('/') + 1);
  return std::string(name == "etcdutl" || name == "bbolt" ? name : "etcddutl");
}

std::vector<std::string> WriteOut(const CLI::App& app, std::vector<std::string> words) {
  words = PutCommandFirst(app, std::move(words));
  const CLI::App* command = &app;
  for (size_t i = 0; i < words.size() && words[i] != "--"; ++i) {
    std::string& word = words[i];
    if (word.empty()) continue;
    if (word[0] == '-') {
      const size_t equals = word.find('=');
      const std::string flag = word.substr(0, equals);
      if (!TakesValue(*command, flag)) continue;
      if (equals != std::string::npos) {
        std::string value = std::exchange(word, flag).substr(equals + 1);
        words.insert(words.begin() + static_cast<std::ptrdiff_t>(i) + 1, std::move(value));
      }
      ++i;
    } else if (!command->get_subcommands({}).empty()) {
      const CLI::App* const meant = Meant(*command, word);
      if (meant == nullptr) break;  // a mistake, which the parser finds
      if (!meant->check_name(word)) word = meant->get_name();
      command = meant;
    }
  }
  return words;
}

}  // namespace etcdd::utl
