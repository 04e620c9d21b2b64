{{/* The 32 bits of an IPv4 address or range, as text. */}}
{{- define "paddock.bits" -}}
{{- range splitList "/" . | first | splitList "." }}{{ printf "%08b" (atoi .) }}{{ end -}}
{{- end -}}

{{/*
What is wrong with cubelet.subnet, if anything. A cubelet checks its node's routes itself, but the
Service range and other nodes' pod ranges often have no route.
*/}}
{{- define "paddock.subnetProblem" -}}
{{- $taken := dict -}}
{{- range .Values.cluster.networks }}{{ $_ := set $taken . "cluster.networks" }}{{ end -}}
{{- range .Values.cubelet.nameServers }}{{ $_ := set $taken . "cubelet.nameServers" }}{{ end -}}
{{- if .Values.cluster.detectNetworks -}}
  {{- if .Capabilities.APIVersions.Has "networking.k8s.io/v1/ServiceCIDR" -}}
    {{- range (lookup "networking.k8s.io/v1" "ServiceCIDR" "" "").items }}{{ range .spec.cidrs }}{{ $_ := set $taken . "the Service range" }}{{ end }}{{ end -}}
  {{- else -}}
    {{- with (lookup "v1" "Service" "default" "kubernetes").spec }}{{ $_ := set $taken .clusterIP "the Service range" }}{{ end -}}
  {{- end -}}
  {{- range $node := (lookup "v1" "Node" "" "").items -}}
    {{- range .spec.podCIDRs }}{{ $_ := set $taken . (printf "the pod range of node %s" $node.metadata.name) }}{{ end -}}
    {{- range .status.addresses }}{{ $_ := set $taken .address (printf "the address of node %s" $node.metadata.name) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- $subnet := .Values.cubelet.subnet -}}
{{- $bits := include "paddock.bits" $subnet -}}
{{- $length := splitList "/" $subnet | last | atoi -}}
{{- $problem := "" -}}
{{- range $range, $what := $taken -}}
  {{- if regexMatch "^[0-9]+(\\.[0-9]+){3}(/[0-9]+)?$" $range -}}
    {{- $common := min $length (index (splitList "/" (printf "%s/32" $range)) 1 | atoi) | int -}}
    {{- if eq (trunc $common $bits) (trunc $common (include "paddock.bits" $range)) -}}
      {{- $problem = printf "cubelet.subnet: %s overlaps %s (%s); choose an unused range" $subnet $range $what -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if contains "1" (substr $length 32 $bits) }}{{ $problem = printf "cubelet.subnet: %s must be the first address of its range" $subnet }}{{ end -}}
{{- $problem -}}
{{- end -}}
