# Lets each node restore a backup into its new volume before it starts (docs/operate/backup.md). Replace the image and the place:
#   kubectl patch statefulset holdfast --patch-file deploy/kubernetes/patches/restore.yaml
# The container stops nothing if it starts again, because it changes no volume that has data.
spec:
  template:
    spec:
      initContainers:
        - name: restore
          image: holdfast:latest
          args: [restore, --from, "s3://backups/orders", --data, /data/node, --if-empty, --pause-at-risk]
          envFrom:
            - secretRef: { name: holdfast-backup }
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
