---
# What the guided tour's texts say that the learner will see. Each lesson has a list for each step, of
# patterns that the output of the step's commands must contain in this order. A mapping has the pattern
# for each topology, if they differ.
first-pod:
  - [{3-master: 'm1 +Ready +control-plane.*m3 +Ready', 1-node: 'm1 +Ready +control-plane[^\n]*\n$'}]
  - [kube-flannel, etcd-m1, kube-apiserver-m1, kube-network-policies, kube-proxy, kube-scheduler-m1]
  - [pod/web created, 'web +1/1 +Running', '\nweb\n']
  - [deleted, No resources found]
api-server:
  - [POST, /api/v1/namespaces/tour/configmaps, 201 Created, secret/login created]
  - ['hello-etcd.*k8s:enc:(?!.*top-secret)']
  - ['/registry/configmaps/tour/greeting\n', '\nweb\n']
  - ['greeting +1']
scheduler:
  - ['(?=.*Scheduled)(?=.*Pulled)(?=.*Started)', 'kube-scheduler +m\d_']
  - ['first +0/1 +Pending[^\n]*<none>', 'second +0/1 +Pending', 'web +1/1 +Running']
  - ['first +1/1 +Running[^\n]*m3', 'second +0/1 +Pending']
  - ['second +1/1 +Running']
controllers:
  - ['deployment.apps/web +3/3', replicaset.apps/web-, '(pod/web-[^\n]*\n){3}']
  - [deleted, '(\nweb-[^\n]*){3}', '(SuccessfulCreate[^\n]*\n[^\n]*){4}']
  - [scaled, 'deployment.apps/web +3/5', 'AGE\n(pod/web-[^\n]*\n){2}$']
  - ['deployment.apps/web +5/5', {3-master: 'kube-proxy +3', 1-node: 'kube-proxy +1'}]
kubelet:
  - ['active\nactive', Running, 'web +[01]/1 +\w+ +1 ']
  - ['^web\n', 'curl: ', 'web +1/1 +Running', 'm2 +NotReady']
  - ['web\n$']
  - ['level=(error|fatal)', 'web\n$']
  - ['Running +web']
network:
  - ['(\nweb-[\w-]+){3}\n', {3-master: 'cni0.*flannel.1', 1-node: 'cni0(?!.*flannel.1)'}]
  - [service/web, endpointslice, '(\nweb-[\w-]+){6}\n']
  - ['curl: \((6|28)\)', '\nweb-']
  - ['web-[\w-]+\n$']
  - ['\nweb-[\w-]+\nservice/new exposed', 'curl: ']
  - ['web-[\w-]+\n$']
storage:
  - ['configmap "settings" not found', 'hello\ntop-secret']
  - ['data-db-0 +Pending', 'db-0 +0/1 +Pending']
  - ['data-db-0 +Bound', 'db-0 +1/1 +Running']
  - ['(?=.*/tmp/note.?: No such file)(?=.*\n/data/note\n)']
admission:
  - [kubernetes-admin, Forbidden, 'web +1/1', 'Forbidden[^\n]*cannot delete']
  - [pod/first created, exceeded quota, '"memory":"128Mi"']
  - [failed calling webhook, deleted, configmap/test created]
  - ['\nweb\n', 'curl: \(28\)']
pod-creation:
  - [pod/web created, condition met]
  - ['kubernetes-admin +create +pod', 'system:kube-scheduler +create +binding', 'system:node:\w+ +patch +status']
  - ['"invalid" is invalid', ErrImageNeverPull, 'too-big +0/1 +Pending[^\n]*<none>', Insufficient cpu]
  - [deleted, deleted]
ports:
  - ['(?=.*:2379)(?=.*:2381)(?=.*:2380)', 'kube-apiserver +\*:6443', 'kube-controller +127.0.0.1:10257',
     '(?=.*:10249)(?=.*:10256)(?=.*:10259)(?=.*:10248)(?=.*:10250)', Unauthorized]
  - ['^ok\nok\nok\n{"health":"true"', '\[\+\]etcd ok']
  - ['server: https://([\d.]+):6443\n\1 +lb1', refused, 'm1 +Ready']
  - ['m1 +Ready']
quorum:
  - ['(?=.* leader)(?=.* follower.* follower)', configmap/three-members created]
  - ['(?=.* leader\n)(?=.* follower\n)(?=.* does not respond\n)', configmap/two-members created]
  - ['(?=.* has no leader\n)(?!.*one-member created)(?!.*two-members)', '\nweb\n$']
  - ['(\S+ (leader|follower)\n){3}', three-members, two-members]
add-ons:
  - ['\nweb-[\w-]+\n404 page not found']
  - ['local-path \(default\)', 'Bound +tour/data-db-0']
  - ['m1 +\d+m', '(Metrics API not available|ServiceUnavailable)', 'm1 +Ready']
  - ['m1 +\d+m', {3-master: '(\n\S+ \d+ ms){3}', 1-node: '\n\S+ \d+ ms'}]
