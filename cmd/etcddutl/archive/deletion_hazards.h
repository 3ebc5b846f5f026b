#pragma once

// Finds the reasons why deleting a whole timeline may be a mistake. A pure function.

#include <string>
#include <vector>

#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"

namespace etcdd::utl {

// Returns a sentence for each reason to keep `timeline`, which must be in `catalog`.
std::vector<std::string> DeletionHazards(const archive::Catalog& catalog,
                                         const archive::Timeline& timeline, absl::Time now);

}  // namespace etcdd::utl
