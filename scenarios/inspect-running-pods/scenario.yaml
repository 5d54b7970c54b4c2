title:
  en: Collect evidence from running pods
  ru: Соберите данные из работающих подов
story:
  en: >
    One container in namespace `$NS` exited with code 3 and was restarted.

    - On `m1`, write its name as `POD/CONTAINER` to `/srv/$NS/crashed.txt`, and the last line that it logged before it
    exited to `/srv/$NS/cause.txt`.

    - The image of pod `ledger` has no shell or other tools. Copy the file `/data/ticket` from that pod to
    `/srv/$NS/ticket.txt`.

    `/srv/$NS/image` names an image that has a shell.
  ru: >
    Один из контейнеров в пространстве имён `$NS` завершился с кодом 3 и был перезапущен.

    - На `m1` запишите его имя в виде ПОД/КОНТЕЙНЕР в `/srv/$NS/crashed.txt`, а последнюю строку его лога перед
    завершением — в `/srv/$NS/cause.txt`.

    - В образе пода `ledger` нет ни оболочки, ни других утилит. Скопируйте из этого пода файл `/data/ticket` в
    `/srv/$NS/ticket.txt`.

    Образ с оболочкой указан в `/srv/$NS/image`.
docs:
  - https://kubernetes.io/docs/tasks/debug/debug-application/debug-running-pod/
topology: 1-node
exams: {ckad: [debugging, logs]}
isolated: true
minutes: 8
begin: m1
prepare:
  - where: m1
    do: |
      echo "$AGNHOST" >"/srv/$NS/image"
      pause=$(crictl images -o json | jq -r 'first(.images[].repoTags[] | select(contains("/pause:")))')
      cat >"/srv/$NS/run.sh" <<'END'
      echo "starting $1"
      if [ -n "$2" ] && mkdir "/state/$1" 2>/dev/null; then
        echo "batch $(sha256sum <<<"$POD_UID" | cut -c 1-8) was rejected"
        exit "$2"
      fi
      echo "$1 is ready"
      exec /agnhost pause
      END
      kc -n "$NS" create configmap program --from-file="/srv/$NS/run.sh"
      rm "/srv/$NS/run.sh"
      container() {
        echo "{name: $1, image: '$AGNHOST', command: [bash, /program/run.sh, $1, '$2'],
          env: [{name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}],
          volumeMounts: [{name: program, mountPath: /program}, {name: state, mountPath: /state}]}"
      }
      for pod in orders:1: payments::3; do
        IFS=: read -r name first second <<<"$pod"
        kc -n "$NS" create -f - <<END
      apiVersion: v1
      kind: Pod
      metadata: {name: $name}
      spec:
        volumes: [{name: program, configMap: {name: program}}, {name: state, emptyDir: {}}]
        containers: [$(container api "$first"), $(container worker "$second")]
      END
      done
      kc -n "$NS" create -f - <<END
      apiVersion: v1
      kind: Pod
      metadata: {name: ledger}
      spec:
        nodeName: $NODE
        securityContext: {runAsUser: 0}
        volumes: [{name: data, emptyDir: {}}]
        initContainers:
          - name: issue
            image: $AGNHOST
            command: [sh, -c, cat /proc/sys/kernel/random/uuid >/data/ticket]
            volumeMounts: [{name: data, mountPath: /data}]
        containers: [{name: ledger, image: "$pause", volumeMounts: [{name: data, mountPath: /data}]}]
      END
      soon 90 'kc -n "$NS" get pods -o json | jq -e "[.items[].status.containerStatuses[]] |
        length == 5 and all(.ready) and (map(.restartCount) | add) >= 2"'
keeps: [pod/orders, pod/payments, pod/ledger]
checks:
  - points: 1
    where: m1
    claim:
      en: crashed.txt names the container that exited with code 3
      ru: В crashed.txt указан контейнер, завершившийся с кодом 3
    look: |
      expect_lines "/srv/$NS/crashed.txt" payments/worker
    advice:
      en: the last state of each container
      ru: предыдущее состояние каждого контейнера
  - points: 2
    where: m1
    claim:
      en: cause.txt has its last line before the exit
      ru: В cause.txt записана его последняя строка перед завершением
    look: |
      uid=$(kc -n "$NS" get pod payments -o 'jsonpath={.metadata.uid}')
      expect_lines "/srv/$NS/cause.txt" "batch $(sha256sum <<<"$uid" | cut -c 1-8) was rejected"
    advice:
      en: the log of the container's previous run
      ru: лог предыдущего запуска контейнера
  - points: 3
    where: m1
    claim:
      en: ticket.txt is a copy of /data/ticket in ledger
      ru: ticket.txt — копия /data/ticket из ledger
    look: |
      uid=$(kc -n "$NS" get pod ledger -o 'jsonpath={.metadata.uid}')
      ticket=$(cat "/var/lib/kubelet/pods/$uid/volumes/kubernetes.io~empty-dir/data/ticket")
      expect_lines "/srv/$NS/ticket.txt" "$ticket"
    advice:
      en: how another container can see the files of ledger
      ru: как другой контейнер может увидеть файлы ledger
