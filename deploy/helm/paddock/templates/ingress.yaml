{{/* The hosts of the Ingress, as YAML that maps each role to its host. */}}
{{- define "paddock.ingressHosts" -}}
{{- with .Values.ingress.apiHost }}
master: {{ quote . }}
{{- end }}
{{- with .Values.ingress.workspaceHost }}
cloud: {{ quote . }}
{{- end }}
{{- if and .Values.ingress.proxy .Values.proxy.enabled (ne .Values.proxy.domain "localhost") }}
proxy: {{ printf "*.%s" .Values.proxy.domain | quote }}
{{- end }}
{{- end -}}

{{- if .Values.ingress.enabled }}
{{- range $role, $host := include "paddock.ingressHosts" . | fromYaml }}
{{- $https := or $.Values.tls.enabled (and (eq $role "proxy") (ne (include "paddock.proxySecret" $) "")) }}
{{- /* Commands and files are streams of any length. Other controllers read the Service's appProtocol. */}}
{{- $annotations := dict }}
{{- range $key, $value := dict "backend-protocol" (ternary "HTTPS" "HTTP" $https) "proxy-body-size" "0" "proxy-buffering" "off" "proxy-request-buffering" "off" "proxy-read-timeout" "86400" "proxy-send-timeout" "86400" }}
  {{- $_ := set $annotations (printf "nginx.ingress.kubernetes.io/%s" $key) $value }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "paddock.metadata" (list $ $role) | nindent 2 }}
  annotations:
    {{- mergeOverwrite $annotations $.Values.ingress.annotations | toYaml | nindent 4 }}
spec:
  {{- with $.Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with (ternary (include "paddock.proxySecret" $) "" (eq $role "proxy")) | default $.Values.ingress.tlsSecret }}
  tls: [{secretName: {{ quote . }}, hosts: [{{ quote $host }}]}]
  {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ include "paddock.fullname" $ }}-{{ $role }}
                port: {number: {{ int (get $.Values $role).service.port }}}
{{- end }}
{{- end }}
{{- with .Values.proxy.tls.certManager }}
{{- if .issuerName }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "paddock.metadata" (list $ "proxy") | nindent 2 }}
spec:
  secretName: {{ include "paddock.proxySecret" $ }}
  dnsNames: [{{ printf "*.%s" $.Values.proxy.domain | quote }}]
  issuerRef: {group: cert-manager.io, kind: {{ .issuerKind }}, name: {{ quote .issuerName }}}
{{- end }}
{{- end }}
