{{- if .Values.control.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "paddock.metadata" (list . "control") | nindent 2 }}
data:
  paddock.yaml: |
    {{- include "paddock.controlConfig" . | nindent 4 }}
{{- end }}
{{- if .Values.cubelet.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "paddock.metadata" (list . "cubelet") | nindent 2 }}
data:
  paddock.yaml: |
    {{- include "paddock.cubeletConfig" . | nindent 4 }}
  {{- with .Values.cubelet.nameServers }}
  resolv.conf: |
    {{- range . }}
    nameserver {{ . }}
    {{- end }}
  {{- end }}
{{- end }}