hints:
  - en: "`kubectl describe pod` shows each container's last state, and `kubectl logs --previous` its earlier log."
    ru: >
      `kubectl describe pod` показывает предыдущее состояние каждого контейнера, а `kubectl logs --previous` — его
      прошлый лог.
  - en: >
      `kubectl debug --target` adds a container that sees the target's processes. The files of process 1 are in
      /proc/1/root.
    ru: >
      `kubectl debug --target` добавляет контейнер, который видит процессы целевого. Файлы процесса 1 находятся в
      /proc/1/root.
solutions:
  - name:
      en: use the previous log and an ephemeral container
      ru: использовать прошлый лог и эфемерный контейнер
    steps:
      - where: m1
        do: |
          kc -n "$NS" get pods -o json | jq -r '.items[] | .metadata.name as $pod | .status.containerStatuses[] |
            select(.lastState.terminated.exitCode == 3) | "\($pod)/\(.name)"' >"/srv/$NS/crashed.txt"
          IFS=/ read -r pod container <"/srv/$NS/crashed.txt"
          kc -n "$NS" logs "$pod" -c "$container" --previous --tail=1 >"/srv/$NS/cause.txt"
          kc -n "$NS" debug ledger --image="$AGNHOST" --target=ledger --profile=general -c debugger -- sleep 600
          soon 60 'kc -n "$NS" exec ledger -c debugger -- cat /proc/1/root/data/ticket >"/srv/$NS/ticket.txt"'
  - name:
      en: read the volume on the node
      ru: прочитать том на узле
    steps:
      - where: m1
        do: |
          kc -n "$NS" describe pods | grep -E '^Name:|^  [a-z]+:$|Exit Code'
          echo payments/worker >"/srv/$NS/crashed.txt"
          kc -n "$NS" logs payments -c worker -p | tail -n 1 >"/srv/$NS/cause.txt"
          uid=$(kc -n "$NS" get pod ledger -o 'jsonpath={.metadata.uid}')
          cp "/var/lib/kubelet/pods/$uid/volumes/kubernetes.io~empty-dir/data/ticket" "/srv/$NS/ticket.txt"
mistakes:
  - name:
      en: take the first restarted container and its current log, and try exec
      ru: взять первый перезапущенный контейнер и его текущий лог и попробовать exec
    fails: [1, 2, 3]
    steps:
      - where: m1
        do: |
          echo orders/api >"/srv/$NS/crashed.txt"
          kc -n "$NS" logs orders -c api --tail=1 >"/srv/$NS/cause.txt"
          kc -n "$NS" exec ledger -- cat /data/ticket >"/srv/$NS/ticket.txt" || true
  - name:
      en: read the ticket from a copy of the pod
      ru: прочитать файл из копии пода
    fails: [3]
    steps:
      - where: m1
        do: |
          kc -n "$NS" get pods -o json | jq -r '.items[] | .metadata.name as $pod | .status.containerStatuses[] |
            select(.lastState.terminated.exitCode == 3) | "\($pod)/\(.name)"' >"/srv/$NS/crashed.txt"
          IFS=/ read -r pod container <"/srv/$NS/crashed.txt"
          kc -n "$NS" logs "$pod" -c "$container" --previous --tail=1 >"/srv/$NS/cause.txt"
          kc -n "$NS" debug ledger --copy-to=copy --set-image="ledger=$AGNHOST" --profile=general
          soon 60 'kc -n "$NS" exec copy -c ledger -- cat /data/ticket >"/srv/$NS/ticket.txt"'
explanation:
  en: >
    The kubelet keeps the status and the log of a container's previous run. An ephemeral container brings tools into a
    running pod without restarting it. A copy of the pod gets new volumes, so it does not have the original's data.
    kubernetes.io/docs/tasks/debug/debug-application/debug-running-pod
  ru: >
    kubelet хранит статус и лог предыдущего запуска контейнера. Эфемерный контейнер приносит утилиты в работающий под
    без его перезапуска. Копия пода получает новые тома, поэтому данных оригинала в ней нет.
    kubernetes.io/docs/tasks/debug/debug-application/debug-running-pod
