title:
  en: Encrypt Secrets at rest
  ru: Зашифруйте Secret в etcd
story:
  en: >
    This cluster stores Secrets in etcd as plain text.

    - Generate a new key, and make every API server encrypt Secrets with it, using the provider `aescbc` or
    `secretbox`.

    - Keep the configuration in `/etc/kubernetes/$NS` on the control-plane nodes.

    - All existing Secrets, in every namespace, must also be encrypted in etcd and stay readable.

    Reset restores the Secrets as they were at the start.
  ru: >
    Этот кластер хранит объекты Secret в etcd открытым текстом.

    - Создайте новый ключ и настройте каждый API-сервер шифровать им Secret с помощью провайдера `aescbc` или
    `secretbox`.

    - Конфигурацию храните в `/etc/kubernetes/$NS` на управляющих узлах.

    - Все существующие Secret во всех пространствах имён тоже должны быть зашифрованы в etcd и по-прежнему читаться.

    Сброс вернёт Secret в исходное состояние.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/
topology: 1-node
exams:
  cks: [secrets]
only: [etcd on masters]
rolls_back: true
minutes: 12
begin: m1
requires:
  - where: masters
    do: |
      test ! -e "/etc/kubernetes/$NS" || found "/etc/kubernetes/$NS already exists"
      file=$(sed -n 's/.*- --encryption-provider-config=//p' $MANIFESTS/kube-apiserver.yaml | tail -1)
      test -z "$file" || test "$(grep -c 'resources:' "$file") $(grep -c 'identity:' "$file")" = "2 1" ||
        found "the encryption configuration was customized"
prepare:
  - where: masters
    do: |
      back_up_control_plane $PKI/encryption-config.yaml
      mkdir "/etc/kubernetes/$NS"
  - where: m1
    do: |
      # Keep the stored values for reset, and store each Secret as plain text, which needs no key.
      member get --prefix /registry/ -w json --command-timeout=$((30 * PACE))s >"/var/lib/task-$NS/partial"
      mv "/var/lib/task-$NS/partial" "/var/lib/task-$NS/stored.json"
      kc get secrets -A -o json | jq -c '.items[] | del(.metadata.resourceVersion)' | while read -r secret; do
        member put "$(jq -r '.metadata | "/registry/secrets/\(.namespace)/\(.name)"' <<<"$secret")" <<<"$secret"
      done
  - where: masters
    do: |
      if grep -q -- --encryption-provider-config= $MANIFESTS/kube-apiserver.yaml; then
        edit $MANIFESTS/kube-apiserver.yaml '/- --encryption-provider-config/d; /^#/d'
        restart_pod kube-apiserver
        api_ready 240
      fi
  - where: m1
    do: |
      kc -n "$NS" create secret generic database --from-literal=password=stand-in
      kc -n default create secret generic "$NS-license" --from-literal=key=stand-in
  - where: masters
    do: |
      # Bootstrap tokens are deleted when they expire.
      kc get secrets -A -o json | jq '.items[] | select(.type != "bootstrap.kubernetes.io/token").metadata |
        "\(.namespace)/\(.name)"' >"/var/lib/task-$NS/names.json"
