number: 37
components: [kube-scheduler]
where: masters
values:
  PORT: ["8888", "12346", "9876"]
do: |
  config=/etc/kubernetes/scheduler-config.yaml
  cat >$config <<END
  apiVersion: kubescheduler.config.k8s.io/v1
  kind: KubeSchedulerConfiguration
  clientConnection:
    kubeconfig: /etc/kubernetes/scheduler.conf
  extenders:
  - urlPrefix: http://127.0.0.1:$PORT/gpu-scheduler
    filterVerb: filter
  END
  add_scheduler_config $config
  restart_pod kube-scheduler
complaint: pods-pending
cause:
  en: >-
    On `$TARGET`, `scheduler-config.yaml` makes the scheduler call an extender for every pod,
    but nothing listens on its port $PORT.
  ru: >-
    На `$TARGET` в `scheduler-config.yaml` указано расширение (extender), которое планировщик вызывает
    для каждого пода, но его порт $PORT никто не слушает.
evidence:
  - where: target
    do: grep -e --config $MANIFESTS/kube-scheduler.yaml
    prints: scheduler-config.yaml
  - where: target
    do: cat /etc/kubernetes/scheduler-config.yaml
    prints: urlPrefix.*:$PORT
repair:
  - where: target
    do: |
      sed -i '/^extenders:/,$d' /etc/kubernetes/scheduler-config.yaml
      crictl ps -q --name kube-scheduler | xargs -r crictl stop
