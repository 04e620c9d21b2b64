{{/* The prefix of every name. It leaves room for the longest suffix. */}}
{{- define "paddock.fullname" -}}
{{- $name := ternary .Release.Name (printf "%s-paddock" .Release.Name) (contains "paddock" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 45 | trimSuffix "-" -}}
{{- end -}}

{{/* (list $ COMPONENT): the labels of selectors, pods and claims. They never change. */}}
{{- define "paddock.selector" -}}
app.kubernetes.io/name: paddock
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{/* (list $ COMPONENT) */}}
{{- define "paddock.labels" -}}
{{ include "paddock.selector" . }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
app.kubernetes.io/version: {{ regexReplaceAll "[^A-Za-z0-9]+$" ((first .).Chart.AppVersion | replace "+" "_" | trunc 63) "" | quote }}
{{- end -}}

{{/* (list $ COMPONENT): the name, namespace and labels of a component's object. */}}
{{- define "paddock.metadata" -}}
name: {{ include "paddock.fullname" (first .) }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "paddock.labels" . | nindent 2 }}
{{- end -}}

{{/* (list $ COMPONENT): the DNS name of a Service. */}}
{{- define "paddock.host" -}}
{{- $ := first . -}}
{{ include "paddock.fullname" $ }}-{{ last . }}.{{ $.Release.Namespace }}.svc.{{ $.Values.cluster.domain }}
{{- end -}}

{{- define "paddock.scheme" -}}{{ ternary "https" "http" .Values.tls.enabled }}{{- end -}}

{{/* (list $ ROLE) */}}
{{- define "paddock.url" -}}
{{- $ := first . -}}
{{ include "paddock.scheme" $ }}://{{ include "paddock.host" . }}:{{ int (get $.Values (last .)).service.port }}
{{- end -}}

{{/* (list $ IMAGE-VALUES): the image and pull policy of a container. */}}
{{- define "paddock.image" -}}
{{- $ := first . -}}
{{- $image := last . -}}
{{- $version := printf ":%s" ($image.tag | default ($.Chart.AppVersion | replace "+" "_")) -}}
{{- if $image.digest }}{{ $version = printf "@%s" $image.digest }}{{ end -}}
image: {{ printf "%s/%s%s" ($.Values.global.imageRegistry | default $image.registry) $image.repository $version | quote }}
imagePullPolicy: {{ $.Values.image.pullPolicy }}
{{- end -}}

{{- define "paddock.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (printf "%s-control" (include "paddock.fullname" .)) "default" .Values.serviceAccount.create) }}
{{- end -}}

{{/* The enabled control roles, separated by spaces. */}}
{{- define "paddock.roles" -}}
{{- if .Values.control.enabled -}}
master templatecenter
{{- range list "cloud" "controller" "e2b" "proxy" }}{{ if (get $.Values .).enabled }} {{ . }}{{ end }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* The following templates print nothing for false. */}}
{{- define "paddock.hasMySQL" -}}{{ if or .Values.mysql.host .Values.mysql.bundled.enabled }}true{{ end }}{{- end -}}
{{- define "paddock.hasRedis" -}}{{ if or .Values.redis.url .Values.redis.bundled.enabled }}true{{ end }}{{- end -}}
{{- define "paddock.hasVolume" -}}
{{ if and .Values.control.enabled (not (and (include "paddock.hasMySQL" .) .Values.s3.bucket)) }}true{{ end }}
{{- end -}}

{{/* Whether pods on different nodes can share the volume. SQLite cannot, whatever the access mode. */}}
{{- define "paddock.volumeIsShared" -}}
{{ if and (include "paddock.hasMySQL" .) (eq .Values.persistence.accessMode "ReadWriteMany") (not .Values.persistence.hostPath) }}true{{ end }}
{{- end -}}

{{/* The namespace of the guard and placeholder pods, if nodes are protected. Values reused from 0.3.0 lack autoscaling. */}}
{{- define "paddock.nodesNamespace" -}}
{{- $scaling := .Values.autoscaling | default dict -}}
{{- $mode := dig "protectNodes" "auto" $scaling | toString -}}
{{- $auto := or $scaling.enabled (and .Values.cluster.detectNetworks (ne (include "paddock.serviceAccount" .) "default")) -}}
{{- if and .Values.control.enabled (or (eq $mode "true") (and (eq $mode "auto") $auto)) -}}
  {{- $name := list .Release.Namespace (include "paddock.fullname" .) | uniq | join "-" -}}
  {{- if gt (len $name) 57 }}{{ $name = printf "%s-%s" (trunc 48 $name) (sha256sum $name | trunc 8) }}{{ end -}}
  {{- $name }}-nodes
{{- end -}}
{{- end -}}
