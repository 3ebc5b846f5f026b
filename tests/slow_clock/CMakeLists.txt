add_library(slow_clock MODULE slow_clock.cc)
target_compile_options(slow_clock PRIVATE ${ETCDD_WARNINGS})
