title:
  en: Create a cluster with kubeadm
  ru: Создайте кластер с помощью kubeadm
story:
  en: >
    - Create a control plane on `m1` with the Kubernetes version, control-plane endpoint and CIDRs listed in
    `/srv/$NS/settings.txt`.

    - Configure kubectl for root in `/root/.kube/config`.

    You do not need to install a pod network.
  ru: >
    - Создайте на `m1` управляющий узел с версией Kubernetes, адресом control plane и CIDR из `/srv/$NS/settings.txt`.

    - Настройте kubectl для root в `/root/.kube/config`.

    Устанавливать сеть подов не нужно.
docs:
  - https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/create-cluster-kubeadm/
topology: 1-node
blank: true
domain: architecture
competencies: [kubeadm]
minutes: 10
begin: m1
prepare:
  - where: m1
    do: |
      printf '%s\n' "Version: $VERSION" "Control-plane endpoint: $API_ENDPOINT" \
        "Pod CIDR: $POD_CIDR" "Service CIDR: $SERVICE_CIDR" >"/srv/$NS/settings.txt"
checks:
  - points: 2
    where: m1
    claim:
      en: root can access the new cluster with kubectl
      ru: root может работать с новым кластером через kubectl
    look: |
      kubectl --kubeconfig=/root/.kube/config --request-timeout=10s get node m1 >/dev/null 2>&1 ||
        found "kubectl cannot get node m1 with /root/.kube/config"
    advice:
      en: the output of kubeadm and root's kubeconfig
      ru: вывод kubeadm и kubeconfig пользователя root
  - points: 3
    where: m1
    claim:
      en: The cluster uses the required settings
      ru: Кластер создан с заданными параметрами
    look: |
      config=$(cluster_configuration)
      for setting in "kubernetesVersion: $VERSION" "controlPlaneEndpoint: ${API_ENDPOINT%:6443}" \
        "podSubnet: $POD_CIDR" "serviceSubnet: $SERVICE_CIDR"; do
        grep -qwF "$setting" <<<"$config" || found "kubeadm-config lacks $setting"
      done
      expect_json node/m1 .spec.podCIDR "m1 has no pod CIDR"
    advice:
      en: ConfigMap kubeadm-config in kube-system
      ru: ConfigMap kubeadm-config в kube-system
hints:
  - en: "`kubeadm init --help` lists a flag for each setting. To start over, run `kubeadm reset`."
    ru: Флаги для всех параметров есть в `kubeadm init --help`. Чтобы начать заново, выполните `kubeadm reset`.
  - en: Copy /etc/kubernetes/admin.conf to /root/.kube/config.
    ru: Скопируйте /etc/kubernetes/admin.conf в /root/.kube/config.
solutions:
  - name:
      en: use command-line flags
      ru: использовать флаги
    steps:
      - where: m1
        do: |
          kubeadm init --kubernetes-version "$VERSION" --control-plane-endpoint "$API_ENDPOINT" \
            --pod-network-cidr "$POD_CIDR" --service-cidr "$SERVICE_CIDR"
          install -D -m 600 /etc/kubernetes/admin.conf /root/.kube/config
  - name:
      en: use a configuration file
      ru: использовать файл конфигурации
    steps:
      - where: m1
        do: |
          cat >"/srv/$NS/kubeadm.yaml" <<END
          apiVersion: kubeadm.k8s.io/v1beta4
          kind: ClusterConfiguration
          kubernetesVersion: $VERSION
          controlPlaneEndpoint: $API_ENDPOINT
          networking: {podSubnet: "$POD_CIDR", serviceSubnet: "$SERVICE_CIDR"}
          END
          kubeadm init --config "/srv/$NS/kubeadm.yaml"
          install -D -m 600 /etc/kubernetes/admin.conf /root/.kube/config
mistakes:
  - name:
      en: omit the control-plane endpoint
      ru: не указать адрес control plane
    fails: [2]
    steps:
      - where: m1
        do: |
          kubeadm init --kubernetes-version "$VERSION" --pod-network-cidr "$POD_CIDR" --service-cidr "$SERVICE_CIDR"
          install -D -m 600 /etc/kubernetes/admin.conf /root/.kube/config
explanation:
  en: >
    Without a control-plane endpoint, kubeadm cannot add control-plane nodes later. Without a pod CIDR, nodes get no
    pod subnets. The node stays NotReady until you install a pod network.
    kubernetes.io/docs/setup/production-environment/tools/kubeadm/create-cluster-kubeadm
  ru: >
    Без адреса control plane kubeadm не сможет добавить управляющие узлы. Без CIDR подов узлы не получат подсети. До
    установки сети подов узел остаётся в NotReady.
    kubernetes.io/docs/setup/production-environment/tools/kubeadm/create-cluster-kubeadm
