# In-memory backends in directories.
etcdd_library(NAME etcdd_backend_disks
  HEADERS backend_disks.h
  DEPENDS etcdd_mem_backend etcdd_backend etcdd_test_support absl::strings)
etcdd_test(NAME install_image_test SOURCES install_image_test.cc
  DEPENDS etcdd_backend_disks etcdd_images etcdd_rocks_backend etcdd_test_support)
etcdd_test(NAME images_test SOURCES snapshot_installer_test.cc snapshot_provider_test.cc
  DEPENDS etcdd_mem_backend etcdd_backend etcdd_images etcdd_test_support)

etcdd_core_suite(TESTS images_test install_image_test)
