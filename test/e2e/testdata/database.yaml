# PostgreSQL in a pod, with a volume on Ceph. Its programs and its user are the host's, for lack of images.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: database}
spec:
  selector: {matchLabels: {app: database}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], storageClassName: ceph, resources: {requests: {storage: 512Mi}}}
  template:
    metadata: {labels: {app: database}}
    spec:
      securityContext: {runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534, fsGroupChangePolicy: OnRootMismatch}
      terminationGracePeriodSeconds: 1
      containers:
        - name: postgres
          image: roost.local/pause:1.0
          env: [{name: PATH, value: "/usr/lib/postgresql/17/bin:/usr/bin"}, {name: PGDATA, value: /data/main}]
          command:
            - /usr/bin/bash
            - -ec
            - test -d $PGDATA || initdb --username=postgres --sync-method=syncfs;
              rm -f $PGDATA/postmaster.pid; exec postgres -c unix_socket_directories= -c recovery_init_sync_method=syncfs
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: usr, mountPath: /usr, readOnly: true}
            - {name: bin, mountPath: /bin, readOnly: true}
            - {name: lib, mountPath: /lib, readOnly: true}
            - {name: lib64, mountPath: /lib64, readOnly: true}
            - {name: users, mountPath: /etc/passwd, readOnly: true}
      volumes:
        - {name: usr, hostPath: {path: /usr}}
        - {name: bin, hostPath: {path: /usr/bin}}
        - {name: lib, hostPath: {path: /usr/lib}}
        - {name: lib64, hostPath: {path: /usr/lib64}}
        - {name: users, hostPath: {path: /etc/passwd}}
