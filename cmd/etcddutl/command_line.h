#pragma once

// What etcdutl's users may write and CLI11 does not know by itself: commands may be shortened, as
// in `etcdutl snap stat FILE`, and the program has more than one name.

#include <CLI/CLI.hpp>
#include <string>
#include <string_view>
#include <vector>

namespace etcdd::utl {

// The name that the program was called by if it is one of ours (etcddutl, etcdutl, bbolt), else
// etcddutl.
std::string CalledAs(std::string_view program);

// `words` as the parser wants them: shortened commands are written out where only one is meant.
// FLAG=VALUE becomes two words: CLI11 would take the next word for an empty value, and keep the "="
// of a short flag. Connection flags (connection.h) may stand before the name of their command.
std::vector<std::string> WriteOut(const CLI::App& app, std::vector<std::string> words);

}  // namespace etcdd::utl
