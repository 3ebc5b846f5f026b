# Targets of cmd/etcddutl/.
etcdd_library(NAME etcdd_utl_restore_loss SOURCES restore_loss.cc HEADERS restore_loss.h
  DEPENDS etcdd_base)
etcdd_library(
  NAME etcdd_utl
  SOURCES advice.cc environment_file.cc lowered_view.cc migrate/migration_plan.cc
    migrate/migration_run.cc output.cc read_commands.cc restore_target.cc source.cc terminal.cc
    write_commands.cc restore_options.cc confirm.cc scratch_dir.cc restore_warning.cc
    migrate/tls_advice.cc
  HEADERS commands.h confirm.h environment_file.h lowered_view.h migrate/migration_plan.h
    migrate/migration_run.h output.h restore_options.h restore_target.h scratch_dir.h source.h
    terminal.h restore_warning.h migrate/tls_advice.h
  DEPENDS etcdd_backup etcdd_base etcdd_utl_restore_loss absl::status absl::statusor absl::strings
  PRIVATE_DEPENDS etcdd_config etcdd_membership etcdd_replay etcdd_mvcc etcdd_proto etcdd_raft
    etcdd_rocks_backend etcdd_member etcdd_memory etcdd_wal)

# The commands for archives, and undo.
etcdd_library(
  NAME etcdd_utl_archive
  SOURCES archive/list.cc archive/open_archive.cc archive/prune.cc
    archive/accept_loss.cc archive/restore.cc
    archive/verify.cc archive/work.cc undo/cluster.cc undo/plan.cc undo/put_back.cc undo/report.cc
    undo/then.cc undo/undo.cc undo/kubernetes/deletion.cc undo/kubernetes/object.cc
    undo/kubernetes/object_graph.cc undo/kubernetes/selection.cc
    archive/deletion_hazards.cc undo/branch.cc undo/store_reader.cc undo/lost/deletions.cc
    undo/lost/lost_plan.cc undo/lost/lost_writes.cc undo/lost/old_history.cc
    undo/lost/left_timeline.cc undo/lost/stopped_member.cc undo/recent_deletions.cc
  HEADERS archive/commands.h archive/open_archive.h archive/work.h undo/cluster.h undo/plan.h
    undo/put_back.h undo/report.h undo/then.h undo/undo.h
    undo/kubernetes/deletion.h undo/kubernetes/object.h undo/kubernetes/object_graph.h
    undo/kubernetes/selection.h
    archive/deletion_hazards.h undo/branch.h undo/store_reader.h undo/lost/deletions.h
    undo/lost/lost_plan.h undo/lost/lost_writes.h undo/lost/old_history.h
    undo/lost/left_timeline.h undo/lost/stopped_member.h undo/recent_deletions.h
  DEPENDS etcdd_client etcdd_replay etcdd_utl
  PRIVATE_DEPENDS etcdd_rocks_backend)

# init. The binary holds the scripts as string literals, which are compiled apart.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS init/install.sh cluster/remote.sh
  cluster/restore.sh cluster/survey.sh cluster/session.sh)
file(READ init/install.sh install_script)
file(CONFIGURE OUTPUT embedded/init_install_script.inc
  CONTENT "R\"script(@install_script@)script\"\n" @ONLY)
set(remote_script "")
foreach(part remote restore survey session)
  file(READ cluster/${part}.sh text)
  string(APPEND remote_script "${text}")
endforeach()
file(CONFIGURE OUTPUT embedded/cluster_remote_script.inc
  CONTENT "R\"script(@remote_script@)script\"\n" @ONLY)
