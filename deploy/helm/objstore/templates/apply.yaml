{{- with .Values.apply }}
# A hook, because the job that mounts it runs before the release's other resources exist.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $.Release.Name }}-apply
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
data:
  store.yaml: {{ ternary . (toPrettyJson .) (kindIs "string" .) | b64enc }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $.Release.Name }}-apply
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "1"
spec:
  backoffLimit: 1
  template:
    spec:
      restartPolicy: Never
      {{- include "objstore.pod" $ | nindent 6 }}
        - {name: apply, secret: {secretName: {{ $.Release.Name }}-apply, defaultMode: 288}}
      containers:
        - name: apply
          # Status 3 reports skipped entries, such as a revoked key, which must not block an upgrade.
          command: [sh, -c, "objstore apply /apply/store.yaml || [ $? -eq 3 ]"]
          {{- include "objstore.container" $ | nindent 10 }}
            - {name: apply, mountPath: /apply, readOnly: true}
{{- end }}