keeps: [secret/database]
cleanup:
  - where: masters
    undo: |
      restore_control_plane
      rm -rf "/etc/kubernetes/$NS" "/var/lib/task-$NS"
  - where: m1
    undo: |
      if [ -f "/var/lib/task-$NS/stored.json" ]; then
        # The learner's key is about to be deleted, and may have encrypted other resources too. Every
        # Secret and every value that starts with k8s:enc gets its saved value, or is deleted if it is new.
        soon 60 member del "/registry/secrets/default/$NS-license"
        member get --prefix /registry/ -w json --command-timeout=$((30 * PACE))s >"/var/lib/task-$NS/current.json"
        jq -rs '([.[0].kvs[] | select(.lease == null)] | from_entries) as $saved |
          [(.[1].kvs[] | select(.value // "" | startswith("azhzOmVuYz")).key),
            ($saved | keys[] | select(@base64d | startswith("/registry/secrets/")))] |
          unique[] | "\(.) \($saved[.] // "")"' "/var/lib/task-$NS/"{stored,current}.json |
          while read -r key value; do
            key=$(base64 -d <<<"$key")
            if [ -n "$value" ]; then base64 -d <<<"$value" | member put "$key"; else member del "$key"; fi
          done
      fi
  - where: masters
    undo: |
      if [ -d "/var/lib/task-$NS/backup" ]; then
        # Nothing may write with the learner's key while the values are restored.
        systemctl stop kubelet
        crictl pods -q --namespace kube-system --name '^kube-apiserver-' | xargs -r crictl rmp -f >/dev/null || true
      fi
checks:
  - points: 3
    where: masters
    claim:
      en: Every API server encrypts new Secrets
      ru: Каждый API-сервер шифрует новые Secret
    look: |
      expect_api_file encryption-provider-config "/etc/kubernetes/$NS"
      file=/proc/$(pidof -s kube-apiserver)/root$(flag_of kube-apiserver encryption-provider-config)
      key=$(grep -v '^ *#' "$file" | grep -oP 'secret"?:\W*?\K[A-Za-z0-9+/]{22,}' | head -1)
      ! grep -qsF "${key:-no key}" "/var/lib/task-$NS/backup$PKI/encryption-config.yaml" || found "the key is not new"
      name=$(kc -n "$NS" create secret generic "trial-$RANDOM" -o 'jsonpath={.metadata.name}')
      prefix=$(member get "/registry/secrets/$NS/$name" --print-value-only | head -c 18 | tr -d '\0')
      kc -n "$NS" delete secret "$name" --wait=false >/dev/null
      [[ $prefix =~ ^k8s:enc:(aescbc|secretbox): ]] || found "a new Secret is not encrypted with aescbc or secretbox"
    advice:
      en: each API server's flag and volume, and the order of the providers
      ru: флаг и том каждого API-сервера, а также порядок провайдеров
  - points: 3
    where: masters
    claim:
      en: The existing Secrets are encrypted and readable
      ru: Существующие Secret зашифрованы и читаются
    look: |
      plain=$(member get --prefix /registry/secrets/ -w json | jq -r '.kvs[] |
        select(.value[:24] | @base64d | test("^k8s:enc:(aescbc|secretbox):") | not).key | @base64d' |
        grep -v "/$NS/trial-" | head -1)
      test -z "$plain" || found "$plain is not encrypted"
      secrets=$(kc get secrets -A -o json 2>/dev/null) || found "the API server cannot read all Secrets"
      lost=$(jq -r --slurpfile names "/var/lib/task-$NS/names.json" \
        '$names - [.items[].metadata | "\(.namespace)/\(.name)"] | .[0] // ""' <<<"$secrets")
      test -z "$lost" || found "Secret $lost was deleted"
      expect_json secret/database '.data.password | @base64d == "stand-in"' "the data of Secret database changed"
    advice:
      en: the stored values in etcd, and whether all API servers have the same key
      ru: значения в etcd и одинаков ли ключ у всех API-серверов
hints:
  - en: >
      Write an EncryptionConfiguration, mount it, and pass it with --encryption-provider-config. The first provider
      encrypts; identity reads plain text.
    ru: >
      Напишите EncryptionConfiguration, смонтируйте его и передайте через --encryption-provider-config. Шифрует
      первый провайдер, а identity читает открытый текст.
  - en: A Secret is encrypted only when it is written. Inspect /registry/secrets/NAMESPACE/NAME with etcdctl.
    ru: Secret шифруется только при записи. Посмотрите /registry/secrets/NAMESPACE/NAME через etcdctl.
solutions:
  - name:
      en: use aescbc, and replace every Secret
      ru: использовать aescbc и перезаписать все Secret
    steps:
      - where: m1
        do: |
          key=$(head -c 32 /dev/urandom | base64)
          install -m 600 /dev/stdin "/etc/kubernetes/$NS/encryption.yaml" <<END
          apiVersion: apiserver.config.k8s.io/v1
          kind: EncryptionConfiguration
          resources:
            - resources: [secrets]
              providers: [{aescbc: {keys: [{name: first, secret: "$key"}]}}, {identity: {}}]
          END
          offer "/etc/kubernetes/$NS/encryption.yaml"  # outside a lab, copy the file with scp
      - where: masters
        do: |
          umask 077
          [ "$ADDRESS" = "$M1" ] || fetch "$M1" "/etc/kubernetes/$NS/encryption.yaml"
          add_api_flags "--encryption-provider-config=/etc/kubernetes/$NS/encryption.yaml"
          add_api_volume task "/etc/kubernetes/$NS"
          restart_pod kube-apiserver
          api_ready 240
      - where: m1
        do: |
          systemctl stop offer 2>/dev/null || true
          kc get secrets -A -o json | kc replace --validate=false -f -
  - name:
      en: use secretbox, also for ConfigMaps, and annotate every object
      ru: использовать secretbox, в том числе для ConfigMap, и добавить аннотацию ко всем объектам
    steps:
      - where: m1
        do: |
          key=$(head -c 32 /dev/urandom | base64)
          install -m 600 /dev/stdin "/etc/kubernetes/$NS/encryption.yaml" <<END
          apiVersion: apiserver.config.k8s.io/v1
          kind: EncryptionConfiguration
          resources:
            - resources: [secrets, configmaps]
              providers: [{secretbox: {keys: [{name: first, secret: "$key"}]}}, {identity: {}}]
          END
          offer "/etc/kubernetes/$NS/encryption.yaml"  # outside a lab, copy the file with scp
      - where: masters
        do: |
          umask 077
          [ "$ADDRESS" = "$M1" ] || fetch "$M1" "/etc/kubernetes/$NS/encryption.yaml"
          add_api_flags "--encryption-provider-config=/etc/kubernetes/$NS/encryption.yaml"
          add_api_volume task "/etc/kubernetes/$NS"
          restart_pod kube-apiserver
          api_ready 240
      - where: m1
        do: |
          systemctl stop offer 2>/dev/null || true
          kc annotate secrets,configmaps -A --all encrypted=yes
mistakes:
  - name:
      en: change only one of several control-plane nodes
      ru: изменить только один из нескольких управляющих узлов
    fails: [1, 2]
    steps:
      - where: m1
        do: |
          test "$MASTERS" != "$ADDRESS" || exit 0  # with a single node, this would be correct
          key=$(head -c 32 /dev/urandom | base64)
          install -m 600 /dev/stdin "/etc/kubernetes/$NS/encryption.yaml" <<END
          apiVersion: apiserver.config.k8s.io/v1
          kind: EncryptionConfiguration
          resources:
            - resources: [secrets]
              providers: [{aescbc: {keys: [{name: first, secret: "$key"}]}}, {identity: {}}]
          END
          add_api_flags "--encryption-provider-config=/etc/kubernetes/$NS/encryption.yaml"
          add_api_volume task "/etc/kubernetes/$NS"
          restart_pod kube-apiserver
          api_ready 240
explanation:
  en: >
    The first provider encrypts, and the others only read, so old Secrets stay in plain text until they are
    rewritten. Every API server needs the same key. Afterwards, you can remove identity. Older etcd revisions and
    backups still hold the plain text. kubernetes.io/docs/tasks/administer-cluster/encrypt-data
  ru: >
    Шифрует первый провайдер, а остальные только читают, поэтому старые Secret остаются открытыми, пока их не
    перезапишут. Всем API-серверам нужен один ключ. Потом identity можно убрать. В старых ревизиях etcd и резервных
    копиях открытый текст сохраняется. kubernetes.io/docs/tasks/administer-cluster/encrypt-data
