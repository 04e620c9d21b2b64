{{- if .Values.serviceMonitor.enabled }}
{{- range $plane, $enabled := dict "control" .Values.control.enabled "compute" .Values.cubelet.enabled }}
{{- if $enabled }}
{{- $id := list $ (printf "%s-metrics" $plane) }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: paddock
    app.kubernetes.io/instance: {{ quote $.Release.Name }}
    paddock.dev/plane: {{ $plane }}
  ports: [{name: metrics, port: 9997, targetPort: http}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
    {{- with $.Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "paddock.selector" $id | nindent 6 }}
  podTargetLabels: [app.kubernetes.io/component]
  endpoints:
    - port: metrics
      interval: {{ quote $.Values.serviceMonitor.interval }}
      scheme: {{ include "paddock.scheme" $ }}
      {{- if $.Values.tls.enabled }}
      tlsConfig:
        serverName: {{ ternary "control" "host" (eq $plane "control") }}.paddock.internal
        ca: {secret: {name: {{ include "paddock.caSecret" $ | quote }}, key: tls.crt}}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
