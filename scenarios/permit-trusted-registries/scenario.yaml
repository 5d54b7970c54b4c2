title:
  en: Permit images only from trusted registries
  ru: Разрешите образы только из доверенных реестров
story:
  en: >
    - With a ValidatingAdmissionPolicy, make the API server reject pods in namespace `$NS` unless all their containers
    and init containers use images from `registry.k8s.io` or from `registry.books.test`.

    - The rule must also stop anyone from changing an existing pod to an image from elsewhere.

    - Pods in other namespaces must not be affected.
  ru: >
    - С помощью ValidatingAdmissionPolicy сделайте так, чтобы API-сервер отклонял поды в пространстве имён `$NS`, если
    хотя бы один контейнер или init-контейнер использует образ не из `registry.k8s.io` и не из `registry.books.test`.

    - Правило должно запрещать и замену образа в существующем поде на образ из другого реестра.

    - Поды других пространств имён оно затрагивать не должно.
docs:
  - https://kubernetes.io/docs/reference/access-authn-authz/validating-admission-policy/
topology: 1-node
exams:
  cks: [trusted-images]
minutes: 10
begin: m1
prepare:
  - where: m1
    do: |
      kc -n "$NS" run queued --image="$AGNHOST" --overrides='{"spec": {"schedulingGates": [{"name": "approval"}]}}'
keeps: [pod/queued]
cleanup:
  - where: m1
    undo: |
      since=$(kc get namespace "$NS" -o 'jsonpath={.metadata.creationTimestamp}' --ignore-not-found)
      if [ -n "$since" ]; then
        for name in $(kc get validatingadmissionpolicybindings,validatingadmissionpolicies -o json |
          jq -r --arg since "$since" '.items[] | select(.metadata.creationTimestamp >= $since) |
            "\(.kind)/\(.metadata.name)"'); do
          kc delete "$name"
        done
      fi
checks:
  - points: 3
    where: m1
    claim:
      en: Pods with an image from another registry are rejected
      ru: Поды с образом из другого реестра отклоняются
    look: |
      try() {  # NAMESPACE IMAGE...: submit a pod with these containers, and with $INIT as an init container
        jq -n --arg init "${INIT:-}" '{apiVersion: "v1", kind: "Pod", metadata: {generateName: "trial-"}, spec: {
          containers: [$ARGS.positional | to_entries[] | {name: "c\(.key)", image: .value}],
          initContainers: [$init | select(. != "") | {name: "init", image: .}]}}' --args "${@:2}" |
          kc create --raw "/api/v1/namespaces/$1/pods?dryRun=All" -f - 2>&1
      }
      denied() { grep -q 'ValidatingAdmissionPolicy.*denied request'; }
      for image in app:1 other.test/registry.k8s.io/app:1 registry.k8s.io.other.test/app:1 \
        registry.books.test.other.test/app:1 registry-books.test/app:1 \
        {docker.io/library,quay.io,ghcr.io,other.k8s.io,other.books.test}/app:1; do
        try "$NS" "$AGNHOST" $image | denied || found "a second container with image $image is not rejected"
      done
      # Also try each name in the policies' string literals, such as a third registry.
      policies=$(kc get validatingadmissionpolicies -o json) || cannot "the API is unavailable"
      for host in $(jq -r '[.items[].spec | .. | .expression? // empty | scan("[\"\u0027]([^\"\u0027]*)[\"\u0027]")[] |
        gsub("[][\\\\]"; "") | scan("[a-z0-9][a-z0-9.:-]+")] | unique - ["registry.k8s.io", "registry.books.test"] |
        .[:20][]' <<<"$policies"); do
        try "$NS" "$AGNHOST" "$host/app:1" | denied || found "a container with image $host/app:1 is not rejected"
      done
      INIT=other.test/app:1 try "$NS" "$AGNHOST" | denied || found "an untrusted init container is not rejected"
    advice:
      en: the expression, and the binding's validationActions
      ru: выражение и validationActions привязки
  - points: 1
    where: m1
    claim:
      en: An existing pod cannot switch to such an image
      ru: В существующем поде нельзя выбрать такой образ
    look: |
      kc -n "$NS" set image pod/queued queued=other.test/app:1 --dry-run=server 2>&1 |
        grep -q 'ValidatingAdmissionPolicy.*denied request' || found "the update is not rejected"
    advice:
      en: the operations that the policy matches
      ru: операции, к которым применяется политика
  - points: 2
    where: m1
    claim:
      en: Trusted images and other namespaces still work
      ru: Доверенные образы и другие пространства имён работают
    look: |
      try() {  # NAMESPACE IMAGE...: submit a pod with these containers, and with $INIT as an init container
        jq -n --arg init "${INIT:-}" '{apiVersion: "v1", kind: "Pod", metadata: {generateName: "trial-"}, spec: {
          containers: [$ARGS.positional | to_entries[] | {name: "c\(.key)", image: .value}],
          initContainers: [$init | select(. != "") | {name: "init", image: .}]}}' --args "${@:2}" |
          kc create --raw "/api/v1/namespaces/$1/pods?dryRun=All" -f - 2>&1
      }
      try "$NS" "$AGNHOST" registry.books.test/team/app:1 >/dev/null || found "a pod with trusted images is rejected"
      INIT=registry.books.test/app:1 try "$NS" "$AGNHOST" >/dev/null || found "a trusted init container is rejected"
      kc -n "$NS" set image pod/queued queued=registry.books.test/app:1 --dry-run=server >/dev/null 2>&1 ||
        found "an existing pod cannot switch to a trusted image"
      for other in default kube-system; do
        try $other other.test/app:1 >/dev/null || found "the rule also applies to namespace $other"
      done
    advice:
      en: optional fields in the expression, and the namespace selector
      ru: необязательные поля в выражении и селектор пространств имён
