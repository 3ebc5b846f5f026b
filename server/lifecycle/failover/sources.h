#pragma once

// Compares a failover with the other sources of the cluster's data: the peers and the archive.
//
// The rule: the operator gives up the writes that the plan has seen. If a source shows later writes
// before the member serves, the member refuses, unless the operator has given those up too.
// A source that does not answer cannot be checked; ReuseAfter says what that may cost.
//
// 1. The plan asks the sources, and NoteSources writes their answers into the record.
//    CheckNoOtherCluster refuses if one of them knows of another failover.
// 2. The bump puts the new revision at least half of --bump-revision above those answers.
// 3. The old cluster may go on meanwhile. So wherever the first start asks a source again,
//    CheckNothingNew refuses if it has newer writes, or has come close to the new revision.
//
// Pure functions.

#include "absl/status/status.h"
#include "server/datadir/failover_record.h"
#include "server/lifecycle/peer_history.h"
#include "server/membership/revision_reuse.h"
#include "server/start/archived_history.h"
#include "server/start/peer_survey.h"

namespace etcdd::server {

// The member's data before its failover.
OwnData FormerData(const FailoverRecord& record);
// Whether the peer comes from this member's cluster, with or without a failover in between.
bool IsRelated(const FailoverRecord& own, const SurveyedPeer& peer);
// Whether the peer's files were created empty or restored, and have never served. Only its ids are
// those of this member's cluster.
bool HasBegunAnew(const FailoverRecord& own, const SurveyedPeer& peer);

// Notes the newest term, revision and entries that the sources show. Terms and revisions count from
// every related cluster, since clients may have seen them. Raft indexes can be compared only within
// the member's own history.
void NoteSources(const Survey& peers, const ArchivedHistory& archive, FailoverRecord* record);

// Whether each other member of the former cluster has told its revision. One without data cannot
// tell what it has served before.
bool HasHeardAll(const FailoverRecord& record, const Survey& peers);
// Whether the new cluster may use revisions that clients have seen.
membership::RevisionReuse ReuseAfter(const FailoverRecord& record);

// FailedPrecondition if a source knows of another cluster, which may still run where this member
// does not reach it. The operator may overrule that.
// `first_revision` is that of the member's own history.
absl::Status CheckNoOtherCluster(const FailoverRecord& record, uint64_t first_revision,
                                 const Survey& peers, const ArchivedHistory& archive);

// FailedPrecondition if the sources show writes or revisions that `record` has not allowed for.
absl::Status CheckNothingNew(const FailoverRecord& record, const Survey& peers,
                             const ArchivedHistory& archive);

}  // namespace etcdd::server
