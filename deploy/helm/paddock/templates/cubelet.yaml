{{- if .Values.cubelet.enabled }}
{{- $id := list . "cubelet" }}
{{- $v := deepCopy .Values.cubelet }}
{{- if not (or $v.nodeSelector (dig "affinity" "nodeAffinity" "requiredDuringSchedulingIgnoredDuringExecution" "" $v)) }}
  {{- $_ := set $v "nodeSelector" (dict "paddock.dev/compute" "true") }}
{{- end }}
{{- /* Otherwise Karpenter would evict the cubelet before it has moved its sandboxes. */}}
{{- $_ := set $v "tolerations" (append $v.tolerations (dict "key" "karpenter.sh/disrupted" "operator" "Exists" "effect" "NoSchedule")) }}
{{- /* During an update by EKS, a replaced cubelet must return to move its sandboxes. */}}
{{- $_ := set $v "tolerations" (append $v.tolerations (dict "key" "eks.amazonaws.com/nodegroup" "value" "unschedulable" "effect" "NoSchedule")) }}
{{- /* A kubelet under pressure evicts other pods, and then admits no cubelet that could free the disk. */}}
{{- if and (not $v.priorityClassName) .Values.cluster.detectNetworks }}
{{- $_ := set $v "priorityClassName" "system-node-critical" }}
# Some clusters admit critical pods only under a quota.
apiVersion: v1
kind: ResourceQuota
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
spec:
  hard: {pods: 100k}
  scopeSelector:
    matchExpressions: [{scopeName: PriorityClass, operator: In, values: [system-node-critical]}]
---
{{- end }}
{{- $token := ternary .Values.auth.joinToken (print .Values.auth.hostToken (.Values.auth.alternateHostToken | default "")) .Values.tls.enabled }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
spec:
  updateStrategy:
    type: {{ $v.updateStrategy.type }}
    {{- if eq $v.updateStrategy.type "RollingUpdate" }}
    rollingUpdate: {maxSurge: 0, maxUnavailable: {{ toJson $v.updateStrategy.maxUnavailable }}}
    {{- end }}
  selector:
    matchLabels:
      {{- include "paddock.selector" $id | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "paddock.selector" $id | nindent 8 }}
        paddock.dev/plane: compute
        {{- with $v.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        paddock.dev/checksum: {{ print (include "paddock.cubeletConfig" .) $v.nameServers $token .Values.tls.caCert | sha256sum | quote }}
        {{- with $v.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "paddock.pod" (list . $v) | nindent 6 }}
      # Sandboxes outlive this pod, so their processes, links, mounts and cgroups are the node's.
      hostPID: true
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      terminationGracePeriodSeconds: {{ ternary 60 360 (eq (dig "cubelet" "on_stop" "keep" .Values.config) "keep") }}
      containers:
        - name: cubelet
          {{- include "paddock.image" (list . .Values.image) | nindent 10 }}
          command: [paddock, cubelet]
          env:
            - {name: PADDOCK_CONFIG, value: /etc/paddock/paddock.yaml}
            {{- include "paddock.plainEnv" $ | nindent 12 }}
            - {name: PADDOCK_NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- /* The kubelet evicts pods below 15% by default. */}}
            {{- if not (hasKey (.Values.config.cubelet | default dict) "min_free_disk_percent") }}
            - {name: PADDOCK_MIN_FREE_DISK_PERCENT, value: "20"}
            {{- end }}
            - {name: PADDOCK_HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            {{- include "paddock.authEnv" (list . (ternary "join-token" "host-token" .Values.tls.enabled)) | nindent 12 }}
            {{- with $v.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: grpc, containerPort: {{ int $v.port }}}
            - {name: http, containerPort: {{ int $v.metricsPort }}}
          {{- include "paddock.probes" (list . $v.probes "/notify/health") | trim | nindent 10 }}
          resources: {{ toJson $v.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {privileged: true, runAsUser: 0}
          volumeMounts:
            - {name: config, mountPath: /etc/paddock, readOnly: true}
            - {name: data, mountPath: {{ quote $v.dataDir }}, mountPropagation: Bidirectional}
            - {name: run, mountPath: /run, mountPropagation: Bidirectional}
            - {name: cgroup, mountPath: /sys/fs/cgroup}
            {{- if not $v.nameServers }}
            - {name: resolv, mountPath: /etc/node-resolv.conf, readOnly: true}
            {{- end }}
            {{- with $v.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          projected:
            sources:
              - configMap: {name: {{ include "paddock.fullname" . }}-cubelet}
              {{- if .Values.tls.enabled }}
              {{- include "paddock.secretFiles" (list (include "paddock.caSecret" .) "ca" "tls.crt") | nindent 14 }}
              {{- end }}
        - {name: data, hostPath: {path: {{ quote $v.dataDir }}, type: DirectoryOrCreate}}
        - {name: run, hostPath: {path: /run/paddock-pod, type: DirectoryOrCreate}}
        - {name: cgroup, hostPath: {path: /sys/fs/cgroup, type: Directory}}
        {{- if not $v.nameServers }}
        - {name: resolv, hostPath: {path: /etc/resolv.conf}}
        {{- end }}
        {{- with $v.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
