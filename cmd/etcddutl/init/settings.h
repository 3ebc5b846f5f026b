#pragma once

// Writes and reads the environment files of members and clients.
//
// Thread-safe: no state.

#include <array>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/members.h"
#include "server/config/config.h"

namespace etcdd::utl::init {

using Variables = std::map<std::string, std::string>;

inline constexpr char kInitialCluster[] = "ETCD_INITIAL_CLUSTER";
inline constexpr char kCrlFile[] = "ETCD_CLIENT_CRL_FILE";
inline constexpr char kEndpoints[] = "ETCDCTL_ENDPOINTS";

// The variable for each file of a client's folder.
inline constexpr std::array kClientFiles = {std::pair("ETCDCTL_CACERT", +kCaCertificate),
                                            std::pair("ETCDCTL_CERT", +kClientCertificate),
                                            std::pair("ETCDCTL_KEY", +kClientKey)};

// What the operator chooses once for all members.
struct ClusterOptions {
  int client_port = 2379;
  int peer_port = 2380;
  std::string backup_url;
  std::string backup_credentials_file;
  std::vector<std::string> assignments;  // VARIABLE=VALUE
};

struct MemberSettings {
  Member member;
  Variables variables;
  server::Config config;  // what the server makes of `variables`, without secrets
};

// Where install.sh puts a file of a member's folder.
std::string Installed(const char* file);

std::vector<Member> MembersOf(const std::vector<MemberSettings>& cluster);

absl::Status CheckBackup(const ClusterOptions& options);
// Those with an empty value are not set.
Variables BackupVariables(const ClusterOptions& options);

// The certificates, keys and secrets that a member with these settings reads. It leaves out
// relative paths, which depend on the service's working directory.
std::vector<std::string> FilesToRead(const Variables& variables);

// The first that another machine can use, if there is one. Requires: `urls` is not empty.
const server::Url& UrlForOthers(const std::vector<server::Url>& urls);

// The settings of each member of a new cluster.
absl::StatusOr<std::vector<MemberSettings>> NewClusterSettings(const std::vector<Member>& members,
                                                               const ClusterOptions& options,
                                                               const std::string& token);
// The settings of one more member. It gets the ports and other settings of the first voter.
// Requires: `cluster` is not empty.
absl::StatusOr<MemberSettings> AddedMemberSettings(const Member& member,
                                                   const std::vector<MemberSettings>& cluster);

// The value of kInitialCluster.
std::string InitialClusterOf(const std::vector<MemberSettings>& cluster);
// The value of kEndpoints. It leaves out standbys, which are usually in a distant site.
std::string EndpointsOf(const std::vector<MemberSettings>& cluster);

// One line for each. systemd and a shell read the same values from them.
std::string VariablesText(const Variables& variables);
std::string MemberSettingsText(const MemberSettings& settings);
// It names those of kClientFiles that `folder` has. `more` are further ETCDCTL_* variables.
std::string ClientSettingsText(const std::string& endpoints,
                               const std::map<std::string, std::string>& folder,
                               const Variables& more = {});

// What systemd takes from a member's file, written so that each release reads it.
std::string PlainSettingsText(const std::string& text);
// What install.sh needs of these settings files, as lines `FILE VARIABLE VALUE`. `present` is the
// text of /etc/default/etcdd.
std::string ValuesForScript(const std::string& of_folder, const std::string& present,
                            const std::string& installed, const std::string& started);

// Refuses lines that systemd would skip or misread.
absl::Status CheckLines(const std::string& text);
// Also refuses what the server's own parser refuses.
absl::StatusOr<MemberSettings> ParseMemberSettings(const std::string& text);
// Reads only who the member is and where, whatever is wrong with the other lines.
absl::StatusOr<MemberSettings> ParseMemberAddresses(const std::string& text);
// Changes the value of one variable, and keeps all other lines as the operator left them.
absl::StatusOr<std::string> WithValue(const std::string& text, const std::string& name,
                                      const std::string& value);

}  // namespace etcdd::utl::init
