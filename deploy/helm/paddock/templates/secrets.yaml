{{- /* Both Secrets outlive the release, because the data that they unlock does. */ -}}
{{- $v := .Values }}
{{- $name := include "paddock.fullname" . }}
{{- $given := dict }}
{{- if not $v.auth.existingSecret }}
  {{- $given = dict "api-key" $v.auth.apiKey "host-token" $v.auth.hostToken "callback-token" $v.auth.callbackToken "encryption-key" $v.auth.encryptionKey "join-token" $v.auth.joinToken }}
  {{- with $v.auth.previousEncryptionKey }}{{ $_ := set $given "previous-encryption-key" . }}{{ end }}
  {{- with $v.auth.alternateHostToken }}{{ $_ := set $given "alternate-host-token" . }}{{ end }}
  {{- with $v.auth.alternateCallbackToken }}{{ $_ := set $given "alternate-callback-token" . }}{{ end }}
  {{- if not $v.control.enabled }}{{ $given = ternary (pick $given "join-token") (pick $given "host-token" "alternate-host-token") $v.tls.enabled }}{{ end }}
{{- end }}
{{- if and (include "paddock.hasMySQL" .) (not $v.mysql.existingSecret) }}{{ $_ := set $given "mysql-password" $v.mysql.password }}{{ end }}
{{- if and (or $v.redis.password $v.redis.bundled.enabled) (not $v.redis.existingSecret) }}{{ $_ := set $given "redis-password" $v.redis.password }}{{ end }}
{{- range $key, $value := dict "sentinel-password" $v.redis.sentinelPassword "s3-access-key" $v.s3.accessKey "s3-secret-key" $v.s3.secretKey }}
  {{- if $value }}{{ $_ := set $given $key $value }}{{ end }}
{{- end }}
{{- if $given }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "paddock.labels" (list . "secrets") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{- range $key, $value := $given }}
  {{- $random := randBytes 32 | sha256sum }}
  {{- if eq $key "api-key" }}{{ $random = printf "e2b_%s" (trunc 40 $random) }}{{ end }}
  {{ $key }}: {{ b64enc $value | default (get $stored $key) | default (b64enc $random) | quote }}
  {{- end }}
{{- end }}

{{- if and $v.tls.enabled (not $v.tls.existingSecret) }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (include "paddock.caSecret" .)).data }}
{{- if $v.tls.caCert }}
  {{- $data = dict "tls.crt" (b64enc $v.tls.caCert) }}
  {{- if $v.control.enabled }}{{ $_ := set $data "tls.key" (b64enc $v.tls.caKey) }}{{ end }}
{{- else if not $data }}
  {{- $ca := genCAWithKey "Paddock cluster CA" 3650 (genPrivateKey "ecdsa") }}
  {{- $data = dict "tls.crt" (b64enc $ca.Cert) "tls.key" (b64enc $ca.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "paddock.metadata" (list . "ca") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
