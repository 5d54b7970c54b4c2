number: 11
components: [kube-apiserver]
where: one or all masters
values:
  TYPO: [authorisation-mode, authorization-modes, autorization-mode]
do: |
  edit $MANIFESTS/kube-apiserver.yaml 's/--authorization-mode=/--$TYPO=/'
  await_edit kube-apiserver
complaint: api-down
cause:
  en: The API server on `$TARGET` exits, because the flag `--authorization-mode` is misspelled as `--$TYPO`.
  ru: API-сервер на `$TARGET` завершается, потому что вместо флага `--authorization-mode` написано `--$TYPO`.
evidence:
  - where: target
    do: crictl logs "$(crictl ps -aq --name kube-apiserver --latest)" 2>&1 | grep Error
    prints: unknown flag
repair:
  - where: target
    do: |
      sed -i 's/--$TYPO=/--authorization-mode=/' $MANIFESTS/kube-apiserver.yaml
      # A kubelet that started without an API server can take minutes to replace the pod.
      systemctl stop kubelet
      crictl pods -q --name '^kube-apiserver-' | xargs -r crictl --timeout=60s rmp -f
      systemctl start kubelet
