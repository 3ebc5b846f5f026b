// store_tool URL KEY_FILE STALL_SECONDS RETRY_SECONDS PART_BYTES: a store for scripts. Each line of
// the input is a command, with tabs between its words. It is answered by a line with the code and
// the message or listing.
//
//   check read|write    list PREFIX AFTER    delete NAME    remove-abandoned SECONDS
//   get NAME FILE       put NAME FILE        begin NAME FILE, then commit
//   cancel              has no answer, and does not wait for the command before it

#include <fstream>
#include <iostream>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/backup/objects/object_store.h"
#include "server/base/status_macros.h"

namespace etcdd::objects {
namespace {

class Commands {
 public:
  explicit Commands(ObjectStore* store) : store_(store) {}

  void Answer(const std::vector<std::string>& words) {
    std::string listing;
    const absl::Status status = Run(words, &listing);
    std::cout << absl::StatusCodeToString(status.code()) << (status.ok() ? listing : "\t")
              << status.message() << '\n'
              << std::flush;
  }

 private:
  absl::Status Run(const std::vector<std::string>& words, std::string* listing) {
    const std::string& command = words.at(0);
    if (command == "commit") return std::exchange(writer_, nullptr)->Commit();
    const std::string& first = words.at(1);
    if (command == "check" && first == "write-now") return store_->Check(Access::kWriteNow);
    if (command == "check") return store_->Check(first == "read" ? Access::kRead : Access::kWrite);
    if (command == "delete") return store_->Delete(first);
    if (command == "remove-abandoned") {
      const auto is_own = [](std::string_view name) { return !name.starts_with("foreign/"); };
      return store_->RemoveAbandoned(absl::Seconds(std::stoi(first)), is_own);
    }
    if (command == "get") return Get(first, words.at(2));
    if (command == "list") {
      ETCDD_ASSIGN_OR_RETURN(const auto found, store_->ListAfter(first, words.at(2)));
      for (const auto& [name, size] : found) absl::StrAppend(listing, "\t", name, " ", size);
      return absl::OkStatus();
    }
    ETCDD_RETURN_IF_ERROR(Begin(first, words.at(2)));
    return command == "begin" ? absl::OkStatus() : std::exchange(writer_, nullptr)->Commit();
  }

  absl::Status Get(const std::string& name, const std::string& path) {
    ETCDD_ASSIGN_OR_RETURN(const auto reader, store_->NewReader(name));
    std::ofstream file(path);
    while (true) {
      ETCDD_ASSIGN_OR_RETURN(const std::string_view piece, reader->Next());
      if (piece.empty()) return absl::OkStatus();
      file << piece;
    }
  }

  absl::Status Begin(const std::string& name, const std::string& path) {
    ETCDD_ASSIGN_OR_RETURN(writer_, store_->NewWriter(name));
    std::ifstream file(path);
    for (std::string piece(100'000, '\0'); file.good();) {
      file.read(piece.data(), std::ssize(piece));
      ETCDD_RETURN_IF_ERROR(writer_->Append({piece.data(), static_cast<size_t>(file.gcount())}));
    }
    return absl::OkStatus();
  }

  ObjectStore* const store_;
  std::unique_ptr<ObjectWriter> writer_;
};

int Serve(const char* url, const StoreOptions& options) {
  const auto store = OpenObjectStore(url, options);
  if (!store.ok()) {
    std::cerr << store.status() << '\n';
    return 1;
  }
  Commands commands(store->get());
  std::jthread running;
  std::cin.tie(nullptr);
  for (std::string line; std::getline(std::cin, line);) {
    if (line == "cancel") {
      (*store)->Cancel();
      continue;
    }
    if (running.joinable()) running.join();
    running = std::jthread([&commands, line] { commands.Answer(absl::StrSplit(line, '\t')); });
  }
  return 0;
}

}  // namespace
}  // namespace etcdd::objects

int main(int count, char** arguments) {
  if (count != 6) return 2;
  return etcdd::objects::Serve(arguments[1],
                               {.key_file = arguments[2],
                                .stall_timeout = absl::Seconds(std::stoi(arguments[3])),
                                .retry_time = absl::Seconds(std::stoi(arguments[4])),
                                .part_bytes = std::stoul(arguments[5])});
}
