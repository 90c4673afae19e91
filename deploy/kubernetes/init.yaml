# Forms the cluster once its nodes run. Repeating it changes nothing.
apiVersion: batch/v1
kind: Job
metadata:
  name: holdfast-init
  labels: { app.kubernetes.io/name: holdfast-init }
spec:
  # The volumes of the nodes may have to be created first.
  backoffLimit: 20
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast-init }
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: init
          image: holdfast:latest
          args:
            - --endpoints
            - holdfast-0.holdfast-nodes:7100
            - cluster
            - init
            - --peers
            - holdfast-0.holdfast-nodes:7101,holdfast-1.holdfast-nodes:7101,holdfast-2.holdfast-nodes:7101
          env:
            - { name: HOLDFAST_CERTIFICATE, value: /certificates/tls.crt }
            - { name: HOLDFAST_CA, value: /certificates/ca.crt }
          resources:
            requests: { cpu: 10m, memory: 32Mi }
            limits: { memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: certificates, mountPath: /certificates, readOnly: true }
      volumes:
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
