#include "cmd/etcddutl/completion.h"

#include <cstdio>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"

namespace etcdd::utl {
namespace {

struct ShellScript {
  const char* shell;
  const char* use;  // how to load it
  const char* text;
};

// Without a candidate each offers files.
constexpr ShellScript kScripts[] = {
    {"bash", "source <(etcddutl completion bash)", R"sh(_etcddutl() {
  local IFS=$'\n'
  COMPREPLY=($(etcddutl __complete "${COMP_LINE:0:COMP_POINT}" 2>/dev/null))
}
complete -o default -F _etcddutl etcddutl
)sh"},
    {"zsh", "source <(etcddutl completion zsh)", R"sh(#compdef etcddutl
_etcddutl() {
  local -a found
  found=(${(f)"$(etcddutl __complete "${words[1,CURRENT]}" 2>/dev/null)"})
  if (( $#found )); then compadd -a found; else _files; fi
}
compdef _etcddutl etcddutl
# Read as a file of $fpath, this is the function itself.
if [[ $funcstack[1] == _etcddutl ]]; then _etcddutl; fi
)sh"},
    {"fish", "etcddutl completion fish | source", R"sh(function __etcddutl
    etcddutl __complete (commandline -cp | string collect) 2>/dev/null
end
complete -c etcddutl -a '(__etcddutl)'
)sh"},
    {"powershell", "etcddutl completion powershell | Out-String | Invoke-Expression",
     R"sh(Register-ArgumentCompleter -Native -CommandName etcddutl -ScriptBlock {
  param($word, $command, $position)
  $line = "$command".PadRight($position).Substring(0, $position)
  etcddutl __complete $line | ForEach-Object {
    [System.Management.Automation.CompletionResult]::new($_)
  }
}
)sh"},
};

bool IsShown(const CLI::App* command) { return !command->get_group().empty(); }

}  // namespace

std::vector<std::string> Complete(const CLI::App& app, std::string_view line) {
  std::vector<std::string> words = absl::StrSplit(Abseil(line), ' ');
  const std::string last = std::move(words.back());
  words.pop_back();
  const CLI::App* command = &app;
  for (const std::string& word : words) {
    const auto inner =
        command->get_subcommands([&](const CLI::App* each) { return each->check_name(word); });
    if (!inner.empty()) command = inner.front();
  }
  std::vector<std::string> found;
  const auto offer = [&](std::string candidate) {
    if (absl::StartsWith(candidate, last)) found.push_back(std::move(candidate));
  };
  if (last.empty() || last[0] != '-') {
    for (const CLI::App* each : command->get_subcommands(IsShown)) offer(each->get_name());
    return found;
  }
  // Flags of the commands around it are taken as well.
  for (; command != nullptr; command = command->get_parent()) {
    for (const CLI::Option* option : command->get_options()) {
      for (const std::string& name : option->get_lnames()) offer(absl::StrCat("--", name));
    }
  }
  return found;
}

void AddCompletionCommands(CLI::App& app, std::function<absl::Status()>& run) {
  CLI::App& completion = *app.add_subcommand("completion", "Print a shell completion script");
  // For the name that the program was called by.
  const auto named = [&app](const char* text) {
    return absl::StrReplaceAll(text, {{"etcddutl", app.get_name()}});
  };
  for (const ShellScript& script : kScripts) {
    completion.add_subcommand(script.shell, absl::StrCat("To load it: ", named(script.use)))
        ->callback([&run, text = named(script.text)] {
          run = [text] {
            std::fputs(text.c_str(), stdout);
            return absl::OkStatus();
          };
        });
  }
  CLI::App& complete = *app.add_subcommand("__complete", "For these scripts")->group("");
  CLI::Option* const line = complete.add_option("LINE")->required();
  complete.callback([&app, &run, line] {
    run = [&app, line] {
      for (const std::string& word : Complete(app, line->as<std::string>()))
        std::puts(word.c_str());
      return absl::OkStatus();
    };
  });
}

}  // namespace etcdd::utl
