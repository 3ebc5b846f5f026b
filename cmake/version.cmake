# The version is that of project(). ETCDD_BUILD_VERSION adds the commit between releases, and
# ETCDD_SOURCE_TIME is that commit's time. Both are read when CMake runs, as in each `make`.
execute_process(COMMAND ${PROJECT_SOURCE_DIR}/packaging/version.sh OUTPUT_VARIABLE stamp
                COMMAND_ERROR_IS_FATAL ANY)
separate_arguments(stamp UNIX_COMMAND "${stamp}")
list(POP_FRONT stamp ETCDD_BUILD_VERSION ETCDD_SOURCE_TIME)

# Helm installs the chart straight from the sources, so it cannot be generated.
file(STRINGS packaging/helm/etcdd/Chart.yaml chart REGEX "^(version|appVersion):")
if(NOT chart STREQUAL "version: ${PROJECT_VERSION};appVersion: ${PROJECT_VERSION}")
  message(FATAL_ERROR "packaging/helm/etcdd/Chart.yaml: both versions must be ${PROJECT_VERSION}")
endif()

# etcdd_define_version(<target> <version>): gives the target an object that defines kEtcddVersion.
# A binary's own object wins over the library's, so a new commit relinks no test.
function(etcdd_define_version target version)
  set(source ${CMAKE_CURRENT_BINARY_DIR}/${target}_version.cc)
  file(CONFIGURE OUTPUT ${source} @ONLY CONTENT [[
#include "server/config/version.h"
constinit const std::string_view etcdd::server::kEtcddVersion = "@version@";
]])
  target_sources(${target} PRIVATE ${source})
endfunction()
