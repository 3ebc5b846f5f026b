#pragma once

// The names of the folders and files that `init` writes. Later releases must read them, and
// install.sh repeats those of a member.

namespace etcdd::utl::init {

inline constexpr char kDefaultDirectory[] = "cluster";
inline constexpr char kCaFolder[] = "ca";
inline constexpr char kAdminFolder[] = "admin";
// As root, the administrator keeps full access when authentication is enabled.
inline constexpr char kAdminUser[] = "root";

inline constexpr char kCaCertificate[] = "ca.crt";  // in every folder
inline constexpr char kCaKey[] = "ca.key";
inline constexpr char kRevocationList[] = "clients.crl";  // also in each member's folder

inline constexpr char kRecordPath[] = "ca/issued.pem";
// This folder holds the new CA, and exists only during a rotation.
inline constexpr char kNextCaPath[] = "ca/next";
// The manual of release 1.2.0 had `openssl ca` keep its revocations here.
inline constexpr char kOpensslDatabasePath[] = "ca/revoked.txt";

// A member's folder.
inline constexpr char kMemberSettings[] = "etcdd.env";
inline constexpr char kServerCertificate[] = "server.crt";
inline constexpr char kServerKey[] = "server.key";
inline constexpr char kPeerSecret[] = "peer.secret";
inline constexpr char kBackupKey[] = "backup.key";
inline constexpr char kBackupCredentials[] = "backup.credentials";
inline constexpr char kMembershipLog[] = "membership.log";
inline constexpr char kInstallScript[] = "install.sh";
// Only in a directory from `cluster adopt`, whose members have the operator's own certificates.
inline constexpr char kAdoption[] = "adopted.env";
// The versions that the member's machine may have from this folder. It is not installed.
inline constexpr char kLastSeen[] = "last-seen.txt";

// That of the service, unless the settings name another.
inline constexpr char kDefaultDataDir[] = "/var/lib/etcdd";

// A machine's copies of its settings: as installed, and as of the member's last start.
inline constexpr char kInstalledCopy[] = ".installed.env";
inline constexpr char kStartedCopy[] = ".started.env";

// A client's folder.
inline constexpr char kClientSettings[] = "etcdctl.env";
inline constexpr char kClientCertificate[] = "client.crt";
inline constexpr char kClientKey[] = "client.key";

}  // namespace etcdd::utl::init
