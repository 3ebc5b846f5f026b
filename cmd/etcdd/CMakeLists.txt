# Targets of cmd/etcdd/.
etcdd_library(
  NAME etcdd_flags
  SOURCES
    command_flags.cc
    config_file.cc
    flag_logging.cc
    flag_rules.cc
    flag_table.cc
    flag_values.cc
    flags.cc
    nearest_key.cc
    old_flags.cc
    secret_files.cc
    shared_settings.cc
    unit_advice.cc
    yaml_value.cc
    settings_files.cc
  HEADERS
    command_flags.h
    config_file.h
    flag_table.h
    flag_values.h
    flags.h
    nearest_key.h
    old_flags.h
    secret_files.h
    settings_files.h
    shared_settings.h
    unit_advice.h
    yaml_value.h
  DEPENDS
    absl::span
    absl::status
    absl::statusor
    absl::strings
    absl::time
    etcdd_base
    etcdd_config
  PRIVATE_DEPENDS
    etcdd_cli11
    etcdd_auth
    etcdd_membership
    etcdd_objects
    etcdd_tls
    yaml-cpp)

etcdd_binary(
  NAME etcdd
  SOURCES
    main.cc
    proxy_commands.cc
  DEPENDS
    etcdd_daemon
    etcdd_flags
    etcdd_process
    etcdd_proxy)
etcdd_define_version(etcdd ${ETCDD_BUILD_VERSION})
target_link_libraries(etcdd PRIVATE etcdd_cpu_check)
if(NOT ETCDD_SANITIZE)
  target_link_libraries(etcdd PRIVATE PkgConfig::jemalloc)  # ADR 0003
endif()
