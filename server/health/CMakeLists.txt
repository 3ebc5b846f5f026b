etcdd_library(
  NAME etcdd_advice
  SOURCES advice.cc
  HEADERS advice.h
  DEPENDS absl::strings etcdd_base etcdd_config)

etcdd_library(
  NAME etcdd_health
  SOURCES condition_texts.cc diagnosis.cc answers.cc facts.cc summary.cc remedies.cc
    divergence.cc precedence.cc cut_off.cc report_texts.cc
  HEADERS condition_texts.h diagnosis.h answers.h facts.h summary.h remedies.h
    divergence.h precedence.h cut_off.h report_texts.h
  DEPENDS absl::strings absl::time etcdd_advice etcdd_base etcdd_proto)
