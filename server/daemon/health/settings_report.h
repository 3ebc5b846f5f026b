#pragma once

// Adds a member's settings, and the problems found in them, to its health report.
//
// Confined to the loop.

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/condition.h"
#include "server/config/config.h"
#include "server/member/replacement.h"

namespace etcdd::server {

// Adds the settings that should be equal on all members, so that the diagnosis can compare them.
// Requires: `vitals` has its quota_bytes.
void AddSettings(const Config& config, const SettingsFiles& files, const LocalMember& member,
                 v1::Vitals* vitals);
// Adds to each link whether this member would add the other one again after a disk loss.
void AddAdmissions(LocalMember* member, Members* members, const Versions* versions,
                   v1::Vitals* vitals);
// Adds notes for the operator: that the member has replaced itself after starting without data,
// that --initial-cluster is outdated, and lesser risks of the peer port. `replaced_at` is
// RunHistory::replaced_at.
void AddNotes(const Config& config, const SettingsFiles& files, const LocalMember& member,
              absl::Time replaced_at, v1::Vitals* vitals);
// Adds conditions for settings files that have changed, peer listeners that admit strangers, and
// settings from which a restore would create the wrong members or peer URLs.
void ReportSettings(const Config& config, const SettingsFiles& files, const LocalMember& member,
                    base::Conditions* out);

}  // namespace etcdd::server
