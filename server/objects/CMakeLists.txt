# Targets of server/objects/; see README.md.
etcdd_library(
  NAME etcdd_objects
  SOURCES
    detached_store.cc
    digests.cc
    directory_store.cc
    encrypted_store.cc
    memory_store.cc
    object_store.cc
    open_store.cc
    store_url.cc
  HEADERS
    detached_store.h
    digests.h
    directory_store.h
    encrypted_store.h
    memory_store.h
    messages.h
    object_store.h
    store_url.h
  DEPENDS
    etcdd_base
  PRIVATE_DEPENDS
    etcdd_os
    OpenSSL::Crypto)
