#pragma once

// What a member's overview shows of its settings.
//
// Confined to the loop.

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/condition.h"
#include "server/config/config.h"
#include "server/member/replacement.h"

namespace etcdd::server {

// Those that all members should have alike. Requires: `vitals` has the quota.
void AddSettings(const Config& config, const SettingsFiles& files, const LocalMember& member,
                 v1::Vitals* vitals);
// Adds to each link whether this member would add the other one again after a disk loss.
void AddAdmissions(LocalMember* member, Members* members, const Versions* versions,
                   v1::Vitals* vitals);
// `replaced_at`: as in RunHistory.
void AddNotes(const Config& config, const SettingsFiles& files, const LocalMember& member,
              absl::Time replaced_at, v1::Vitals* vitals);
// Changed files, open peer listeners, and addresses that would lead a restore astray.
void ReportSettings(const Config& config, const SettingsFiles& files, const LocalMember& member,
                    base::Conditions* out);

}  // namespace etcdd::server
