---
# The live tests that run only in the release tier, by reason. Each entry is a regular expression
# that is searched in test IDs. Every other test of a group is routine.
#
# The routine tier has one emulated VM for the feature itself, and one for the scenarios that need it.
emulated guests:
  - tests/stock_host/
  - test_real_vm_cluster
  - test_real_power_loss
  - 'test_real_forwarded.*\[guest'
  - test_vm_disks_in_a_save
conformance:
  - test_conformance\.py
# Software that labtool cannot build, and Kubernetes versions before the previous one.
temporary builds:
  - calico
  - test_real_cri_o
  - test_headlamp
  - test_real_patch_releases
  - test_lab_with_an_earlier_pinned_release
# A routine test covers the same feature on another topology, with other data, or without the fault.
variants:
  # Scenarios, the tour and classes
  - test_scenario_saved_on_windows
  - test_real_scenarios.*_self_test
  - test_control_plane_task_requires_the_change_on_every_node
  - test_real_scenarios.*after_all_scenarios
  - test_whole_exam_earns_full_marks
  - test_real_tour.*(on_one_node|every_component_was_left_stopped|in_a_browser)
  - test_real_by_hand.*(public_mistakes|in_a_browser|class)
  - test_real_class_(week|hosts)
  - test_real_grades
  - test_trainer_grades_one_student_again
  - test_class_from_a_save
  - test_etcd_tutorial
  - 'test_tutorial_commands.*\[cka'
  # The web UI and the diagnosis
  - test_ui_and_trace_work_(in_firefox|on_an_ipv6_lab|on_ssh_hosts)
  - test_ui_shows_(component_details_by_keyboard|the_diagnosis_of_a_wrong_scheduler_flag)
  - 'test_ui_shows_the_new_etcd_leader.*\[Freeze'
  - test_cluster_diagram_marks_a_member_that_was_restored
  - 'test_status_names_a_fault.*\[(etcd-manifest|api-server-flag|cni-configuration)'
  - test_trace_stops_at_a_container_that_crashes
  # verify
  - 'test_verify_detects_cloud_controller.*\[cloud-controller'
  - 'test_verify_detects_faults_on_an_ha_lab\[(?!files])'
  - 'test_verify_detects_addon_faults\[(gateway|load-balancer|metrics|monitoring|storage)'
  - test_verify_detects_(cilium_faults|ipv6_faults|ipv4_traffic)
  - test_a_(hardened_cluster|cluster_with_many_manual)
  - test_udp_request_survives
  - 'test_verify_suite_runs_under_plain_pytest\[ansible'
  - test_verify_waits_for_(pods_that_start_slowly|kube_proxy)
  - 'test_molecule_scenario_passes.*\[(cluster|ha|ssh)]'
  # etcd
  - test_drill_(passes_on_a_healthy_cluster|upgrades_the_members)
  - 'test_drill_translates_etcd_flags.*\[3\.[456]'
  - test_etcd_restore_accepts_a_copied_database
  - test_default_drill_passes_on_a_(kubespray_lab|port_forwarded_host|stock_lab)
  - test_real_default_drill
  - 'test_(drill_finds_exactly_the_published|etcd_check_lists_the)_bugs.*\[3\.[456]'
  - test_drill_(applies_etcd_settings|fails_if_all_api_servers|passes_on_(external_etcd|a_hand_built))
  - test_drill_with_(a_long_election_timeout|three_sites)
  - test_quota_fault_restarts_each_kubelet
  - test_faults_that_copy_or_rewrite_the_data
  - test_etcd_audit_(reads_etcd_settings_from_environment|reports_each_injected)
  - test_validation_(from_an_inventory|of_a_lab)
  - test_etcd_(check_recover_restore_and_replace_work|commands_work_on_five|recover_starts_stopped)
  - test_etcd_restore_publishes_the_current_ca
  - test_wiped_etcd_members_never_start
  - test_etcd_(member_can_be_replaced_during|snapshot_of_a_deleted_lab)
  # Nodes, upgrades and settings
  - test_(external_etcd_lab|load_balancer_pair)_is_unchanged
  - test_a_worker_joins_by_tls_bootstrap
  - test_two_labs_get_separate_subnets
  - test_start_(fails_if_all_node_volumes|recreates_a_removed_network)
  - test_lab_recovers_if_docker_starts_its_containers_out_of_order
  - test_restart_gives_pods_the_hosts_current_name_servers
  - test_external_etcd_lab_works_normally_after_node_changes
  - test_(interrupted_node_replace|node_add_and_remove_resume|node_add_removes_a_stray)
  - test_node_replace_rebuilds_a_destroyed
  - test_worker_removal_respects
  - test_upgrade_(works_on_ssh_hosts|with_apt_and_kubeadm)
  - test_interrupted_upgrade_resumes
  - test_feature_gates_flags_registries_and_proxy
  - test_unknown_feature_gate_fails
  - test_kind_settings_survive
  - test_api_stays_available_while_nodes_get_a_mount
  - test_added_port_and_mount_survive
  - test_load_balancer_keeps_connections_to_a_draining
  - test_start_resyncs_an_etcd_member
  - test_removed_container_is_reported_and_recreated
  - test_labtool_commands_work_with_unreachable_http_proxies
  - test_harness_recreates_a_lab
  - test_documented_pytest_example
  # Manual changes and certificates
  - test_certs_renew_recovers_a_lab
  - test_kubectl_logs_rejects_a_kubelet
  - test_the_upgrade_playbook_merges
  - test_node_certs_and_addon_commands_keep_manual_edits
  - test_a_node_rejoins_after_kubeadm_reset
  - test_user_added_encryption_key_survives
  - test_kubernetes_io.*(renewed_with_kubeadm|from_a_csr|snapshot_restore|user_encryption_config)
  - test_expiring_and_expired_certificates
  # Saves
  - test_cluster_works_after_the_quick_resets
  - test_change_during_a_(full_load|save)
  - 'test_change_that_cannot_be_reverted.*\[(program|route|sysctl)'
  - test_key_gets_its_etcd_lease_back
  - test_killed_quick_reset
  - test_changed_dns_servers_of_the_host
  - test_quick_reset_(keeps_a_static_pod|removes_the_traces|restarts_a_|retries_the_removal)
  - test_save_records_no_checkpoint
  - test_services_work_after_a_quick_reset
  - test_controllers_work_when_a_save_with_a_long_pause
  # Add-ons and networks
  - test_ipv6_lab_accepts_a_changed_flag
  - test_fail_open_lab_allows
  - 'test_addon_is_removed_completely.*\[(gateway|monitoring|storage)'
  - test_packaged_addons_are_removed_completely
  - test_metallb_service_address_fails_over
  - test_storage_addon_keeps_stateful_set_data
  - test_cilium_networking_works
  # kubeadm and stock labs
  - test_real_inventory_status.*(every_api_server|only_api_server|unreachable_node)
  - test_real_stock.*(built_by_hand|after_kubeadm|joins_a_removed|highly_available|interrupted|load_resets)
  - test_a_(blank_lab_can_be_saved|hand_built_cluster_survives_stop)
  # Hosts, installations and earlier releases
  - TestOneNode::test_stop_and_start
  - test_cluster_playbook_does_not_restart
  - test_real_release_0_2.*(test_bundle|test_playbook)
  - test_real_engines.*(ten_new_labs|test_ha_lab_passes_verify|test_kernel_settings)
  - 'TestOneNode::test_(?!clients_on_the_users_host).*\[podman'
  - test_lab_falls_back_to_iptables_mode
  - test_lab_on_ssh_hosts_is_created_and_deleted
  - test_kubespray_lab_keeps_working
  - 'test_installed_labtool.*\[git'
  - test_real_earlier_release
  - test_real_old_bundle
  - test_commands_keep_manual_edits_on_a_lab_from_the_previous
  - test_class_from_release_0_[34]
