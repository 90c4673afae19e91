# Verifies the newest backup once a day. Add it in kustomization.yaml when the cluster makes backups (docs/operate/backup.md).
apiVersion: batch/v1
kind: CronJob
metadata:
  name: holdfast-verify
  labels: { app.kubernetes.io/name: holdfast-verify }
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 0 # each pod keeps its volume until it is deleted
  jobTemplate:
    spec:
      backoffLimit: 1
      template:
        metadata:
          labels: { app.kubernetes.io/name: holdfast-verify }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: verify
              image: holdfast:latest
              args: [--endpoints, "holdfast:7100", backup, verify, --temp, /copy]
              env:
                - { name: HOLDFAST_CERTIFICATE, value: /certificates/tls.crt }
                - { name: HOLDFAST_CA, value: /certificates/ca.crt }
              # The key for S3. A HOLDFAST_KEY in this secret takes precedence over the component api-key.
              envFrom:
                - secretRef: { name: holdfast-backup, optional: true }
              resources:
                requests: { cpu: 100m, memory: 512Mi }
                limits: { memory: 2Gi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: copy, mountPath: /copy }
                - { name: certificates, mountPath: /certificates, readOnly: true }
          volumes:
            # As large as the volume of a node. It is deleted together with the job.
            - name: copy
              ephemeral:
                volumeClaimTemplate:
                  spec:
                    accessModes: [ReadWriteOnce]
                    resources:
                      requests: { storage: 20Gi }
            - name: certificates
              projected:
                sources:
                  # The secret has the names of cert-manager (ca.crt, tls.crt, tls.key), or those of `holdfast cert`.
                  - secret: { name: holdfast-certificates }
                  - secret:
                      name: holdfast-certificates
                      optional: true
                      items:
                        - { key: ca.pem, path: ca.crt }
                        - { key: holdfast.pem, path: tls.crt }
                        - { key: holdfast.key, path: tls.key }