set_source_files_properties(init/scripts.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
etcdd_library(
  NAME etcdd_utl_init
  SOURCES init/actions.cc init/certificates.cc init/directory.cc init/members.cc init/next_steps.cc
    init/settings.cc init/ca_actions.cc init/client_actions.cc init/record.cc init/verify.cc
    init/membership_log.cc init/scripts.cc init/file_hashes.cc init/adoption.cc
  HEADERS init/actions.h init/certificates.h init/directory.h init/layout.h init/members.h
    init/next_steps.h init/record.h init/settings.h init/membership_log.h init/scripts.h
    init/file_hashes.h init/adoption.h
  DEPENDS etcdd_config etcdd_tls etcdd_utl OpenSSL::Crypto
  PRIVATE_DEPENDS etcdd_flags etcdd_objects)
target_include_directories(etcdd_utl_init PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/embedded)

etcdd_library(NAME etcdd_utl_checked_overview SOURCES doctor/checked_overview.cc
  HEADERS doctor/checked_overview.h
  DEPENDS etcdd_client etcdd_proto
  PRIVATE_DEPENDS etcdd_health etcdd_stubs)

# cluster. The planner stands alone, for its model test.
etcdd_library(NAME etcdd_utl_cluster_plan SOURCES cluster/last_seen.cc cluster/plan.cc
  cluster/preconditions.cc cluster/restore_plan.cc cluster/switch_plan.cc
  HEADERS cluster/last_seen.h cluster/plan.h cluster/preconditions.h cluster/restore_plan.h
    cluster/plan_rules.h cluster/switch_plan.h
  PRIVATE_DEPENDS etcdd_base etcdd_utl_restore_loss)
etcdd_library(
  NAME etcdd_utl_machine
  SOURCES cluster/machine/file_access.cc cluster/machine/member_files.cc
    cluster/machine/member_switch.cc cluster/machine/services.cc cluster/machine/switch_record.cc
  HEADERS cluster/machine/file_access.h cluster/machine/member_files.h
    cluster/machine/member_switch.h cluster/machine/services.h cluster/machine/switch_record.h
  DEPENDS etcdd_utl_cluster_plan etcdd_utl_init
  PRIVATE_DEPENDS etcdd_datadir etcdd_flags etcdd_wal)
etcdd_library(
  NAME etcdd_utl_cluster
  SOURCES cluster/apply.cc cluster/desired_state.cc cluster/fleet.cc cluster/probe.cc
    cluster/remote_shell.cc cluster/restore.cc cluster/status.cc cluster/package.cc
    cluster/restore_record.cc cluster/backup_check.cc cluster/admin_client.cc cluster/adopt.cc
    cluster/adopted_settings.cc cluster/survey.cc cluster/switch_facts.cc cluster/switch_steps.cc
    cluster/command_start.cc
  HEADERS cluster/commands.h cluster/desired_state.h cluster/fleet.h cluster/probe.h
    cluster/package.h cluster/restore_record.h cluster/command_start.h
    cluster/remote_shell.h cluster/backup_check.h cluster/admin_client.h cluster/adopted_settings.h
    cluster/survey.h cluster/switch_facts.h cluster/switch_steps.h
  DEPENDS etcdd_client etcdd_proto etcdd_utl_cluster_plan etcdd_utl_init etcdd_utl_machine
  PRIVATE_DEPENDS etcdd_backup_stream etcdd_datadir etcdd_flags etcdd_membership
    etcdd_objects etcdd_replay etcdd_stubs etcdd_utl_checked_overview)

etcdd_binary(NAME etcddutl
  SOURCES archive/archive_commands.cc audit_command.cc command_line.cc completion.cc connection.cc
    console/console_command.cc console/relay.cc
    doctor/report.cc doctor/doctor_command.cc doctor/endpoints.cc doctor/examine.cc
    foreign_commands.cc main.cc member_settings.cc resize_command.cc
    migrate/migrate_cluster.cc migrate/migration_facts.cc number_flags.cc
    rescue_commands.cc top_command.cc top_view.cc undo/undo_command.cc usage/du.cc usage/levels.cc
    usage/quota.cc usage/rows.cc failover_command.cc undo/lost/lost_writes_command.cc
    init/init_command.cc set_aside_command.cc help.cc restore_command.cc
    cluster/cluster_command.cc cluster/machine/machine_command.cc
  DEPENDS etcdd_audit_file etcdd_client etcdd_config etcdd_console etcdd_discovery etcdd_repair
    etcdd_member etcdd_membership etcdd_mvcc etcdd_net etcdd_stubs etcdd_top etcdd_transport
    etcdd_utl etcdd_flags etcdd_utl_archive etcdd_host etcdd_rocks_backend etcdd_utl_init
    etcdd_utl_cluster etcdd_utl_checked_overview etcdd_process
    etcdd_cli11 OpenSSL::Crypto)
etcdd_define_version(etcddutl ${ETCDD_BUILD_VERSION})
target_link_libraries(etcddutl PRIVATE etcdd_cpu_check)
