{{- define "objstore.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: false
terminationGracePeriodSeconds: 40
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
securityContext: {runAsNonRoot: true, runAsUser: 900, fsGroup: 900, fsGroupChangePolicy: OnRootMismatch}
volumes:
  - {name: keys, secret: {secretName: {{ quote .Values.secrets.keys }}, defaultMode: 288}}
  - {name: home, emptyDir: {}}
{{- end }}

{{- define "objstore.container" -}}
image: {{ required "Set image to your build of the Dockerfile" .Values.image | quote }}
securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
envFrom: [{secretRef: {name: {{ quote .Values.secrets.environment }}}}]
env:
  - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: OBJSTORE_NODES_DESCRIPTORS, value: "false"}
  {{- range list "S3" "CONSOLE" "METRICS" "NODES" }}
  - {name: OBJSTORE_{{ . }}_HOST, value: 0.0.0.0}
  {{- end }}
  {{- range $name, $value := .Values.settings }}
  - {name: {{ quote $name }}, value: {{ quote $value }}}
  {{- end }}
volumeMounts:
  - {name: home, mountPath: /var/lib/objstore}
  - {name: keys, mountPath: /var/lib/objstore/keys, readOnly: true}
{{- end }}

{{- define "objstore.nodeContainer" -}}
{{ include "objstore.container" . }}
  - {name: state, mountPath: /var/lib/objstore/nodes}
  {{- range until (int .Values.nodes.drives) }}
  - {name: drive-{{ . }}, mountPath: /drives/{{ . }}}
  {{- end }}
{{- end }}
