title:
  en: Set memory defaults and a quota for a namespace
  ru: Задайте квоту и значения памяти по умолчанию
story:
  en: >
    - In namespace `$NS`, containers that specify no resources must get a memory request of `32Mi` and a memory limit
    of `64Mi`.

    - The memory limits of all pods together must not exceed `256Mi`.
  ru: >
    - В пространстве имён `$NS` контейнеры без указанных ресурсов должны получать запрос памяти `32Mi` и лимит `64Mi`.

    - Сумма лимитов памяти всех подов не должна превышать `256Mi`.
docs:
  - https://kubernetes.io/docs/concepts/policy/limit-range/
  - https://kubernetes.io/docs/concepts/policy/resource-quotas/
topology: 1-node
domain: workloads
competencies: [scheduling]
exams: {ckad: [quotas]}
isolated: true
minutes: 6
begin: m1
checks:
  - points: 2
    where: m1
    claim:
      en: A new container gets the default request and limit
      ru: Новый контейнер получает запрос и лимит по умолчанию
    look: |
      pod=$(kc -n "$NS" run probe --image="$AGNHOST" --dry-run=server -o json 2>&1) || found "$pod"
      memory=$(jq -r '.spec.containers[0].resources |
        "\(.requests.memory // "not set")/\(.limits.memory // "not set")"' <<<"$pod")
      test "$memory" = 32Mi/64Mi || found "the memory request is ${memory%/*}, and the limit is ${memory#*/}"
    advice:
      en: the LimitRange
      ru: объект LimitRange
  - points: 2
    where: m1
    claim:
      en: Memory limits are capped at 256Mi in total
      ru: Сумма лимитов памяти ограничена 256Mi
    look: |
      expect_json resourcequotas 'any(.items[]; .status.hard["limits.memory"] == "256Mi" and
        .spec.scopes == null and .spec.scopeSelector == null)' "no quota caps the memory limits of all pods at 256Mi"
    advice:
      en: the resource names in the ResourceQuota
      ru: имена ресурсов в ResourceQuota
hints:
  - en: A LimitRange sets defaults per container; a ResourceQuota caps the total.
    ru: LimitRange задаёт значения для контейнера, а ResourceQuota ограничивает сумму.
  - en: Use default and defaultRequest in the LimitRange, and limits.memory in the quota.
    ru: В LimitRange нужны default и defaultRequest, а в квоте — limits.memory.
solutions:
  - name:
      en: set explicit defaults
      ru: задать значения по умолчанию явно
    steps:
      - where: m1
        do: |
          kc -n "$NS" apply -f - <<END
          apiVersion: v1
          kind: LimitRange
          metadata: {name: memory}
          spec: {limits: [{type: Container, default: {memory: 64Mi}, defaultRequest: {memory: 32Mi}}]}
          END
          kc -n "$NS" create quota memory --hard=limits.memory=256Mi
  - name:
      en: set a maximum, which also becomes the default limit
      ru: задать максимум, который станет и лимитом по умолчанию
    steps:
      - where: m1
        do: |
          kc -n "$NS" apply -f - <<END
          apiVersion: v1
          kind: LimitRange
          metadata: {name: memory}
          spec: {limits: [{type: Container, max: {memory: 64Mi}, defaultRequest: {memory: 32Mi}}]}
          END
          kc -n "$NS" create quota memory --hard=limits.memory=256Mi,requests.memory=256Mi
mistakes:
  - name:
      en: set a quota on memory, which counts requests
      ru: задать квоту на memory, которая учитывает запросы
    fails: [2]
    steps:
      - where: m1
        do: |
          kc -n "$NS" apply -f - <<END
          apiVersion: v1
          kind: LimitRange
          metadata: {name: memory}
          spec: {limits: [{type: Container, default: {memory: 64Mi}, defaultRequest: {memory: 32Mi}}]}
          END
          kc -n "$NS" create quota memory --hard=memory=256Mi
explanation:
  en: >
    Admission applies LimitRange defaults first and then checks quotas. Neither changes existing pods. In a quota,
    memory is short for requests.memory. kubernetes.io/docs/concepts/policy/limit-range
  ru: >
    Admission сначала подставляет значения из LimitRange, а затем проверяет квоты. Существующие поды при этом не
    меняются. В квоте memory означает requests.memory. kubernetes.io/docs/concepts/policy/limit-range
