---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: cash
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 1Mi
---
apiVersion: v1
kind: Pod
metadata:
  name: till
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: till
      image: labtool-example-till
      volumeMounts:
        - {name: cash, mountPath: /cash}
  volumes:
    - name: cash
      persistentVolumeClaim: {claimName: cash}
