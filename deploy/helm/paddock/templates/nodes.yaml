{{- /* The master creates pods from these templates. They have their own namespace, because an account that can create pods beside the cubelets is root on every node. */ -}}
{{- with $namespace := include "paddock.nodesNamespace" . }}
{{- $scaling := $.Values.autoscaling | default dict }}
{{- $labels := include "paddock.labels" (list $ "nodes") | fromYaml }}
{{- $own := dict "name" "paddock" "namespace" $namespace "labels" $labels | toJson }}
{{- $global := dict "name" $namespace "labels" $labels | toJson }}
{{- $master := dict "kind" "ServiceAccount" "name" (include "paddock.serviceAccount" $) "namespace" $.Release.Namespace | toJson }}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ quote $namespace }}
  labels: {{ merge (dict "pod-security.kubernetes.io/enforce" "restricted") $labels | toJson }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{ $own }}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}
---
# Some clusters admit critical pods only under a quota.
apiVersion: v1
kind: ResourceQuota
metadata: {{ $own }}
spec:
  hard: {pods: 10k, requests.cpu: "0", requests.memory: "0"}
  scopeSelector:
    matchExpressions: [{scopeName: PriorityClass, operator: In, values: [system-cluster-critical, system-node-critical]}]
---
# A guard never becomes ready, so this budget is never met and no running guard can be evicted; the master deletes it.
# A minimum above the number of guards would do the same, but AKS refuses to upgrade a cluster with such a budget.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{ $own }}
spec:
  minAvailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      {{- include "paddock.selector" (list $ "guard") | nindent 6 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ $own }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list, create, delete]}
  - {apiGroups: [""], resources: [podtemplates], verbs: [list]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]} # for the dry run of paddock doctor
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ $own }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: paddock}
subjects: [{{ $master }}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{ $global }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{ $global }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $namespace }}}
subjects: [{{ $master }}]
{{- /* A pod can use only the pull secrets of its own namespace. The chart's copy has another name, so that Helm never changes or deletes a Secret that the operator keeps there. */}}
{{- $pullSecrets := list }}
{{- range $name := $.Values.image.pullSecrets | default list | uniq }}
{{- $copy := print "paddock-copy-of-" $name }}
{{- $pullSecrets = concat $pullSecrets (list $name $copy) }}
{{- with $original := lookup "v1" "Secret" $.Release.Namespace $name }}
---
apiVersion: v1
kind: Secret
metadata: {{ dict "name" $copy "namespace" $namespace "labels" $labels | toJson }}
type: {{ quote $original.type }}
data: {{ toJson $original.data }}
{{- end }}
{{- end }}
{{- /* A guard must outlast pressure on its node, and the node's outages. Karpenter would not wait for one that tolerated every taint. */}}
{{- $pods := dict "guard" (dict "priorityClassName" "system-cluster-critical" "tolerations" (list (dict "operator" "Exists" "effect" "NoExecute"))) }}
{{- if $scaling.enabled }}
  {{- /* A label on used nodes would not do: Cluster Autoscaler expects new nodes to have the labels of existing ones. */}}
  {{- $alone := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" "paddock")) }}
  {{- $_ := set $pods "placeholder" (dict
    "nodeSelector" ($.Values.cubelet.nodeSelector | default (dict "paddock.dev/compute" "true"))
    "tolerations" $.Values.cubelet.tolerations
    "affinity" (dict "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $alone)))) }}
{{- end }}
{{- range $name, $placement := $pods }}
---
apiVersion: v1
kind: PodTemplate
metadata:
  name: {{ $name }}
  namespace: {{ quote $namespace }}
  labels: {{ toJson $labels }}
  {{- if eq $name "placeholder" }}
  annotations:
    paddock.dev/min-hosts: {{ $scaling.minHosts | default 1 | int | quote }}
    paddock.dev/idle-after: {{ $scaling.idleAfter | default "10m" | quote }}
  {{- end }}
template:
  metadata:
    labels:
      {{- include "paddock.selector" (list $ $name) | nindent 6 }}
    annotations:
      cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
      karpenter.sh/do-not-disrupt: "true"
  spec:
    {{- include "paddock.pod" (list $ (set $placement "pullSecrets" $pullSecrets)) | nindent 4 }}
    {{- if eq $name "guard" }}
    readinessGates: [{conditionType: paddock.dev/never-ready}]
    {{- end }}
    terminationGracePeriodSeconds: 0
    securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
    containers:
      - name: {{ $name }}
        {{- include "paddock.image" (list $ $.Values.image) | nindent 8 }}
        command: [sleep, "2147483647"]
        resources: {requests: {cpu: "0", memory: "0"}}
        {{- include "paddock.unprivileged" . | nindent 8 }}
{{- end }}
{{- end }}
