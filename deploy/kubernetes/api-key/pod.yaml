- op: add
  path: /spec/template/spec/volumes/-
  value: { name: key, secret: { secretName: holdfast-key } }
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: { name: key, mountPath: /key, readOnly: true }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: HOLDFAST_KEY_FILE, value: /key/admin.key }
