etcdd_library(
  NAME etcdd_process_health
  SOURCES backup_report.cc disk_loss.cc settings_report.cc peer_port.cc settings_watch.cc
    backup_remedies.cc dial_check.cc recent_events.cc restart_record.cc storage_report.cc
  HEADERS backup_report.h disk_loss.h settings_report.h peer_port.h settings_watch.h
    backup_remedies.h dial_check.h recent_events.h restart_record.h storage_report.h
  DEPENDS etcdd_config etcdd_health etcdd_lifecycle etcdd_member etcdd_shipping)
