{{- /* The rules that values.schema.json cannot express. Secrets are checked here, because a schema error would print them. */ -}}
{{- $v := .Values }}
{{- $mysql := include "paddock.hasMySQL" . }}
{{- $problems := list }}
{{- $scaling := $v.autoscaling | default dict }}
{{- $protected := include "paddock.nodesNamespace" . }}

{{- $rules := list
  (list (not (regexMatch "^[a-z][a-z0-9-]*$" (include "paddock.fullname" .))) "fullnameOverride: must be set, because the release's name is not a valid name for a Service")
  (list (not (or $v.control.enabled $v.cubelet.enabled)) "control.enabled, cubelet.enabled: at least one must be true")
  (list (and (gt (int $v.master.replicas) 1) (not $mysql)) "master.replicas: several masters need MySQL; set mysql.host or mysql.bundled.enabled")
  (list (and (gt (int $v.templatecenter.replicas) 1) (not $mysql)) "templatecenter.replicas: several template centers need MySQL; set mysql.host or mysql.bundled.enabled")
  (list (and (gt (int $v.templatecenter.replicas) 1) (not $v.s3.bucket) (or $v.persistence.hostPath (ne $v.persistence.accessMode "ReadWriteMany")))
    "templatecenter.replicas: several template centers cannot use an unshared volume; set s3.bucket, or persistence.accessMode: ReadWriteMany")
  (list (and (gt (int $v.cloud.replicas) 1) (not (and $mysql $v.s3.bucket))) "cloud.replicas: several cloud pods need MySQL and S3; set mysql.host and s3.bucket")
  (list (ne $v.templatecenter.service.type "ClusterIP") "templatecenter.service.type: must be ClusterIP, because only the master calls the template center")
  (list (eq (int $v.cloud.service.port) 9444) "cloud.service.port: 9444 is the port of the control API")
  (list (and $v.control.enabled $v.controller.enabled (not $v.cloud.enabled)) "controller.enabled: the controller needs cloud.enabled")
  (list (and $v.control.enabled $v.controller.enabled (not $v.tls.enabled)) "controller.enabled: the controller's certificate comes from the cluster's authority; set tls.enabled, or turn the controller off")

  (list (and $v.persistence.hostPath $v.persistence.existingClaim) "persistence.hostPath: cannot be combined with persistence.existingClaim")
  (list (and $v.persistence.hostPath (not (hasKey $v.control.nodeSelector "kubernetes.io/hostname"))) "persistence.hostPath: name its node with kubernetes.io/hostname in control.nodeSelector")
  (list (and $v.persistence.hostPath (or (hasPrefix (printf "%s/" $v.cubelet.dataDir) (printf "%s/" $v.persistence.hostPath)) (hasPrefix (printf "%s/" $v.persistence.hostPath) $v.cubelet.dataDir)))
    "persistence.hostPath: must not overlap cubelet.dataDir")
  (list (and $v.mysql.host $v.mysql.bundled.enabled) "mysql.host: cannot be combined with mysql.bundled.enabled")
  (list (and $v.mysql.host (not (or $v.mysql.password $v.mysql.existingSecret))) "mysql.password: must be set, or mysql.existingSecret")
  (list (and (not $mysql) (or $v.mysql.password $v.mysql.existingSecret)) "mysql.host: must be set if there is a password")
  (list (and $v.mysql.caSecret (not $v.mysql.host)) "mysql.caSecret: needs mysql.host")
  (list (and $v.mysql.bundled.enabled (eq $v.mysql.user "root")) "mysql.user: must not be root for the bundled server")
  (list (and $v.redis.url $v.redis.bundled.enabled) "redis.url: cannot be combined with redis.bundled.enabled")
  (list (and $v.redis.url (not (regexMatch "^rediss?(\\+sentinel)?://([^:@/\\s]+@)?[^@\\s]+$" $v.redis.url)))
    "redis.url: must be a redis://, rediss:// or redis+sentinel:// URL without a password, which belongs in redis.password")
  (list (and (not (include "paddock.hasRedis" .)) (or $v.redis.password $v.redis.existingSecret)) "redis.url: must be set if there is a password")
  (list (and $v.redis.caSecret (not (hasPrefix "rediss" $v.redis.url))) "redis.caSecret: needs a rediss:// URL in redis.url")
  (list (and (not $v.s3.bucket) (or $v.s3.endpoint $v.s3.accessKey $v.s3.existingSecret)) "s3.bucket: must be set if there is an endpoint or a key")
  (list (and $v.s3.bucket (not $v.s3.endpoint)) "s3.endpoint: must be set, such as https://s3.eu-west-1.amazonaws.com")
  (list (ne (empty $v.s3.accessKey) (empty $v.s3.secretKey)) "s3.accessKey, s3.secretKey: must be set together")

  (list (and $v.auth.apiKey (not (regexMatch "^e2b_[0-9a-f]{16,}$" $v.auth.apiKey))) "auth.apiKey: must be e2b_ followed by at least 16 lowercase hex digits")
  (list (and $v.tls.caCert (not (contains "-----BEGIN CERTIFICATE-----" $v.tls.caCert))) "tls.caCert: must be a certificate in PEM format")
  (list (and $v.tls.caKey (not (contains "PRIVATE KEY-----" $v.tls.caKey))) "tls.caKey: must be a private key in PEM format")
  (list (and $v.control.enabled (ne (empty $v.tls.caCert) (empty $v.tls.caKey))) "tls.caCert, tls.caKey: must be set together")
  (list (and (not $v.tls.enabled) (or $v.tls.publicSecret $v.tls.existingSecret $v.tls.caCert)) "tls.enabled: must be true if a certificate is set")
  (list (and $v.proxy.tls.existingSecret $v.proxy.tls.certManager.issuerName) "proxy.tls.existingSecret: cannot be combined with proxy.tls.certManager.issuerName")
  (list (and $v.proxy.tls.certManager.issuerName (eq $v.proxy.domain "localhost")) "proxy.domain: must be set for proxy.tls.certManager")
  (list (and $v.ingress.enabled (not (include "paddock.ingressHosts" .))) "ingress.enabled: needs ingress.apiHost, ingress.workspaceHost or proxy.domain")
  (list (and $v.ingress.workspaceHost (not $v.cloud.enabled)) "ingress.workspaceHost: needs cloud.enabled")

  (list (not $v.cubelet.hostNetwork) "cubelet.hostNetwork: must be true, because sandboxes would lose their network whenever the pod is replaced")
  (list (eq (int $v.cubelet.port) (int $v.cubelet.metricsPort)) "cubelet.metricsPort: must differ from cubelet.port")
  (list (regexMatch "^/(var|var/lib|(bin|dev|etc|lib|proc|run|sbin|sys|usr|var/run)(/.*)?)$" $v.cubelet.dataDir) "cubelet.dataDir: must be a dedicated directory on a disk, such as /var/lib/paddock")
  (list (and $v.control.enabled $v.cubelet.masterUrl) "cubelet.masterUrl: needs control.enabled: false")

  (list (and $scaling.enabled (not $protected)) "autoscaling.enabled: needs control.enabled and autoscaling.protectNodes")
  (list (and (eq (toString $scaling.protectNodes) "true") (not $protected)) "autoscaling.protectNodes: needs control.enabled; a master protects only the nodes of its own cluster")
  (list (and $protected (eq (include "paddock.serviceAccount" .) "default")) "serviceAccount.name: autoscaling cannot use the account default, whose token every compute node can get")
  (list (and $scaling.enabled (dig "nodeAffinity" "requiredDuringSchedulingIgnoredDuringExecution" "" $v.cubelet.affinity)) "cubelet.affinity: with autoscaling.enabled, select the nodes with cubelet.nodeSelector")
}}
{{- if not $v.control.enabled }}
{{- $rules = concat $rules (list
  (list (not $v.cubelet.masterUrl) "cubelet.masterUrl: must be set if control.enabled is false")
  (list (and $v.tls.enabled (not (or $v.tls.existingSecret $v.tls.caCert))) "tls.caCert: must be the certificate of the master's authority, or set tls.existingSecret")
  (list (and $v.tls.enabled (not (or $v.auth.existingSecret $v.auth.joinToken))) "auth.joinToken: must be the master's, or set auth.existingSecret")
  (list (not (or $v.tls.enabled $v.auth.existingSecret $v.auth.hostToken)) "auth.hostToken: must be the master's, or set auth.existingSecret")
  (list (or $v.ingress.enabled $v.mysql.bundled.enabled $v.redis.bundled.enabled $v.proxy.tls.certManager.issuerName) "control.enabled: must be true for ingress, proxy.tls and the bundled servers")
) }}
{{- end }}
{{- range $rules }}
  {{- if first . }}{{ $problems = append $problems (last .) }}{{ end }}
{{- end }}

