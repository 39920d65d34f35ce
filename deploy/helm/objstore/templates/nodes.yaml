{{- $name := printf "%s-node" .Release.Name }}
{{- $labels := dict "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/component" "node" | toJson }}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $labels }}
  ports: [{port: 9101}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ $labels }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.nodes.replicas }}
  podManagementPolicy: Parallel
  minReadySeconds: 15
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata: {labels: {{ $labels }}}
    spec:
      {{- include "objstore.pod" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: {{ $labels }}}}
      initContainers:
        - name: register
          command: [objstore, cluster, register, $(POD), --zone=$(POD)]
          args:
            - --address=http://$(POD).{{ $name }}:9101
            - --drives
            {{- range until (int .Values.nodes.drives) }}
            - /drives/{{ . }}
            {{- end }}
          {{- include "objstore.nodeContainer" . | nindent 10 }}
      containers:
        - name: node
          command: [objstore, serve, node, $(POD)]
          resources: {{ toJson .Values.nodes.resources }}
          # When all pods stop at once, the journal's worker still needs the drives.
          lifecycle: {preStop: {exec: {command: [sleep, "10"]}}}
          readinessProbe: {httpGet: {path: /health, port: 9101}}
          {{- include "objstore.nodeContainer" . | nindent 10 }}
  volumeClaimTemplates:
    {{- $sizes := dict "state" "1Gi" }}
    {{- range until (int .Values.nodes.drives) }}
    {{- $_ := set $sizes (printf "drive-%d" .) $.Values.nodes.driveSize }}
    {{- end }}
    {{- range $claim, $size := $sizes }}
    - metadata: {name: {{ $claim }}}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: {{ toJson $.Values.nodes.storageClassName }}
        resources: {requests: {storage: {{ $size }}}}
    {{- end }}
