{{- $mysql := include "paddock.hasMySQL" . }}
{{- $fullname := include "paddock.fullname" . }}
{{- $config := "" }}
{{- if .Values.control.enabled }}{{ $config = include "paddock.controlConfig" . }}{{ end }}
{{- $secrets := list (include "paddock.authWithoutKeys" . | fromJson) .Values.mysql.password .Values.redis.password .Values.redis.sentinelPassword .Values.s3.accessKey .Values.s3.secretKey .Values.tls.caCert | toJson }}
{{- /* The ports of each role, and its route for liveness. */}}
{{- $table := dict
  "master" (dict "ports" (dict "http" 8089) "live" "/notify/health")
  "templatecenter" (dict "ports" (dict "http" 8090) "live" "")
  "cloud" (dict "ports" (dict "http" 8091 "grpc" 9444) "live" "")
  "controller" (dict "ports" (dict "http" 8092) "live" "")
  "e2b" (dict "ports" (dict "http" 9997 "public" 3000) "live" "/notify/health")
  "proxy" (dict "ports" (dict "http" 9997 "public" 3002) "live" "/notify/health")
}}
{{- range $role := include "paddock.roles" . | splitList " " | compact }}
{{- $id := list $ $role }}
{{- $facts := get $table $role }}
{{- $own := get $.Values $role }}
{{- $v := mergeOverwrite (deepCopy $.Values.control) (deepCopy $own) }}
{{- $stores := has $role (list "master" "templatecenter" "cloud") }}
{{- $nodes := and (eq $role "master") (include "paddock.nodesNamespace" $) }}
{{- $onVolume := and $stores (not (and $mysql $.Values.s3.bucket)) }}
{{- $shared := include "paddock.volumeIsShared" $ }}
{{- /* A role locks its data directory, so only one of its pods can have it on the volume. */}}
{{- $single := and $onVolume (not (and $shared (eq $role "templatecenter"))) (not (and $mysql (eq $role "master"))) }}
{{- if and $onVolume (not $shared) }}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (dict "paddock.dev/volume" $fullname)) }}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
  {{- $_ := mergeOverwrite $v (dict "affinity" (dict "podAffinity" (dict $key (append (dig "affinity" "podAffinity" $key list $v) $term)))) }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
spec:
  replicas: {{ int $v.replicas }}
  strategy: {{ ternary (dict "type" "Recreate") $v.strategy (or $single (eq $v.strategy.type "Recreate")) | toJson }}
  selector:
    matchLabels:
      {{- include "paddock.selector" $id | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "paddock.selector" $id | nindent 8 }}
        paddock.dev/plane: control
        {{- if $onVolume }}
        paddock.dev/volume: {{ quote $fullname }}
        {{- end }}
        {{- with $v.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        paddock.dev/checksum: {{ print $config $secrets (ternary (toJson $.Values.auth) "" (has $role (list "master" "cloud"))) | sha256sum | quote }}
        {{- with $v.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "paddock.pod" (list $ $v) | nindent 6 }}
      serviceAccountName: {{ include "paddock.serviceAccount" $ | quote }}
      securityContext: {{ toJson $v.podSecurityContext }}
      terminationGracePeriodSeconds: {{ add $v.drainSeconds 45 }}
      {{- if gt (int $v.replicas) 1 }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "paddock.selector" $id | nindent 14 }}
        {{- end }}
      {{- end }}
      {{- if and $onVolume $.Values.persistence.hostPath $v.podSecurityContext.runAsUser }}
      initContainers:
        - name: own-volume # Kubernetes does not apply fsGroup to a host path
          {{- include "paddock.image" (list $ $.Values.image) | nindent 10 }}
          command: [chown, {{ int $v.podSecurityContext.runAsUser | quote }}, /srv/paddock]
          securityContext: {runAsUser: 0, runAsNonRoot: false, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL], add: [CHOWN]}}
          resources: {{ toJson $v.resources }}
          volumeMounts: [{name: data, mountPath: /srv/paddock}]
      {{- end }}
      containers:
        - name: {{ $role }}
          {{- include "paddock.image" (list $ $.Values.image) | nindent 10 }}
          command: [paddock, {{ $role }}]
          env:
            - {name: PADDOCK_CONFIG, value: /etc/paddock/paddock.yaml}
            {{- include "paddock.plainEnv" $ | nindent 12 }}
            - {name: PADDOCK_DATA_DIR, value: {{ ternary "/srv/paddock/data" "/scratch/data" $single }}}
            - {name: HOME, value: /scratch}
            - {name: TMPDIR, value: /scratch}
            {{- if eq $role "master" }}
            - {name: CUBE_TEMPLATE_CENTER_ADDR, value: {{ include "paddock.url" (list $ "templatecenter") | quote }}}
            {{- if $nodes }}
            - {name: PADDOCK_KUBERNETES_NAMESPACE, value: {{ quote $nodes }}}
            - {name: PADDOCK_KUBERNETES_CREDENTIALS, value: /var/run/secrets/paddock}
            {{- end }}
            {{- else }}
            - {name: CUBE_MASTER_ADDR, value: {{ include "paddock.url" (list $ "master") | quote }}}
            {{- end }}
            {{- include "paddock.roleSecrets" $id | trim | nindent 12 }}
            {{- with concat $.Values.control.extraEnv ($own.extraEnv | default list) }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            {{- range $name, $port := $facts.ports }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
          {{- include "paddock.probes" (list $ $v.probes $facts.live) | trim | nindent 10 }}
          {{- if and $v.service $v.drainSeconds (not $single) }}
          lifecycle: {preStop: {exec: {command: [sleep, {{ int $v.drainSeconds | quote }}]}}}
          {{- end }}
          resources: {{ toJson $v.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- include "paddock.unprivileged" . | nindent 10 }}
          volumeMounts:
            - {name: config, mountPath: /etc/paddock, readOnly: true}
            - {name: scratch, mountPath: /scratch}
            {{- if $nodes }}
            - {name: kubernetes, mountPath: /var/run/secrets/paddock, readOnly: true}
            {{- end }}
            {{- if $onVolume }}
            - {name: data, mountPath: /srv/paddock}
            {{- end }}
            {{- with concat $.Values.control.extraVolumeMounts ($own.extraVolumeMounts | default list) }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          projected:
            sources:
              - configMap: {name: {{ $fullname }}-control}
              {{- if $.Values.tls.enabled }}
              {{- include "paddock.secretFiles" (list (include "paddock.caSecret" $) "ca" "tls.crt" "tls.key") | nindent 14 }}
              {{- end }}
              {{- with $.Values.tls.publicSecret }}
              {{- include "paddock.secretFiles" (list . "public" "tls.crt" "tls.key") | nindent 14 }}
              {{- end }}
              {{- if and (eq $role "proxy") (include "paddock.proxySecret" $) }}
              {{- include "paddock.secretFiles" (list (include "paddock.proxySecret" $) "proxy" "tls.crt" "tls.key") | nindent 14 }}
              {{- end }}
              {{- range $store := list "mysql" "redis" }}
              {{- with and $stores (get $.Values $store).caSecret }}
              {{- include "paddock.secretFiles" (list . $store "ca.crt") | nindent 14 }}
              {{- end }}
              {{- end }}
        - {name: scratch, emptyDir: {}}
        {{- if $nodes }}
        - name: kubernetes
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- if and $onVolume $.Values.persistence.hostPath }}
        - {name: data, hostPath: {path: {{ quote $.Values.persistence.hostPath }}, type: DirectoryOrCreate}}
        {{- else if $onVolume }}
        - {name: data, persistentVolumeClaim: {claimName: {{ $.Values.persistence.existingClaim | default (printf "%s-data" $fullname) | quote }}}}
        {{- end }}
        {{- with concat $.Values.control.extraVolumes ($own.extraVolumes | default list) }}{{ toYaml . | nindent 8 }}{{ end }}
{{- with $v.service }}
{{- $scheme := ternary "https" (include "paddock.scheme" $) (and (eq $role "proxy") (ne (include "paddock.proxySecret" $) "")) }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
  annotations: {{ .annotations | default dict | toJson }}
spec:
  type: {{ .type }}
  {{- with .loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "paddock.selector" $id | nindent 4 }}
  ports:
    - name: {{ $scheme }}
      appProtocol: {{ $scheme }}
      port: {{ int .port }}
      targetPort: {{ ternary "public" "http" (hasKey $facts.ports "public") }}
      {{- with .nodePort }}
      nodePort: {{ int . }}
      {{- end }}
    {{- if $facts.ports.grpc }}
    - {name: tls-control, port: 9444, targetPort: grpc}
    {{- end }}
{{- end }}
{{- if and $v.disruptionBudget.enabled (gt (int $v.replicas) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
spec:
  maxUnavailable: {{ toJson $v.disruptionBudget.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "paddock.selector" $id | nindent 6 }}
{{- end }}
{{- end }}
{{- if and .Values.control.enabled .Values.serviceAccount.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "paddock.serviceAccount" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "paddock.labels" (list . "control") | nindent 4 }}
  annotations: {{ .Values.serviceAccount.annotations | default dict | toJson }}
{{- end }}
