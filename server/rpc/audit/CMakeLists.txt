etcdd_library(NAME etcdd_audit_file
  SOURCES chain.cc error_kind.cc event.cc queue.cc verify.cc writer.cc
  HEADERS chain.h error_kind.h event.h queue.h verify.h writer.h
  DEPENDS etcdd_base
  PRIVATE_DEPENDS OpenSSL::Crypto)

etcdd_library(NAME etcdd_audit
  SOURCES details.cc recorder.cc
  HEADERS details.h recorder.h
  DEPENDS etcdd_audit_file etcdd_rpc
  PRIVATE_DEPENDS etcdd_proto)
