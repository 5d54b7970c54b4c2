title:
  en: "`kubectl logs` is empty for a running application"
  ru: Приложение работает, а `kubectl logs` ничего не показывает
story:
  en: >
    Deployment `orders` in namespace `$NS` logs each order to `/var/log/orders/orders.log`, so `kubectl logs` is empty
    and the records are lost with the pod.

    - Stream these lines to the pod's log without changing the application.
  ru: >
    Deployment `orders` в пространстве имён `$NS` записывает каждый заказ, но `kubectl logs` ничего не выводит, а
    записанное пропадает вместе с подом.

    - Само приложение изменить нельзя: оно всегда пишет в файл `/var/log/orders/orders.log`.

    - Сделайте так, чтобы его строки, в том числе новые, появлялись в логе пода.
docs:
  - https://kubernetes.io/docs/concepts/cluster-administration/logging/
topology: 1-node
domain: troubleshooting
competencies: [logs]
exams: {ckad: [multi-container, logs]}
isolated: true
minutes: 8
begin: m1
prepare:
  - {where: m1, do: kc -n "$NS" create configmap about --from-literal=file=/var/log/orders/orders.log}
faults:
  - where: m1
    do: |
      kc -n "$NS" apply -f - <<END
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: orders}
      spec:
        selector: {matchLabels: {app: orders}}
        template:
          metadata: {labels: {app: orders}}
          spec:
            terminationGracePeriodSeconds: 1
            tolerations: [{key: node-role.kubernetes.io/control-plane}]
            containers:
              - name: orders
                image: $AGNHOST
                command: [bash, -c]
                args:
                  - |
                    mkdir -p /var/log/orders
                    while sleep 1; do echo "order \$((n += 1))" >>/var/log/orders/orders.log; done
      END
      kc -n "$NS" rollout status deployment orders --timeout=$((90 * PACE))s
symptom:
  where: m1
  shows: |
    kc -n "$NS" exec deployment/orders -- tail -n 1 /var/log/orders/orders.log | grep -q '^order'
    test -z "$(kc -n "$NS" logs deployment/orders)"
checks:
  - points: 4
    where: m1
    claim:
      en: New orders appear in the pod's log
      ru: Новые заказы появляются в логе пода
    look: |
      any_api
      pod=$(kc -n "$NS" get pods -l app=orders --field-selector=status.phase=Running -o name | tail -1)
      test -n "$pod" || found "no orders pod is running"
      last() {
        kc -n "$NS" logs "$pod" --all-containers --tail=20 2>/dev/null | sed -n 's/.*order \([0-9]\)/\1/p' | sort -n |
          tail -1
      }
      first=$(last)
      test -n "$first" || found "the log contains no orders"
      soon 6 '[ "$(last)" -gt "$first" ]' >/dev/null || found "the log stopped after order $first"
    advice:
      en: the containers' standard output
      ru: стандартный вывод контейнеров
  - points: 1
    where: m1
    claim:
      en: The orders application is unchanged
      ru: Приложение orders не изменено
    look: |
      any_api
      kc -n "$NS" get deployment orders -o json | jq -e '.spec.template.spec.containers[] | select(.name == "orders") |
        (.command + .args | join(" ") | contains("/var/log/orders/orders.log"))' >/dev/null ||
        found "the application's log path was changed"
    advice:
      en: the command of the orders container
      ru: команду контейнера orders
hints:
  - en: "`kubectl logs` shows only a container's stdout and stderr."
    ru: "`kubectl logs` показывает только stdout и stderr контейнера."
  - en: Another container in the pod can read the file through a shared volume.
    ru: Другой контейнер пода может читать файл через общий том.
  - en: Share an emptyDir and follow the file with `tail -n +1 -F FILE`.
    ru: "`tail -n +1 -F ФАЙЛ` выводит все строки и каждую новую. Том — emptyDir."
solutions:
  - name:
      en: stream the file from a sidecar
      ru: sidecar, который выводит файл
    steps:
      - where: m1
        do: |
          kc -n "$NS" get deployment orders -o json | jq '.spec.template.spec |= (
            .volumes = [{name: "log", emptyDir: {}}] |
            .containers[0].volumeMounts = [{name: "log", mountPath: "/var/log/orders"}] |
            .initContainers = [{name: "log", restartPolicy: "Always", image: .containers[0].image,
              command: ["tail", "-n", "+1", "-F", "/var/log/orders/orders.log"],
              volumeMounts: .containers[0].volumeMounts}])' | kc replace -f -
          kc -n "$NS" rollout status deployment orders --timeout=$((90 * PACE))s
  - name:
      en: replace the file with a symlink to stdout
      ru: ссылка на стандартный вывод вместо файла
    steps:
      - where: m1
        do: |
          kc -n "$NS" get deployment orders -o json | jq '.spec.template.spec.containers[0].args[0] |=
            "mkdir -p /var/log/orders; ln -s /proc/1/fd/1 /var/log/orders/orders.log; " + .' | kc replace -f -
          kc -n "$NS" rollout status deployment orders --timeout=$((90 * PACE))s
explanation:
  en: >
    The container runtime stores stdout and stderr on the node, where `kubectl logs` reads them. Files inside the
    container are not collected. Many images link their log files to /dev/stdout; otherwise use a streaming sidecar.
    kubernetes.io/docs/concepts/cluster-administration/logging
  ru: >
    Среда выполнения сохраняет то, что контейнер пишет в стандартный вывод и вывод ошибок, а `kubectl logs` читает
    это с узла. Файлы внутри контейнера не собираются. Во многих образах файлы логов уже при сборке — ссылки на
    /dev/stdout; где это невозможно, файл выводит sidecar.
    kubernetes.io/docs/concepts/cluster-administration/logging