{{- range $name, $url := dict "master.externalUrl" $v.master.externalUrl "cubelet.masterUrl" $v.cubelet.masterUrl }}
  {{- if and $url (not (hasPrefix (printf "%s://" (include "paddock.scheme" $)) $url)) }}
    {{- $problems = append $problems (printf "%s: must begin with %s://, because tls.enabled is %t" $name (include "paddock.scheme" $) $v.tls.enabled) }}
  {{- end }}
{{- end }}

{{- $lengths := dict "auth.hostToken" 16 "auth.callbackToken" 16 "auth.alternateHostToken" 16 "auth.alternateCallbackToken" 16 "auth.joinToken" 16 "auth.encryptionKey" 32 }}
{{- range $name := splitList " " "auth.apiKey auth.hostToken auth.callbackToken auth.alternateHostToken auth.alternateCallbackToken auth.joinToken auth.encryptionKey auth.previousEncryptionKey tls.caKey mysql.password redis.password redis.sentinelPassword s3.accessKey s3.secretKey" }}
  {{- $path := splitList "." $name }}
  {{- $section := get $v (first $path) }}
  {{- $secret := get $section (last $path) }}
  {{- if not $secret }}
  {{- else if $section.existingSecret }}
    {{- $problems = append $problems (printf "%s: cannot be combined with %s.existingSecret" $name (first $path)) }}
  {{- else if regexMatch "(?i)^((change|replace)[-_ ]?me.*|password|secret|todo|x+|<.*>|e2b_0+)$" $secret }}
    {{- $problems = append $problems (printf "%s: is a placeholder; set a real secret" $name) }}
  {{- else if and (hasKey $lengths $name) (or (lt (len $secret) (get $lengths $name)) (regexMatch "\\s" $secret)) }}
    {{- $problems = append $problems (printf "%s: must be at least %d characters without whitespace" $name (get $lengths $name)) }}
  {{- end }}
{{- end }}

