{{- define "paddock.claimSpec" -}}
accessModes: [{{ .accessMode | default "ReadWriteOnce" }}]
resources: {requests: {storage: {{ quote .size }}}}
{{- with .storageClass }}
storageClassName: {{ ternary "" . (eq . "-") | quote }}
{{- end }}
{{- end -}}

{{- if and (include "paddock.hasVolume" .) (not .Values.persistence.existingClaim) (not .Values.persistence.hostPath) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "paddock.fullname" . }}-data
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "paddock.selector" (list . "data") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  {{- include "paddock.claimSpec" .Values.persistence | nindent 2 }}
{{- end }}
