etcdd_test(NAME alarm_store_test SOURCES alarm_store_test.cc DEPENDS etcdd_mem_backend etcdd_apply
    etcdd_backend)
etcdd_test(NAME wire_test SOURCES wire_test.cc DEPENDS etcdd_apply_wire)
etcdd_test(NAME apply_test SOURCES disputed_test.cc etcd_log_test.cc request_reader_test.cc
           txn_path_test.cc txn_test.cc wire_protobuf_test.cc
  DEPENDS etcdd_mem_backend etcdd_apply etcdd_backend etcdd_proto etcdd_test_support)

etcdd_core_suite(TESTS alarm_store_test apply_test wire_test)