{{- /* These settings would put a secret into a ConfigMap, or come from the pod's environment. */}}
{{- range $name := splitList " " "data_dir auth.api_key auth.host_token auth.callback_token auth.alternate_host_token auth.alternate_callback_token tls.join_token database.dsn database.password redis.addr redis.url redis.password redis.sentinel_password artifact_store.s3.access_key artifact_store.s3.secret_key artifact_store.s3.session_token workspace_api.encryption_key workspace_api.previous_encryption_key cubemaster.api_key master.kubernetes_namespace master.kubernetes_credentials cubelet.node_id cubelet.host_ip controller.name" }}
  {{- $at := $v.config }}
  {{- range splitList "." $name }}{{ if kindIs "map" $at }}{{ $at = get $at . }}{{ else }}{{ $at = "" }}{{ end }}{{ end }}
  {{- if $at }}{{ $problems = append $problems (printf "config.%s: cannot be set here; use the corresponding value of values.yaml, or extraEnv with a secretKeyRef" $name) }}{{ end }}
{{- end }}

{{- if $v.cubelet.enabled }}
  {{- with include "paddock.subnetProblem" . }}{{ $problems = append $problems . }}{{ end }}
{{- end }}

{{- with $problems }}{{ fail (printf "invalid values:\n- %s" (join "\n- " .)) }}{{ end }}
