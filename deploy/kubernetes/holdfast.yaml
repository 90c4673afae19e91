# A cluster of three nodes. kustomization.yaml names the image, and adds further parts.
apiVersion: v1
kind: ConfigMap
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
# One file for each of up to five pods. A pod that has lost its volume needs an id that no node has ever had (docs/operate/install.md).
data:
  holdfast-0.toml: "node.id = 1"
  holdfast-1.toml: "node.id = 2"
  holdfast-2.toml: "node.id = 3"
  holdfast-3.toml: "node.id = 4"
  holdfast-4.toml: "node.id = 5"
---
# The names of the pods. A node is reached by its name before it is ready, because a cluster is formed from nodes that are not.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
  labels: { app.kubernetes.io/name: holdfast }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: holdfast }
  ports:
    - { name: api, port: 7100 }
    - { name: peer, port: 7101 }
    - { name: admin, port: 7102 }
---
# One address for clients, workers and the console.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  selector: { app.kubernetes.io/name: holdfast }
  ports:
    - { name: api, port: 7100, targetPort: api }
---
# A cluster of three works while two nodes are up. One of five can then lose another node during maintenance.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  policyTypes: [Ingress]
  ingress:
    - from: [{ podSelector: {} }]
      ports: [{ port: api }]
    - from: [{ podSelector: { matchLabels: { app.kubernetes.io/name: holdfast } } }]
      ports: [{ port: peer }]
    # Metrics and health checks, which Prometheus reads from a namespace of its own.
    - ports: [{ port: admin }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  replicas: 3
  serviceName: holdfast-nodes
  # No node is ready before the cluster is formed, so none can wait for the one before. Updates still change one pod after the other.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Two nodes on one machine would fail together. Without minDomains, they would share one if there are too few.
      topologySpreadConstraints:
        - maxSkew: 1
          minDomains: 3
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app.kubernetes.io/name: holdfast }
      containers:
        - name: holdfast
          image: holdfast:latest
          args: [serve, --config, /etc/holdfast/$(POD_NAME).toml]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # A folder of its own in the volume, since the volume belongs to root and can contain other files.
            - { name: HOLDFAST_NODE__DATA, value: /data/node }
            - { name: HOLDFAST_LISTEN__API, value: "0.0.0.0:7100" }
            - { name: HOLDFAST_LISTEN__PEER, value: "0.0.0.0:7101" }
            - { name: HOLDFAST_LISTEN__ADMIN, value: "0.0.0.0:7102" }
            - { name: HOLDFAST_ADVERTISE__API, value: "$(POD_NAME).holdfast-nodes:7100" }
            - { name: HOLDFAST_ADVERTISE__PEER, value: "$(POD_NAME).holdfast-nodes:7101" }
            - { name: HOLDFAST_TLS__MODE, value: require }
            - { name: HOLDFAST_TLS__CLIENTS, value: certificate }
            - { name: HOLDFAST_TLS__CERTIFICATE, value: /certificates/tls.crt }
            - { name: HOLDFAST_TLS__CA, value: /certificates/ca.crt }
            # For commands in the container, such as preStop.
            - { name: HOLDFAST_CERTIFICATE, value: /certificates/tls.crt }
            - { name: HOLDFAST_CA, value: /certificates/ca.crt }
          # The key for backups in S3, if there are any (docs/operate/backup.md).
          envFrom:
            - secretRef: { name: holdfast-backup, optional: true }
          ports:
            - { name: api, containerPort: 7100 }
            - { name: peer, containerPort: 7101 }
            - { name: admin, containerPort: 7102 }
          # After a power failure a node first applies a part of its log, which can take minutes.
          startupProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 5
            timeoutSeconds: 3
          lifecycle:
            # While this runs, clients still reach the node. If the cluster has API keys, it needs the component api-key. Without it,
            # the node moves its leadership away when it stops.
            preStop:
              exec: { command: [/holdfast, cluster, transfer-leader, --from, "0"] }
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: settings, mountPath: /etc/holdfast, readOnly: true }
            - { name: certificates, mountPath: /certificates, readOnly: true }
      volumes:
        - name: settings
          configMap: { name: holdfast }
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
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
