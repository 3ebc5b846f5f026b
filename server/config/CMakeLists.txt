etcdd_library(
  NAME etcdd_config
  SOURCES
    backend_dir.cc
    config.cc
    data_dir.cc
    peer_secrets.cc
    resolve.cc
    url.cc
    weak_secrets.cc
  HEADERS
    backend_dir.h
    config.h
    data_dir.h
    file_names.h
    peer_secrets.h
    resolve.h
    timeouts.h
    url.h
    version.h
    weak_secrets.h
  DEPENDS
    absl::status
    absl::statusor
    absl::strings
    absl::time
    etcdd_base etcdd_os
    etcdd_memory)
etcdd_define_version(etcdd_config ${PROJECT_VERSION})
