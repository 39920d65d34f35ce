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
      {{- $spread := .antiAffinity | default $.Values.antiAffinity | default "preferred" }}
      {{- if not (has $spread (list "preferred" "required" "none")) }}
      {{- fail (printf "antiAffinity must be preferred, required or none, not %v" $spread) }}
      {{- else if ne $spread "none" }}
      affinity:
        podAntiAffinity:
          {{- if eq $spread "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm: {topologyKey: {{ . }}, labelSelector: {matchLabels: {{ $labels }}}}
            {{- end }}
      {{- end }}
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
{{- $budget := dict "enabled" true "maxUnavailable" 1 }}
{{- range list $.Values.disruptionBudget .disruptionBudget }}
{{- range $key, $value := . }}{{ $_ := set $budget $key $value }}{{ end }}
{{- end }}
{{- if $budget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}}
spec:
  maxUnavailable: {{ toJson $budget.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: {matchLabels: {{ $labels }}}
{{- end }}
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
