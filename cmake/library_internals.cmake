# Some code relies on what a library does not promise. This file names the versions with which that
# code was tested, and warns about any other. Before you add a version, run the named tests.

# MutexSafeFiles moves a sync and answers listings from memory, so a wrong assumption can lose data.
# Check the table of ADR 0036 against RocksDB's source; then run held_calls_test and power_cut_test.
set(ETCDD_MUTEX_SAFE_FILES 1)
if(NOT RocksDB_VERSION MATCHES "^9\\.10\\.")
  set(ETCDD_MUTEX_SAFE_FILES 0)
  message(WARNING "etcdd is tested with RocksDB 9.10, but this is ${RocksDB_VERSION}. The build "
                  "leaves out MutexSafeFiles, so a slow file system can delay more requests. Run "
                  "rocks_backend_test: it checks that RocksDB still calls etcdd's faster CRC-32C.")
endif()

# server/crypto/short_times.cc replaces OpenSSL's description of an ASN.1 type.
if(NOT OPENSSL_VERSION MATCHES "^3\\.5\\.")
  message(WARNING "etcdd is tested with OpenSSL 3.5, but this is ${OPENSSL_VERSION}. etcdd "
                  "replaces OpenSSL's decoder of certificate times. Run certificate_rules_test.")
endif()
