#pragma once

// Restores times and revisions as etcddutl does, and compares the results with the model.
// The bucket must have no faults meanwhile.

#include "tests/sim/backup/site.h"

namespace etcdd::sim {

// A restore may always refuse. If it does not, it has the pairs that the cluster had then, and no
// other cluster may have been meant. No file has another encryption than the archive.
void CheckRestoresAreRight(Site& site);

// Whether no alert would fire for this running cluster.
bool IsGreen(const Deployment& deployment);
// Requires: IsGreen. Within the retention, what its metrics call restorable is so. Unless they have
// reported a loss, that is every write; and they report none without a cause.
void CheckNothingIsLost(Site& site, const Deployment& deployment);

// Asks each member for a dry run. It must pass exactly if a restore brings this cluster back.
void CheckDryRuns(Site& site, const Deployment& deployment);

}  // namespace etcdd::sim
