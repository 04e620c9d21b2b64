{{- /* Only Paddock knows all its settings, so the new image checks them before Helm changes the release. */ -}}
{{- if .Values.preflight.enabled }}
{{- $id := list . "preflight" }}
{{- $v := ternary .Values.control (pick .Values.cubelet "tolerations") .Values.control.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  {{- if .Values.control.enabled }}
  control.yaml: |
    {{- include "paddock.controlConfig" . | nindent 4 }}
  {{- end }}
  {{- if .Values.cubelet.enabled }}
  cubelet.yaml: |
    {{- include "paddock.cubeletConfig" . | nindent 4 }}
  {{- end }}
---
apiVersion: v1
kind: Pod
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "paddock.pod" (list . $v) | nindent 2 }}
  restartPolicy: Never
  securityContext: {{ toJson .Values.control.podSecurityContext }}
  containers:
    - name: preflight
      {{- include "paddock.image" (list . .Values.image) | nindent 6 }}
      command: [sh, -ec, 'for file in /config/*.yaml; do paddock config show --config "$file" >/dev/null; done']
      resources: {{ toJson .Values.control.resources }}
      terminationMessagePolicy: FallbackToLogsOnError
      {{- include "paddock.unprivileged" . | nindent 6 }}
      volumeMounts: [{name: config, mountPath: /config}]
  volumes: [{name: config, configMap: {name: {{ include "paddock.fullname" . }}-preflight}}]
{{- end }}
