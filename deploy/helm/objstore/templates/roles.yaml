{{- range $role, $values := .Values.roles }}
{{- $name := printf "%s-%s" $.Release.Name $role }}
{{- $labels := dict "app.kubernetes.io/instance" $.Release.Name "app.kubernetes.io/component" $role | toJson }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}}
spec:
  {{- if not .autoscaling }}
  replicas: {{ .replicas }}
  {{- end }}
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9091"}
    spec:
      {{- include "objstore.pod" $ | nindent 6 }}
      containers:
        - name: {{ $role }}
          command: [objstore, serve]
          args: {{ append .args "--with-metrics" | toJson }}
          ports: [{name: metrics, containerPort: 9091}]
          resources: {{ default dict .resources | toJson }}
          {{- with .port }}
          # Not /ready: it fails without Redis, which would take every gateway out of service.
          readinessProbe: {tcpSocket: {port: {{ . }}}}
          {{- end }}
          {{- include "objstore.container" $ | nindent 10 }}
{{- with .port }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec:
  selector: {{ $labels }}
  ports: [{port: {{ . }}}]
{{- end }}
{{- with .autoscaling }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: {{ $name }}}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ .min }}
  maxReplicas: {{ .max }}
  metrics:
    - type: ContainerResource
      containerResource:
        name: cpu
        container: {{ $role }}
        target: {type: Utilization, averageUtilization: {{ .cpuPercent }}}
{{- end }}
{{- end }}
