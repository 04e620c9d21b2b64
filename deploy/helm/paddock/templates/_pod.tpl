{{/* (list $ VALUES): the fields that every pod has. */}}
{{- define "paddock.pod" -}}
{{- $v := last . -}}
automountServiceAccountToken: false
{{- /* Service variables would begin with PADDOCK_, like settings. */}}
enableServiceLinks: false
{{- with get $v "pullSecrets" | default (first .).Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key := list "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with get $v $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "paddock.unprivileged" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/*
(list $ PROBES LIVE-PATH). Every pod serves health and metrics on its port "http". A role
whose health route depends on another server has no LIVE-PATH: an outage must not restart it.
*/}}
{{- define "paddock.probes" -}}
{{- $scheme := include "paddock.scheme" (first .) | upper -}}
{{- $probes := index . 1 -}}
{{- range $kind, $path := dict "startup" (index . 2) "liveness" (index . 2) "readiness" "/ready" }}
{{- $handler := dict "tcpSocket" (dict "port" "http") }}
{{- if $path }}{{ $handler = dict "httpGet" (dict "port" "http" "path" $path "scheme" $scheme) }}{{ end }}
{{ $kind }}Probe: {{ merge $handler (get $probes $kind | default dict) | toJson }}
{{- end }}
{{- end -}}

{{/* (list $ VARIABLE KEY [EXISTING-SECRET EXISTING-KEY]): a variable from the chart's Secret or the user's. */}}
{{- define "paddock.secretEnv" -}}
{{- $ref := dict "name" (include "paddock.fullname" (first .)) "key" (index . 2) -}}
{{- if index . 3 }}{{ $ref = dict "name" (index . 3) "key" (index . 4) }}{{ end -}}
- {name: {{ index . 1 }}, valueFrom: {secretKeyRef: {{ toJson $ref }}}}
{{- end -}}

{{/* For the checksums of the pods that a rotation of the encryption key must not restart. */}}
{{- define "paddock.authWithoutKeys" -}}
{{- set (omit .Values.auth "previousEncryptionKey") "encryptionKey" "" | toJson -}}
{{- end -}}

{{/* The same for the bundled servers, which a rotation of the tokens must not restart either. */}}
{{- define "paddock.authWithoutTokens" -}}
{{- $auth := omit (include "paddock.authWithoutKeys" . | fromJson) "alternateHostToken" "alternateCallbackToken" -}}
{{- set (set $auth "hostToken" "") "callbackToken" "" | toJson -}}
{{- end -}}

{{/* (list $ KEY): a secret, with its alternate if it is a token that can be rotated. */}}
{{- define "paddock.authEnv" -}}
{{- $variables := dict "api-key" "PADDOCK_API_KEY" "host-token" "PADDOCK_HOST_TOKEN" "callback-token" "CUBE_TEMPLATE_CALLBACK_TOKEN" "encryption-key" "PADDOCK_ENCRYPTION_KEY" "join-token" "PADDOCK_JOIN_TOKEN" -}}
{{- include "paddock.secretEnv" (list (first .) (get $variables (last .)) (last .) (first .).Values.auth.existingSecret (last .)) -}}
{{- $auth := (first .).Values.auth -}}
{{- $alternates := dict "host-token" $auth.alternateHostToken "callback-token" $auth.alternateCallbackToken -}}
{{- if and (hasKey $alternates (last .)) (or $auth.existingSecret (get $alternates (last .))) }}
- {name: PADDOCK_ALTERNATE_{{ last . | upper | replace "-" "_" }}, valueFrom: {secretKeyRef: {name: {{ $auth.existingSecret | default (include "paddock.fullname" (first .)) | quote }}, key: alternate-{{ last . }}, optional: true}}}
{{- end -}}
{{- end -}}

{{/* (list $ ROLE): the secrets of a control role. Each gets only those that it uses. */}}
{{- define "paddock.roleSecrets" -}}
{{- $ := first . -}}
{{- $role := last . -}}
{{- $keys := dict "master" "api-key host-token callback-token encryption-key" "templatecenter" "callback-token" "cloud" "api-key encryption-key" "controller" "api-key" "e2b" "host-token" "proxy" "api-key host-token" -}}
{{- range get $keys $role | splitList " " }}
{{ include "paddock.authEnv" (list $ .) }}
{{- end }}
{{- if and (has $role (list "master" "cloud")) (or $.Values.auth.existingSecret $.Values.auth.previousEncryptionKey) }}
- {name: PADDOCK_PREVIOUS_ENCRYPTION_KEY, valueFrom: {secretKeyRef: {name: {{ $.Values.auth.existingSecret | default (include "paddock.fullname" $) | quote }}, key: previous-encryption-key, optional: true}}}
{{- end }}
{{- if and (eq $role "master") $.Values.tls.enabled }}
{{ include "paddock.authEnv" (list $ "join-token") }}
{{- end }}
{{- if has $role (list "master" "templatecenter" "cloud") }}
{{- with $.Values.mysql }}
{{- if include "paddock.hasMySQL" $ }}
{{ include "paddock.secretEnv" (list $ "PADDOCK_DATABASE_PASSWORD" "mysql-password" .existingSecret .passwordKey) }}
{{- end }}
{{- end }}
{{- with $.Values.redis }}
{{- if or .password .existingSecret .bundled.enabled }}
{{ include "paddock.secretEnv" (list $ "PADDOCK_REDIS_PASSWORD" "redis-password" .existingSecret .passwordKey) }}
{{- end }}
{{- if contains "+sentinel:" .url }}
- {name: PADDOCK_REDIS_SENTINEL_PASSWORD, valueFrom: {secretKeyRef: {name: {{ .existingSecret | default (include "paddock.fullname" $) | quote }}, key: sentinel-password, optional: true}}}
{{- end }}
{{- end }}
{{- end }}
{{- with $.Values.s3 }}
{{- if and (has $role (list "master" "templatecenter" "cloud")) (or .accessKey .existingSecret) }}
{{ include "paddock.secretEnv" (list $ "CUBE_S3_ACCESS_KEY" "s3-access-key" .existingSecret "access-key") }}
{{ include "paddock.secretEnv" (list $ "CUBE_S3_SECRET_KEY" "s3-secret-key" .existingSecret "secret-key") }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "paddock.caSecret" -}}{{ .Values.tls.existingSecret | default (printf "%s-ca" (include "paddock.fullname" .)) }}{{- end -}}

{{- define "paddock.proxySecret" -}}
{{- with .Values.proxy.tls }}{{ .existingSecret | default (ternary "" (printf "%s-proxy-tls" (include "paddock.fullname" $)) (empty .certManager.issuerName)) }}{{ end -}}
{{- end -}}

{{/* (list SECRET DIRECTORY KEY...): a source of the projected volume at /etc/paddock. */}}
{{- define "paddock.secretFiles" -}}
{{- $dir := index . 1 -}}
- secret:
    name: {{ first . | quote }}
    items:
    {{- range slice . 2 }}
      - {key: {{ . }}, path: {{ $dir }}/{{ . }}}
    {{- end }}
{{- end -}}

{{/* Turning TLS off is the operator's choice of plain HTTP. */}}
{{- define "paddock.plainEnv" -}}
- {name: PADDOCK_INSECURE_HTTP, value: {{ not .Values.tls.enabled | quote }}}
{{- end -}}
