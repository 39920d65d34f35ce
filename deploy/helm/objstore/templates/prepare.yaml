apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-prepare
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
spec:
  template:
    spec:
      restartPolicy: Never
      {{- include "objstore.pod" . | nindent 6 }}
      containers:
        - name: prepare
          command: [objstore, prepare_store, --hook, {{ ternary "install" "upgrade" .Release.IsInstall }}]
          {{- include "objstore.container" . | nindent 10 }}
