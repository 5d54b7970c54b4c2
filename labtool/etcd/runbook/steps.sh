# shellcheck shell=bash disable=SC2154,SC2034
# The commands of a runbook's blocks. shell.py prints a function's body, after its variables.

check_node() {
    for tool in "${required_tools[@]}"; do
        command -v "$tool" >/dev/null || fail "install $tool"
    done
    if [ -n "$data_dir" ]; then
        require_space "$PWD" $((2 * $(size_mib "$snap_dir" "$wal_dir") + 3 * database_mib + 400))
        find_tools
    fi
}

require_current() {
    [ "$(date +%s)" -lt "$expires" ] || fail "this runbook is more than a day old; write a new one"
    [[ $(cat /dev/null "${settings_files[@]}" 2>/dev/null | sha256sum || true) = "$settings_digest"* ]] ||
        fail "etcd's settings have changed; write a new runbook"
    [ -z "$data_dir" ] || grep -qxF "etcd Version: $etcd_version" version.out || fail "another etcd was installed; write a new runbook"
}

require_same_settings() {
    [ -e use-settings ] || [[ $(cat /dev/null "${settings_files[@]}" 2>/dev/null | sha256sum || true) = "$settings_digest"* ]] ||
        fail "etcd's settings have changed; write a new runbook. If those in this block are still right: sudo touch $PWD/use-settings"
}

require_no_survivor() {
    if [ -n "$data_dir" ] && [ ! -e use-backup ] && { [ -s "$snap_dir/db" ] || has_log || is_listening "$peer_address"; }; then
        fail "$node may have newer data than the backup; write a new runbook to keep it. To restore the backup anyway: sudo touch $PWD/use-backup"
    fi
}

require_still_broken() {
    if [ "$was_down" = yes ] && is_listening "$peer_address" && has_quorum 2>/dev/null; then
        [ "$(ctl member list | wc -l)" = 1 ] || fail "$node has a quorum again; write a new runbook"
    fi
}

take_snapshot() {
    save_snapshot snapshot.db || fail "cannot take a snapshot: $(tail -n 1 snapshot.log)"
    echo "The snapshot of $node is $PWD/snapshot.db"
}

snapshot_if_serving() {
    if is_listening "$peer_address" && ctl --command-timeout=2s endpoint status >/dev/null 2>&1; then
        save_snapshot "$file" || echo "$node serves no snapshot, so only its files are preserved"
    fi
}

# Stopping any pod starts the kubelet, which would start etcd before its data is preserved.
keep_member_down() {
    if ! systemctl is-active --quiet kubelet && ! is_listening "$peer_address"; then
        stop_etcd
    fi
}

stop_and_preserve() {
    touch member-stopped
    stop_member
    preserve_data
}

stop_clients() {
    stop_control_plane
    require_stopped "${api_address[@]}"
}

start_clients() {
    start_control_plane
    retry 300 "the API server is not ready; labtool status -i INVENTORY finds the cause" is_api_ready
    grep '^WARNING' retry.log || true
}

require_etcd() {
    is_listening "$etcd_address" || fail "etcd does not run at $etcd_address; complete the earlier stages"
}

source_from_log() {
    stop_member
    copy_data copy
    replay_log || fail "etcd does not start with a copy of the data ($PWD/etcd.log); write a new runbook"
    rm -r copy
}

source_from_log_only() {
    stop_member
    copy_data copy
    rm -f copy/member/snap/db
    replay_log || fail "etcd does not start with a copy of the log ($PWD/etcd.log); write a new runbook"
    rm -r copy
}

source_from_database() {
    cp preserved/member/snap/db source.db
}

source_from_snapshot() {
    cp snapshot.db source.db
}

source_from_backup() {
    [ -e backup.db ] || fail "copy the backup to $PWD/backup.db"
    [[ $(sha256sum backup.db) = "$sha256"* ]] || fail "$PWD/backup.db is not the file that labtool examined"
    require_space "$PWD" $((2 * $(size_mib backup.db) + 200))
    cp backup.db source.db
}

