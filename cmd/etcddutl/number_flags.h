#pragma once

// Values of numeric flags, for CLI::Option::transform. By itself CLI11 reads 010 as 8.

#include <CLI/CLI.hpp>

namespace etcdd::utl {

// A decimal number that is not negative.
CLI::Validator Decimal();
// Bytes: "4096", "500MB", "1.5GiB". A fraction of a byte is dropped.
CLI::Validator DecimalSize();

}  // namespace etcdd::utl
