// With libFuzzer: `fuzzer --target=NAME [libFuzzer's arguments]`.
// Without: `fuzzer FOLDER` gives each target the inputs of its corpus in that folder.

#include "tests/fuzz/driver.h"

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <string>

#include "server/base/check.h"
#include "server/base/log.h"

namespace etcdd::testing {
namespace {

std::map<std::string, FuzzFunction>& Targets() {
  static std::map<std::string, FuzzFunction> targets;
  return targets;
}

FuzzFunction FindTarget(const std::string& name) {
  ETCDD_CHECK_MSG(Targets().contains(name), "there is no target \"" + name + "\"");
  return Targets()[name];
}

}  // namespace

Target::Target(const char* name, FuzzFunction function) {
  ETCDD_CHECK(Targets().emplace(name, function).second);
}

Parts::Parts(std::string_view input) {
  constexpr std::string_view kBetween = "<|>";
  while (true) {
    const std::string_view part = input.substr(0, input.find(kBetween));
    parts_.emplace_back(part.begin(), part.end());
    if (part.size() == input.size()) return;
    input.remove_prefix(part.size() + kBetween.size());
  }
}

std::string_view Parts::operator[](size_t index) const {
  if (index >= parts_.size() || parts_[index].empty()) return "";
  return {parts_[index].data(), parts_[index].size()};
}

size_t TakeByte(std::string_view* input) {
  if (input->empty()) return 0;
  const auto byte = static_cast<uint8_t>(input->front());
  input->remove_prefix(1);
  return byte;
}

}  // namespace etcdd::testing

#ifdef ETCDD_LIBFUZZER

namespace {
etcdd::testing::FuzzFunction chosen_target = nullptr;
}  // namespace

// libFuzzer leaves arguments with two dashes alone, and passes them on to its own children.
extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  constexpr std::string_view kFlag = "--target=";
  std::string name;
  for (int i = 1; i < *argc; ++i) {
    const std::string_view argument = (*argv)[i];
    if (argument.starts_with(kFlag)) name = argument.substr(kFlag.size());
  }
  chosen_target = etcdd::testing::FindTarget(name);
  etcdd::base::SetLogLevel(etcdd::base::LogLevel::kPanic);  // failed checks alone
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  chosen_target({reinterpret_cast<const char*>(data), size});
  return 0;
}

#else

namespace etcdd::testing {
namespace {

// "%0a" is a byte, and "%{9}" is the byte before it nine times more.
std::vector<char> InputOf(const std::string& line) {
  std::string bytes;
  for (size_t at = 0; at < line.size(); ++at) {
    if (line[at] != '%') {
      bytes.push_back(line[at]);
    } else if (line[at + 1] == '{') {
      const size_t end = line.find('}', at);
      ETCDD_CHECK(end != line.npos && !bytes.empty());
      bytes.append(std::stoul(line.substr(at + 2, end - at - 2)), bytes.back());
      at = end;
    } else {
      bytes.push_back(static_cast<char>(std::stoi(line.substr(at + 1, 2), nullptr, 16)));
      at += 2;
    }
  }
  return {bytes.begin(), bytes.end()};
}

// Prints the number of each line before it runs: the last one names the input that failed.
void Replay(const std::filesystem::path& corpus, FuzzFunction target) {
  std::ifstream file(corpus);
  std::cerr << corpus.string() << ", line";
  bool taken = false;
  int number = 0;
  for (std::string line; std::getline(file, line);) {
    ++number;
    if (line.empty() || line.front() == '#') continue;
    std::cerr << ' ' << number;
    const std::vector<char> input = InputOf(line);
    taken = target({input.data(), input.size()}) || taken;
  }
  std::cerr << '\n';
  ETCDD_CHECK_MSG(taken, "the corpus is missing or empty, or the parser takes none of its inputs");
}

}  // namespace
}  // namespace etcdd::testing

int main(int argc, char** argv) {
  ETCDD_CHECK_MSG(argc == 2, "name the folder of the corpora");
  etcdd::base::SetLogLevel(etcdd::base::LogLevel::kPanic);  // failed checks alone
  const std::filesystem::path folder = argv[1];
  for (const auto& corpus : std::filesystem::directory_iterator(folder)) {
    etcdd::testing::FindTarget(corpus.path().stem());
  }
  for (const auto& [name, target] : etcdd::testing::Targets()) {
    etcdd::testing::Replay(folder / (name + ".txt"), target);
  }
  return 0;
}

#endif
