number: 32
source: https://github.com/gardener/gardener/pull/6610
components: [kube-scheduler]
where: masters
values:
  PROFILE: [packer, bin-packing, batch-scheduler]
do: |
  config=/etc/kubernetes/scheduler-config.yaml
  cat >$config <<END
  apiVersion: kubescheduler.config.k8s.io/v1
  kind: KubeSchedulerConfiguration
  clientConnection:
    kubeconfig: /etc/kubernetes/scheduler.conf
  profiles:
  - schedulerName: $PROFILE
    pluginConfig:
    - name: NodeResourcesFit
      args:
        scoringStrategy:
          type: MostAllocated
  END
  old=$(crictl ps -q --name '^kube-scheduler$')
  add_scheduler_config $config
  [ -z "$old" ] || crictl stop -t 1 "$old" || true
complaint: pods-pending
cause:
  en: >-
    On `$TARGET`, the only profile in `scheduler-config.yaml` is `$PROFILE`.
    The scheduler therefore ignores pods that request `default-scheduler`.
  ru: >-
    На `$TARGET` в `scheduler-config.yaml` есть только профиль `$PROFILE`.
    Поэтому планировщик пропускает поды, в которых указан `default-scheduler`.
evidence:
  - where: target
    do: grep -e --config $MANIFESTS/kube-scheduler.yaml
    prints: scheduler-config.yaml
  - where: target
    do: cat /etc/kubernetes/scheduler-config.yaml
    prints: "schedulerName: $PROFILE"
repair:
  - where: target
    do: |
      echo '- schedulerName: default-scheduler' >>/etc/kubernetes/scheduler-config.yaml
      crictl ps -q --name kube-scheduler | xargs -r crictl stop