build_member() {
    check_source || fail "the data is damaged; read $PWD/source.log"
    [ "$(json_number revision <source.json)" -ge "$revision" ] || fail "the data is older than revision $revision; write a new runbook"
    stored=$(sed -n 's/.*"version":"3\.\([0-9]*\).*/\1/p' source.json)
    [ "${stored:-0}" -le "$(sed -n 's/^etcd Version: 3\.\([0-9]*\).*/\1/p' version.out)" ] ||
        fail "the data has storage version 3.$stored, which this node's etcd cannot open; install etcd 3.$stored on every member, or use an earlier backup"
    flags=(--name="$name" --initial-advertise-peer-urls="$peer_urls" --initial-cluster="$members" --initial-cluster-token="$token")
    # Only a snapshot ends with a checksum.
    [ $(($(stat -c %s source.db) % 512)) = 32 ] || flags+=(--skip-hash-check)
    if [[ $(bin/etcdutl snapshot restore --help) = *--bump-revision* ]]; then
        flags+=(--bump-revision="$bump" --mark-compacted)
    else
        echo "WARNING: this etcd cannot bump the revision. At the end, restart every kubelet and every pod that uses the API."
    fi
    rm -rf new
    bin/etcdutl snapshot restore source.db --data-dir=new "${flags[@]}" >restore.log 2>&1 || fail "the restore failed; read $PWD/restore.log"
}

start_first_member() {
    [ ! -e backup.db ] || cmp -s backup.db source.db || fail "backup.db was replaced after the new data was built; copy the first backup again"
    once require_stopped "${others[@]}"
    once install_data new
    start_etcd
    wait_for_quorum
    ctl member list | grep "^0*$member_id," || fail "etcd did not start with the restored data"
    ctl alarm disarm
}

join_cluster() {
    own_endpoint=$endpoint
    endpoint=$cluster_endpoint
    ctl member list | grep "^0*$member_id," >/dev/null || fail "the cluster to join does not run at $endpoint; complete the earlier stages"
    once join_as_learner
    once install_data new
    start_etcd
    endpoint=$own_endpoint retry 300 "etcd did not start; read: $log_command" ctl endpoint status
    retry 300 "the learner did not catch up; read: $log_command" promote_learner
    endpoint=$own_endpoint
    wait_for_quorum
}

promote() {
    endpoint=$cluster_endpoint retry 300 "the learner did not catch up; read: $log_command" promote_learner
    wait_for_quorum
}

remove_members() {
    require_stopped "${addresses[@]}"
    wait_for_quorum
    for id in "${ids[@]}"; do
        retry 60 "cannot remove the member $id" remove_member "$id"
    done
    ctl member list
}

start_member() {
    set_owner
    start_etcd
    retry 300 "etcd did not start; read: $log_command" is_listening "$peer_address"
}

# The guard knows only the members that served when the runbook was written.
# A request also fails during an election, so one failure does not show that the quorum is lost.
keep_quorum() {
    if [ ! -e accept-outage ] && is_listening "$peer_address" &&
        { has_quorum || has_quorum || has_quorum; } 2>/dev/null; then
        retry 60 "etcd would lose its quorum without $node; first start the members that are down. To stop it anyway: sudo touch $PWD/accept-outage" has_spare_vote
    fi
}

require_files() {
    if [ ! -e "$snap_dir/db" ] || ! has_log; then
        fail "the database or the write-ahead log is missing, so etcd could start as a new cluster; write a new runbook"
    fi
}

disable_force_new_cluster() {
    turn_off_force_new_cluster
}

# Editing the manifest of a running member would restart it.
disable_force_new_cluster_if_down() {
    if [ -e member-stopped ] || ! is_listening "$peer_address"; then
        turn_off_force_new_cluster
    fi
}

change_quota() {
    edit_settings "s/(quota.backend.bytes\W+)[0-9]\w*/\1$quota/I
        /name: *\"?ETCD_QUOTA_BACKEND_BYTES/ { n; s/[0-9]+/$quota/ }"
    grep -qsw "$quota" "${settings_files[@]}" || fail "set quota-backend-bytes to $quota in one of: ${settings_files[*]}"
}

