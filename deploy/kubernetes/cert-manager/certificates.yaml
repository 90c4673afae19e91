# The cluster has a CA of its own, because it admits every client with a certificate of its CA.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: holdfast-self-signed
  labels: { app.kubernetes.io/name: holdfast }
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast-ca
  labels: { app.kubernetes.io/name: holdfast }
spec:
  secretName: holdfast-ca
  issuerRef: { name: holdfast-self-signed }
  isCA: true
  commonName: Holdfast CA
  duration: 87600h
  # With another key, nodes would refuse each other until all of them have their next certificates.
  privateKey: { algorithm: ECDSA, rotationPolicy: Never }
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  ca: { secretName: holdfast-ca }
---
# All nodes share this certificate. It has the names of five, so that a cluster of three can grow.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  secretName: holdfast-certificates
  issuerRef: { name: holdfast }
  commonName: holdfast
  dnsNames:
    - holdfast
    - holdfast-0.holdfast-nodes
    - holdfast-1.holdfast-nodes
    - holdfast-2.holdfast-nodes
    - holdfast-3.holdfast-nodes
    - holdfast-4.holdfast-nodes
  # For commands in the containers, and for `kubectl port-forward`.
  ipAddresses: [127.0.0.1]
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, rotationPolicy: Always }
---
# The certificate of a client or a worker. Copy it for each of your programs.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast-app
  labels: { app.kubernetes.io/name: holdfast }
spec:
  secretName: holdfast-app
  issuerRef: { name: holdfast }
  commonName: app
  usages: [digital signature, client auth]
  privateKey: { algorithm: ECDSA, rotationPolicy: Always }
