# Debian's hardening flags, and libstdc++'s bounds checks. The server parses untrusted input, so a
# memory error must stop it. ADR 0037 has the cost. Sanitizers bring their own checks.
if(ETCDD_SANITIZE)
  return()
endif()

add_compile_options(-fstack-protector-strong -fstack-clash-protection -Wformat
                    -Werror=format-security)
add_compile_definitions(_GLIBCXX_ASSERTIONS)
# A packager's flags may set their own level.
if(NOT CMAKE_CXX_FLAGS MATCHES "_FORTIFY_SOURCE")
  add_compile_options(-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
endif()
add_link_options(LINKER:-z,relro,-z,now)