add_quota_flag() {
    once edit_settings "s/^( *- )\W?--data-dir.*/\1--quota-backend-bytes=$quota\n&/"
    grep -qsw "$quota" "${settings_files[@]}" || fail "set quota-backend-bytes to $quota in one of: ${settings_files[*]}"
}

add_quota_field() {
    once edit_settings "s/^data-dir:.*/quota-backend-bytes: $quota\n&/"
    grep -qsw "$quota" "${settings_files[@]}" || fail "set quota-backend-bytes to $quota in one of: ${settings_files[*]}"
}

add_quota_variable() {
    printf '[Service]\nEnvironment=ETCD_QUOTA_BACKEND_BYTES=%s\n' "$quota" >edited
    replace_file "/etc/systemd/system/$unit.d/quota.conf" edited
}

compact() {
    wait_for_quorum
    revision=$(ctl endpoint status -w json | json_number revision)
    ctl --command-timeout=30m compact --physical "$revision" 2>compact.log ||
        grep -q 'has been compacted' compact.log || fail "$(tail -n 1 compact.log)"
}

defragment() {
    require_space "$snap_dir" $(($(ctl endpoint status -w json | json_number dbSizeInUse) / 1048576 + 100))
    ctl --command-timeout=30m defrag
    wait_for_quorum
    size=$(ctl endpoint status -w json | json_number dbSize)
    [ "$quota" -lt 0 ] || [ "$size" -lt "$quota" ] || fail "the database still exceeds its quota; write a new runbook"
}

disarm() {
    wait_for_quorum
    retry 60 "a member is down, or its data differs; write a new runbook" hashes_match
    ctl alarm disarm
}

check_cluster() {
    wait_for_quorum
    retry 120 "a member is unhealthy; write a new runbook" ctl endpoint health --cluster
    retry 60 "the members' data differs; write a new runbook" hashes_match
    [ "$(ctl member list | grep -c 'false$')" -ge "$voters" ] || fail "fewer than $voters members have joined"
    ctl endpoint status --cluster -w table
}

renew_authority() {
    openssl x509 -in "$old" -signkey "$key" -days 3650 -sha256 -out "$new"
}

create_authority() {
    [ -s "$key" ] || openssl genrsa -out "$key" 3072
    printf '%s\n' basicConstraints=critical,CA:TRUE keyUsage=critical,digitalSignature,keyCertSign subjectKeyIdentifier=hash >extensions
    openssl req -new -key "$key" -subj "/CN=etcd-$(basename "$key" .key)" |
        openssl x509 -req -signkey "$key" -days 3650 -sha256 -extfile extensions -out "$new"
}

note_quorum() {
    if is_listening "$peer_address" && has_quorum 2>/dev/null; then
        touch had-quorum
    fi
}

await_quorum() {
    wait_for_quorum
}

regain_quorum() {
    [ ! -e had-quorum ] || wait_for_quorum
}

resume_clients() {
    if [ -e had-quorum ]; then
        start_control_plane
        retry 300 "the API server did not start; labtool status -i INVENTORY finds the cause" is_listening "${api_address[0]}"
    fi
}

prepare_way_back() {
    rm -rf new source.db copy partial
    if [ ! -e member-stopped ] && is_listening "$peer_address"; then
        echo "This runbook did not stop etcd on $node, so it keeps running"
        finish
        exit 0
    fi
}

stop_without_copy() {
    stop_member
}

# The manifest of an empty member moves away, because starting any other pod starts the kubelet.
start_unless_empty() {
    if has_log; then
        start_etcd
    elif ! is_listening "$peer_address"; then
        stop_etcd
        touch left-down
        echo "WARNING: etcd stays down on $node, where it could start an empty cluster. Write a new runbook."
    fi
}

start_stacked_clients() {
    if [ -e left-down ]; then
        echo "WARNING: the control plane is not started on $node, because its etcd is down."
    else
        start_control_plane
    fi
}

put_back_data() {
    if [ -e data-changed ]; then
        require_stopped "${others[@]}"
        install_data preserved
    fi
}

undo_replacement() {
    endpoint=$cluster_endpoint
    if [ -e data-changed ] && [[ $(own_entry) = *false ]]; then
        echo "$node has already joined with the cluster's data, and keeps it"
    elif [ -e new ]; then
        has_quorum
        stop_member
        remove_own_learner
        [ ! -e data-changed ] || install_data preserved
    fi
}

