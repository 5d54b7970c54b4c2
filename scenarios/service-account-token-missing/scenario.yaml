title:
  en: 'An application cannot call the API: "token: No such file or directory"'
  ru: "Приложение не может обратиться к API: «token: No such file or directory»"
story:
  en: >
    Deployment `watcher` in namespace `$NS` counts pods through the API, which every ServiceAccount there is allowed
    to do. Since the namespace was hardened, `watcher` has no token.

    - Fix `watcher`.

    - Other pods must still get no token by default.
  ru: >
    Deployment `watcher` в пространстве имён `$NS` считает поды через API. Смотреть их список там разрешено любому
    ServiceAccount. С тех пор как пространство имён сделали безопаснее, `watcher` не находит в своём поде токена.

    - Сделайте так, чтобы он снова считал.

    - Поды, которые об этом не просят, по-прежнему не должны получать токен.
docs:
  - https://kubernetes.io/docs/tasks/configure-pod-container/configure-service-account/
topology: 1-node
domain: architecture
competencies: [rbac]
exams: {ckad: [service-accounts], cks: [service-accounts]}
isolated: true
minutes: 6
begin: m1
prepare:
  - where: m1
    do: |
      kc -n "$NS" create role pods --verb=list --resource=pods
      kc -n "$NS" create rolebinding pods --role=pods --group="system:serviceaccounts:$NS"
      kc -n "$NS" apply -f - <<END
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: watcher}
      spec:
        selector: {matchLabels: {app: watcher}}
        template:
          metadata: {labels: {app: watcher}}
          spec:
            terminationGracePeriodSeconds: 1
            tolerations: [{key: node-role.kubernetes.io/control-plane}]
            containers:
              - name: watcher
                image: $AGNHOST
                command: [bash, -c]
                args:
                  - |
                    at=/var/run/secrets/kubernetes.io/serviceaccount
                    while sleep 1; do
                      token=\$(cat \$at/token) && curl -s -m 5 --cacert \$at/ca.crt -H "Authorization: Bearer \$token" \
                        https://kubernetes.default.svc/api/v1/namespaces/$NS/pods | grep -c '"hostIP"'
                    done
      END
keeps: [deployment/watcher]
faults:
  - where: m1
    do: |
      kc -n "$NS" patch serviceaccount default -p '{"automountServiceAccountToken":false}'
      kc -n "$NS" rollout restart deployment watcher
      kc -n "$NS" rollout status deployment watcher --timeout=$((90 * PACE))s
symptom:
  where: m1
  shows: |
    kc -n "$NS" logs deployment/watcher --tail=1 | grep -q 'token: No such file or directory'
checks:
  - points: 3
    where: m1
    claim:
      en: watcher counts pods
      ru: watcher считает поды
    look: |
      any_api
      said=$(kc -n "$NS" logs deployment/watcher --tail=1 2>/dev/null) || found "failed to read the log"
      echo "$said" | grep -qx '[1-9][0-9]*' || found "watcher logs: $(echo "$said" | cut -c1-120)"
    advice:
      en: the settings that control token mounting
      ru: настройки монтирования токена
  - points: 2
    where: m1
    claim:
      en: Pods get no token by default
      ru: По умолчанию поды не получают токен
    look: |
      any_api
      said=$(kc -n "$NS" create --dry-run=server -o json -f - <<END
      {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "trial"},
       "spec": {"containers": [{"name": "trial", "image": "$AGNHOST"}]}}
      END
      ) || cannot "the pod dry run failed"
      ! echo "$said" | grep -q serviceAccountToken || found "a new pod would get a token by default"
    advice:
      en: the default ServiceAccount
      ru: настройки ServiceAccount default
hints:
  - en: The token is mounted as a volume. Compare with a pod in kube-system.
    ru: Токен попадает в под в виде тома. Сравните с каким-нибудь подом из kube-system.
  - en: "`kubectl get serviceaccount default -o yaml` shows the change."
    ru: "`kubectl get serviceaccount default -o yaml` показывает, что изменили."
  - en: automountServiceAccountToken on a pod overrides the setting on its ServiceAccount.
    ru: automountServiceAccountToken есть у ServiceAccount и у пода. Если задано у обоих, действует то, что у пода.
solutions:
  - name:
      en: enable token mounting in the pod template
      ru: включить монтирование токена в шаблоне пода
    steps:
      - where: m1
        do: |
          kc -n "$NS" patch deployment watcher -p '{"spec":{"template":{"spec":{"automountServiceAccountToken":true}}}}'
          kc -n "$NS" rollout status deployment watcher --timeout=$((90 * PACE))s
  - name:
      en: use a dedicated ServiceAccount
      ru: использовать отдельный ServiceAccount
    steps:
      - where: m1
        do: |
          kc -n "$NS" create serviceaccount watcher
          kc -n "$NS" set serviceaccount deployment watcher watcher
          kc -n "$NS" rollout status deployment watcher --timeout=$((90 * PACE))s
explanation:
  en: >
    Most applications never call the API, so a mounted token only helps an attacker. Disable automounting on the
    default ServiceAccount, and give API clients a dedicated account with minimal permissions.
    kubernetes.io/docs/tasks/configure-pod-container/configure-service-account
  ru: >
    Большинство приложений никогда не обращаются к API, и токен в их поде полезен только взломщику. Поэтому для
    ServiceAccount default его лучше отключить, а приложениям, которым он нужен, дать отдельную учётную запись с
    необходимыми правами. kubernetes.io/docs/tasks/configure-pod-container/configure-service-account
