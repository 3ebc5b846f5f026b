#pragma once

// The list of commands in --help, grouped by situation, and the examples.
// packaging/manual/manual.sh reads this layout.

#include <CLI/CLI.hpp>

namespace etcdd::utl {

// Requires: `app` has all its commands.
void ArrangeHelp(CLI::App& app);

}  // namespace etcdd::utl