put_back_files() {
    for file in "${files[@]}"; do
        [ ! -e "files$file" ] || cat "files$file" >"$file"
    done
}

check_blank_host() {
    require_blank
    [[ $(kubelet --version) = *" $series."* ]] || fail "install the kubelet $kubelet"
    crictl info >/dev/null 2>crictl.log || fail "install crictl, and start the container runtime: $(tail -n 1 crictl.log)"
    for wanted in "${images[@]}"; do
        crictl inspecti "$wanted" >/dev/null 2>&1 || crictl pull "$wanted" || fail "cannot pull $wanted"
    done
}

install_node_files() {
    require_blank
    [[ $(sha256sum files.tar) = "$sha256"* ]] || fail "$PWD/files.tar is not the file that labtool examined; paste the previous stage again"
    rm -rf root
    (umask 022 && mkdir root && tar -C root -xpf files.tar)
    for manifest in "${manifests[@]}"; do
        mkdir -p "root${manifest%/*/*}/labtool-stopped"
        [ ! -e "root$manifest" ] || mv "root$manifest" "root${manifest%/*/*}/labtool-stopped/"
    done
    (cd root && find . ! -type d -print0) >installed.list
    if [ ! -e replaced.tar ]; then
        tar -C / --ignore-failed-read --null -T - -c <installed.list >partial.tar 2>/dev/null
        mv partial.tar replaced.tar
    fi
    systemctl stop kubelet
    tar -C root -c . | tar -C / -xp --no-overwrite-dir --keep-directory-symlink
    sync
    rm -r root files.tar
    systemctl enable --quiet kubelet
    start_units kubelet
}

remove_node_files() {
    if [ -e replaced.tar ]; then
        systemctl stop kubelet
        (cd / && xargs -0 rm -f) <installed.list
        tar -C / -xpf replaced.tar
        systemctl daemon-reload
    fi
    rm -rf root files.tar
}

# The remaining functions are not printed. The survey runs them in a temporary directory.

survey_status() {
    require_space "$PWD" 200
    find_tools
    if is_listening "$peer_address" && ctl endpoint status -w json >status.out 2>status.log; then
        ! ctl alarm list >alarms.out || echo yes >quorum.out
        [ ! -e quorum.out ] || ctl member list -w json >members.out || true
    fi
    if [ ! -e quorum.out ]; then
        grep -soE '(x509|tls): [^"\\]*|permission denied|user name is empty' status.log | head -n 1 >rejection.out || true
        bash -c "$log_command" 2>&1 | grep -oE "$fatal_errors" | tail -n 1 >fatal.out || true
    fi
}

# A member that rejects etcdctl does not report its version.
survey_process() {
    pid=$(systemctl show --property=MainPID "$unit" | sed -n 's/^MainPID=//p') || true
    if [[ $(readlink "/proc/${pid:-0}/exe") =~ /etcd( \(deleted\))?$ ]]; then
        "/proc/$pid/exe" --version | sed -n 's/^etcd Version: //p' >running.out || true
    fi
}

survey_hash() {
    find_tools
    ! has_quorum || ctl endpoint status -w json >status.out || true
    ctl --command-timeout=5m endpoint hashkv --rev="$revision" -w json >hash.out || true
}

survey_copy() {
    require_space "$PWD" $((2 * $(size_mib "$snap_dir" "$wal_dir") + 400))
    unshare --net true
    find_tools
    for method in "${methods[@]}"; do
        rm -f source.db
        case $method in
        log | log_only)
            copy_data copy
            [ "$method" = log ] || rm -f copy/member/snap/db
            replay_log || true
            ;;
        snapshot) save_snapshot source.db || true ;;
        database) cp "$snap_dir/db" source.db ;;
        esac
        if [ -s source.db ] && check_source; then
            echo "$method" >method.out
            exit 0
        fi
        ! grep -qsE 'no space left|cannot allocate memory|out of memory' etcd.log snapshot.log || fail "too little disk space or memory to test a copy"
    done
    rm -f source.db
}
