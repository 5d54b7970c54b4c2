number: 31
source: https://github.com/kubernetes/website/issues/27816
components: [kube-scheduler]
where: one or all masters
values:
  PERCENTAGE: ["50", "30", "80"]
do: |
  config=/etc/kubernetes/scheduler-config.yaml
  cat >$config <<END
  apiVersion: kubescheduler.config.k8s.io/v1
  kind: KubeSchedulerConfiguration
  percentageOfNodesToScore: $PERCENTAGE
  END
  add_scheduler_config $config
complaint: pods-pending
cause:
  en: >-
    The scheduler on `$TARGET` exits, because `scheduler-config.yaml` has no `clientConnection.kubeconfig`.
    With `--config`, the flag `--kubeconfig` is ignored.
  ru: >-
    Планировщик на `$TARGET` завершается, потому что в `scheduler-config.yaml` нет `clientConnection.kubeconfig`.
    Если задан `--config`, флаг `--kubeconfig` игнорируется.
evidence:
  - where: target
    do: crictl logs --tail 10 "$(crictl ps -aq --name kube-scheduler --latest)"
    prints: no configuration has been provided|unable to load in-cluster configuration
repair:
  - where: target
    do: |
      echo 'clientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf}' >>/etc/kubernetes/scheduler-config.yaml
      systemctl restart kubelet # ends the back-off
