apiVersion: 1
providers:
  - name: objstore
    type: file
    options:
      path: /etc/grafana/dashboards