hints:
  - en: A policy has no effect without a ValidatingAdmissionPolicyBinding. Test with `kubectl run --dry-run=server`.
    ru: Без ValidatingAdmissionPolicyBinding политика не действует. Проверяйте через `kubectl run --dry-run=server`.
  - en: Use all() and startsWith() with a trailing slash. initContainers may be absent, so test it with has().
    ru: >
      Используйте all() и startsWith() с косой чертой в конце. Поля initContainers может не быть: проверьте его
      через has().
solutions:
  - name:
      en: compare prefixes, and select the namespace in the binding
      ru: сравнить префиксы и выбрать пространство имён в привязке
    steps:
      - where: m1
        do: |
          kc apply -f - <<END
          apiVersion: admissionregistration.k8s.io/v1
          kind: ValidatingAdmissionPolicy
          metadata: {name: $NS-registries}
          spec:
            matchConstraints:
              resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}]
            validations:
              - expression: >
                  (object.spec.containers + (has(object.spec.initContainers) ? object.spec.initContainers : [])).all(c,
                  c.image.startsWith('registry.k8s.io/') || c.image.startsWith('registry.books.test/'))
          ---
          apiVersion: admissionregistration.k8s.io/v1
          kind: ValidatingAdmissionPolicyBinding
          metadata: {name: $NS-registries}
          spec:
            policyName: $NS-registries
            validationActions: [Deny]
            matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: $NS}}}
          END
  - name:
      en: match a regular expression, and select the namespace in the policy
      ru: применить регулярное выражение и выбрать пространство имён в политике
    steps:
      - where: m1
        do: |
          kc apply -f - <<END
          apiVersion: admissionregistration.k8s.io/v1
          kind: ValidatingAdmissionPolicy
          metadata: {name: $NS-images}
          spec:
            matchConstraints:
              resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}]
            matchConditions: [{name: namespace, expression: "request.namespace == '$NS'"}]
            variables: [{name: trusted, expression: "'^registry[.](k8s[.]io|books[.]test)/'"}]
            validations:
              - expression: object.spec.containers.all(c, c.image.matches(variables.trusted))
              - expression: object.spec.?initContainers.orValue([]).all(c, c.image.matches(variables.trusted))
          ---
          apiVersion: admissionregistration.k8s.io/v1
          kind: ValidatingAdmissionPolicyBinding
          metadata: {name: $NS-images}
          spec: {policyName: $NS-images, validationActions: [Deny]}
          END
