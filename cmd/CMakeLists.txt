# Debian has CLI11 only as headers. This compiles its functions once, and not in each of its users.
set(content "#include <CLI/CLI.hpp>\n")
foreach(part App Argv Config Encoding Formatter Option Split StringTools Validators)
  string(APPEND content "#include <CLI/impl/${part}_inl.hpp>\n")
endforeach()
if(CLI11_VERSION MATCHES "^2\\.4\\.")  # other versions have other parts
  file(CONFIGURE OUTPUT cli11.cc CONTENT "${content}")
  add_library(etcdd_cli11 STATIC ${CMAKE_CURRENT_BINARY_DIR}/cli11.cc)
  target_link_libraries(etcdd_cli11 PUBLIC CLI11::CLI11)
  target_compile_definitions(etcdd_cli11 PUBLIC CLI11_COMPILE)
  target_compile_options(etcdd_cli11 PRIVATE -w -g0 $<$<CONFIG:Release>:-O1>)
else()
  add_library(etcdd_cli11 ALIAS CLI11::CLI11)
endif()

add_subdirectory(etcdd)
add_subdirectory(etcdd-bench)
add_subdirectory(etcddutl)
