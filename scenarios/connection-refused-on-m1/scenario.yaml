title:
  en: Port 6443 on m1 returns "connection refused"
  ru: "Порт 6443 на m1 недоступен: «connection refused»"
story:
  en: >
    The API server on `m1` was reconfigured yesterday and no longer listens on port `6443`.

    - Restore it without weakening access control.
  ru: >
    После вчерашней перенастройки API-сервер на `m1` не слушает порт `6443`.

    - Восстановите его, не ослабляя контроль доступа.
docs:
  - https://kubernetes.io/docs/tasks/debug/debug-cluster/
topology: 1-node
domain: troubleshooting
competencies: [components]
minutes: 6
begin: m1
faults:
  - where: m1
    files: [/etc/kubernetes/manifests/kube-apiserver.yaml]
    do: inject apiserver-flag-misspelled
    undo: |
      rm -f $PKI/authorization.yaml
      restart_pod kube-apiserver
      api_ready
symptom:
  where: m1
  shows: |
    code=0; curl -sk -m 3 -o /dev/null "https://$ADDRESS:6443/readyz" || code=$?
    test $code = 7
checks:
  - points: 3
    where: m1
    claim:
      en: The API server on m1 is ready and handles requests
      ru: API-сервер m1 готов и отвечает на запросы
    look: |
      curl -sf -m 5 --cacert $PKI/ca.crt "https://$ADDRESS:6443/readyz" >/dev/null ||
        found "the API server is not ready"
      kc get nodes >/dev/null 2>&1 || found "the API server cannot list nodes"
    advice:
      en: the log of the exited container
      ru: лог завершившегося контейнера
  - points: 2
    where: m1
    claim:
      en: Users without permissions are denied
      ru: Пользователи без прав получают отказ
    look: |
      curl -sf -m 5 --cacert $PKI/ca.crt "https://$ADDRESS:6443/readyz" >/dev/null ||
        found "the API server is not ready"
      ! kc auth can-i get secrets -A --as=nobody >/dev/null 2>&1 || found "an unprivileged user can read Secrets"
    advice:
      en: the API server's authorization settings
      ru: настройки авторизации API-сервера
hints:
  - en: The API server runs in a container. `crictl ps -a` also lists exited containers.
    ru: API-сервер — это контейнер. Работает ли он? `crictl ps -a` показывает и завершившиеся.
  - en: Read its log with `crictl logs` or in /var/log/pods.
    ru: Прочитайте его лог через `crictl logs` или в /var/log/pods.
  - en: A flag in /etc/kubernetes/manifests/kube-apiserver.yaml is misspelled.
    ru: Один флаг в /etc/kubernetes/manifests/kube-apiserver.yaml написан с опечаткой.
solutions:
  - name:
      en: correct the flag
      ru: исправить флаг
    steps:
      - where: m1
        do: |
          edit $MANIFESTS/kube-apiserver.yaml 's/--authorisation-mode=/--authorization-mode=/'
          api_ready
  - name:
      en: use an authorization configuration file
      ru: использовать файл конфигурации авторизации
    steps:
      - where: m1
        do: |
          cat >$PKI/authorization.yaml <<END
          apiVersion: apiserver.config.k8s.io/v1
          kind: AuthorizationConfiguration
          authorizers:
          - {type: Node, name: node}
          - {type: RBAC, name: rbac}
          END
          edit $MANIFESTS/kube-apiserver.yaml \
            's|--authorisation-mode=.*|--authorization-config=/etc/kubernetes/pki/authorization.yaml|'
          restart_pod kube-apiserver
explanation:
  en: >
    The API server exits on an unknown flag, and the kubelet keeps restarting it. While the API is down, use
    `crictl` and /var/log/pods instead of `kubectl`. Deleting the flag also starts the server, but without
    --authorization-mode every authenticated user has full access.
    kubernetes.io/docs/reference/access-authn-authz/authorization
  ru: >
    API-сервер, получивший неизвестный флаг, сразу завершается, а kubelet запускает его снова и снова. Пока API
    недоступен, `kubectl` не поможет — помогут `crictl` и /var/log/pods. Если флаг просто удалить, API-сервер тоже
    поднимется, но без --authorization-mode любому, у кого есть сертификат или токен, разрешено всё.
    kubernetes.io/docs/reference/access-authn-authz/authorization