mistakes:
  - name:
      en: check only the containers of new pods, in every namespace
      ru: проверять только контейнеры новых подов, зато во всех пространствах имён
    fails: [1, 2, 3]
    steps:
      - where: m1
        do: |
          kc apply -f - <<END
          apiVersion: admissionregistration.k8s.io/v1
          kind: ValidatingAdmissionPolicy
          metadata: {name: $NS-images}
          spec:
            matchConstraints:
              resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
            validations:
              - expression: object.spec.containers.all(c, c.image.matches('^registry[.](k8s[.]io|books[.]test)/'))
          ---
          apiVersion: admissionregistration.k8s.io/v1
          kind: ValidatingAdmissionPolicyBinding
          metadata: {name: $NS-images}
          spec: {policyName: $NS-images, validationActions: [Deny]}
          END
  - name:
      en: trust every host in the two domains
      ru: доверять всем хостам в обоих доменах
    fails: [1]
    steps:
      - where: m1
        do: |
          kc apply -f - <<END
          apiVersion: admissionregistration.k8s.io/v1
          kind: ValidatingAdmissionPolicy
          metadata: {name: $NS-images}
          spec:
            matchConstraints:
              resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}]
            matchConditions: [{name: namespace, expression: "request.namespace == '$NS'"}]
            variables: [{name: trusted, expression: "'^[a-z]+[.](k8s[.]io|books[.]test)/'"}]
            validations:
              - expression: object.spec.containers.all(c, c.image.matches(variables.trusted))
              - expression: object.spec.?initContainers.orValue([]).all(c, c.image.matches(variables.trusted))
          ---
          apiVersion: admissionregistration.k8s.io/v1
          kind: ValidatingAdmissionPolicyBinding
          metadata: {name: $NS-images}
          spec: {policyName: $NS-images, validationActions: [Deny]}
          END
  - name:
      en: trust a third registry
      ru: доверять третьему реестру
    fails: [1]
    steps:
      - where: m1
        do: |
          kc apply -f - <<END
          apiVersion: admissionregistration.k8s.io/v1
          kind: ValidatingAdmissionPolicy
          metadata: {name: $NS-images}
          spec:
            matchConstraints:
              resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}]
            matchConditions: [{name: namespace, expression: "request.namespace == '$NS'"}]
            variables: [{name: trusted, expression: "'^(registry[.](k8s[.]io|books[.]test)|mirror[.]test:5000)/'"}]
            validations:
              - expression: object.spec.containers.all(c, c.image.matches(variables.trusted))
              - expression: object.spec.?initContainers.orValue([]).all(c, c.image.matches(variables.trusted))
          ---
          apiVersion: admissionregistration.k8s.io/v1
          kind: ValidatingAdmissionPolicyBinding
          metadata: {name: $NS-images}
          spec: {policyName: $NS-images, validationActions: [Deny]}
          END
explanation:
  en: >
    The API server evaluates the policy itself, without a webhook. Without the trailing slash, a prefix also matches
    a host that anyone can register. In production, also match the pods/ephemeralcontainers subresource.
    kubernetes.io/docs/reference/access-authn-authz/validating-admission-policy
  ru: >
    API-сервер вычисляет политику сам, без вебхука. Без косой черты в конце префикс совпадёт и с хостом, который
    может зарегистрировать кто угодно. В рабочем кластере учтите ещё подресурс pods/ephemeralcontainers.
    kubernetes.io/docs/reference/access-authn-authz/validating-admission-policy
