title:
  en: Enforce the restricted Pod Security Standard
  ru: Включите стандарт Pod Security restricted
story:
  en: >
    - Make namespace `$NS` reject pods that violate the latest version of the `restricted` Pod Security Standard.

    - No pod that violates it may remain there.

    - Deployment `web` must comply and run, with all its containers and a writable `/cache`, whose content is
    disposable.

    - Delete standalone pods only if they violate the standard.
  ru: >
    - Пространство имён `$NS` должно отклонять поды, нарушающие последнюю версию стандарта Pod Security `restricted`.

    - Таких подов в нём не должно остаться.

    - Deployment `web` должен соответствовать стандарту и работать со всеми своими контейнерами и доступным для записи
    каталогом `/cache`, содержимое которого можно потерять.

    - Отдельные поды удаляйте, только если они нарушают стандарт.
docs:
  - https://kubernetes.io/docs/concepts/security/pod-security-admission/
topology: 1-node
exams:
  cks: [pod-security]
isolated: true
minutes: 9
begin: m1
prepare:
  - where: m1
    do: |
      kc -n "$NS" create -f - <<END
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        selector: {matchLabels: {app: web}}
        template:
          metadata: {labels: {app: web}}
          spec:
            terminationGracePeriodSeconds: 1
            initContainers: [{name: setup, image: "$AGNHOST", command: ["true"], securityContext: {runAsUser: 0}}]
            containers:
              - name: web
                image: $AGNHOST
                args: [netexec]
                securityContext: {capabilities: {add: [NET_ADMIN]}}
                volumeMounts: [{name: cache, mountPath: /cache}]
            volumes: [{name: cache, hostPath: {path: /tmp}}]
      END
      for pod in report:RuntimeDefault export:Unconfined; do
        kc -n "$NS" create -f - <<END
      apiVersion: v1
      kind: Pod
      metadata: {name: ${pod%:*}}
      spec:
        terminationGracePeriodSeconds: 1
        securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: ${pod#*:}}}
        containers:
          - name: main
            image: $AGNHOST
            securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      END
      done
      await_rollout web
keeps: [deployment/web, pod/report]
checks:
  - points: 2
    where: m1
    claim:
      en: The namespace rejects pods that are not restricted
      ru: Пространство имён отклоняет поды вне стандарта restricted
    look: |
      kc -n "$NS" run trial --image="$AGNHOST" --dry-run=server 2>&1 |
        grep -q 'Forbidden.*violates PodSecurity "restricted:latest"' ||
        found "a pod with default settings is not rejected by restricted:latest"
    advice:
      en: the namespace's labels
      ru: метки пространства имён
  - points: 2
    where: m1
    claim:
      en: No existing pod violates the standard
      ru: Ни один из существующих подов не нарушает стандарт
    look: |
      # Admission evaluates existing pods only if the labels change, so the dry run changes the version.
      version=${VERSION%.*}
      pinned=$(kc get namespace "$NS" -o 'jsonpath={.metadata.labels.pod-security\.kubernetes\.io/enforce-version}')
      if [ "$pinned" = "$version" ]; then version=latest; fi
      warnings=$(kc label namespace "$NS" --overwrite --dry-run=server pod-security.kubernetes.io/enforce=restricted \
        "pod-security.kubernetes.io/enforce-version=$version" 2>&1 >/dev/null)
      test -z "$warnings" || found "$(tail -1 <<<"$warnings" | cut -d' ' -f2-)"
    advice:
      en: the warnings when the label is set
      ru: предупреждения при установке метки
  - points: 2
    where: m1
    claim:
      en: web runs with all its containers and a writable /cache
      ru: web работает со всеми контейнерами и может писать в /cache
    look: |
      expect_rollout web 1
      expect_json deployment/web '.spec.template.spec |
        [.initContainers[]?.name, .containers[].name] == ["setup", "web"]' \
        "the containers of web changed"
      in_pod web test -w /cache || found "/cache is not writable"
    advice:
      en: the events of the ReplicaSet and its pod
      ru: события ReplicaSet и его пода
hints:
  - en: Setting the label pod-security.kubernetes.io/enforce prints a warning for each existing pod that violates it.
    ru: При установке метки pod-security.kubernetes.io/enforce выводится предупреждение о каждом поде-нарушителе.
  - en: >
      Init containers must comply too. The image runs as root unless you set runAsUser. Replace hostPath with
      emptyDir.
    ru: Стандарт действует и на init-контейнеры. Без runAsUser образ работает от root. Замените hostPath на emptyDir.
solutions:
  - name:
      en: set the shared fields for the whole pod
      ru: задать общие поля для всего пода
    steps:
      - where: m1
        do: |
          kc label namespace "$NS" pod-security.kubernetes.io/enforce=restricted
          kc -n "$NS" delete pod export
          context='{runAsUser: null, allowPrivilegeEscalation: false, capabilities: {add: null, drop: [ALL]}}'
          kc -n "$NS" patch deployment web -p "spec: {template: {spec: {
            securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}},
            initContainers: [{name: setup, securityContext: $context}],
            containers: [{name: web, securityContext: $context}],
            volumes: [{name: cache, hostPath: null, emptyDir: {}}]}}}"
          await_rollout web
  - name:
      en: fix each container first, then enforce the standard
      ru: сначала исправить каждый контейнер, затем включить стандарт
    steps:
      - where: m1
        do: |
          kc -n "$NS" get deployment web -o json | jq '.spec.template.spec |= (
            .volumes = [{name: "cache", emptyDir: {medium: "Memory"}}] |
            (.initContainers[], .containers[]).securityContext = {runAsNonRoot: true, runAsUser: 65534,
              allowPrivilegeEscalation: false, capabilities: {drop: ["ALL"]},
              seccompProfile: {type: "RuntimeDefault"}})' |
            kc replace -f -
          await_rollout web
          kc -n "$NS" delete pod export
          kc label namespace "$NS" pod-security.kubernetes.io/enforce=restricted \
            pod-security.kubernetes.io/enforce-version=latest
mistakes:
  - name:
      en: only warn, and set runAsNonRoot without a user
      ru: только предупреждать и задать runAsNonRoot без пользователя
    fails: [1, 2, 3]
    steps:
      - where: m1
        do: |
          kc label namespace "$NS" pod-security.kubernetes.io/warn=restricted
          kc -n "$NS" patch deployment web -p 'spec: {template: {spec: {securityContext: {runAsNonRoot: true}}}}'
  - name:
      en: only label the namespace
      ru: только поставить метку на пространство имён
    fails: [2]
    steps:
      - where: m1
        do: |
          kc label namespace "$NS" pod-security.kubernetes.io/enforce=restricted
explanation:
  en: >
    Pod Security admission checks pods when they are created, and never evicts running ones. A Deployment that
    violates the standard is accepted, but its ReplicaSet cannot create pods, so the problem appears at the next
    rollout. kubernetes.io/docs/concepts/security/pod-security-admission
  ru: >
    Pod Security проверяет поды при создании и не вытесняет работающие. Deployment с нарушениями будет принят, но
    его ReplicaSet не сможет создать поды, и проблема проявится при следующем обновлении.
    kubernetes.io/docs/concepts/security/pod-security-admission
