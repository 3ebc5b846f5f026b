find_library(ETCDD_LIBCRYPT crypt REQUIRED)

# What a request says of its sender; all that the rim needs.
etcdd_library(NAME etcdd_auth_info HEADERS auth_info.h)

etcdd_library(NAME etcdd_auth
  SOURCES
    auth_store.cc
    jwt_signature.cc
    jwt_token.cc
    password_hash.cc
    role_index.cc
    simple_token.cc
    token_fingerprint.cc
    token_options.cc
  HEADERS
    auth_store.h
    jwt_signature.h
    jwt_token.h
    password_hash.h
    role_index.h
    simple_token.h
    token_options.h
    token_provider.h
  DEPENDS
    absl::flat_hash_map
    absl::flat_hash_set
    absl::inlined_vector
    absl::span
    absl::status
    absl::statusor
    absl::strings
    absl::time
    etcdd_auth_info
    etcdd_backend
    etcdd_base
    etcdd_proto
  PRIVATE_DEPENDS
    ${ETCDD_LIBCRYPT}
    OpenSSL::Crypto
    etcdd_crypto)
