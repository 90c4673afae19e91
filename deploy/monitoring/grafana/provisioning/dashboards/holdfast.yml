apiVersion: 1
providers:
  - name: holdfast
    type: file
    options: { path: /etc/holdfast/dashboards }
