# docs/guides/kubernetes.md explains these values. With the defaults, the control plane keeps SQLite
# and its artifacts on one volume, and sandboxes run on the nodes that have the label
# paddock.dev/compute=true.

fullnameOverride: ""

global:
  imageRegistry: "" # replaces the registry of every image, such as mirror.example.com/team

image:
  registry: localhost
  repository: paddock
  tag: "" # empty: the chart's appVersion
  digest: "" # sha256:...; takes precedence over the tag
  pullPolicy: IfNotPresent
  pullSecrets: [] # names

cluster:
  domain: cluster.local
  networks: [] # IPv4 ranges that cubelet.subnet must not overlap, such as the VPC's
  detectNetworks: true # also check the Service range, pod ranges and node addresses; needs cluster-wide read access

# Empty secrets are generated at the first install, and retained by upgrades and by helm uninstall.
auth:
  existingSecret: "" # with the keys api-key, host-token, callback-token, encryption-key and join-token
  apiKey: "" # e2b_ followed by at least 16 lowercase hex digits
  hostToken: ""
  callbackToken: ""
  alternateHostToken: "" # only during a rotation; in existingSecret, alternate-host-token
  alternateCallbackToken: "" # the same, with alternate-callback-token
  encryptionKey: "" # encrypts secrets, durable state, model keys and Git credentials; to change it, see docs/guides/encryption-key.md
  previousEncryptionKey: "" # only during a rotation; in existingSecret, previous-encryption-key
  joinToken: "" # lets a cubelet request its certificate

# TLS between roles and on every listener, from one certificate authority.
tls:
  enabled: true
  existingSecret: "" # the authority, with the keys tls.crt and tls.key; empty: caCert and caKey, or a generated one
  caCert: "" # PEM
  caKey: "" # PEM
  names: [] # further names and addresses that clients dial
  publicSecret: "" # your own certificate (tls.crt, tls.key) for the public listeners

# The volume for SQLite, artifacts and durable state. It is not used if both mysql and s3 are set.
persistence:
  storageClass: "" # empty: the default class; "-": none
  size: 50Gi
  accessMode: ReadWriteOnce # or ReadWriteMany; with existingClaim, the mode of that claim
  existingClaim: ""
  hostPath: "" # a directory of the node that control.nodeSelector names

# MySQL or MariaDB. Without a host or the bundled server, Paddock uses SQLite.
mysql:
  host: ""
  port: 3306
  database: paddock
  user: paddock
  password: ""
  existingSecret: ""
  passwordKey: password # in existingSecret
  parameters: "" # of the DSN, such as tls=true
  caSecret: "" # with the key ca.crt; turns on TLS
  bundled: # one MariaDB pod, without replication or TLS
    enabled: false
    image: {registry: docker.io, repository: library/mariadb, tag: "11.4"}
    storageClass: ""
    size: 10Gi
    resources: {requests: {cpu: 100m, memory: 256Mi}}

# Optional.
redis:
  url: "" # redis[s]://[USER@]HOST:PORT/DB or redis[s]+sentinel://HOST,HOST/MASTER/DB, without a password
  password: ""
  sentinelPassword: ""
  existingSecret: "" # may also have the key sentinel-password
  passwordKey: password # in existingSecret
  caSecret: "" # with the key ca.crt
  bundled: # one Redis pod that stores nothing on disk
    enabled: false
    image: {registry: docker.io, repository: library/redis, tag: "7.2"}
    resources: {requests: {cpu: 10m, memory: 32Mi}}

# Without a bucket, artifacts, durable state and Revisions are on the volume.
s3:
  bucket: ""
  endpoint: "" # URL
  region: ""
  pathStyle: true
  prefix: ""
  accessKey: "" # without keys or existingSecret: the pod's identity (see serviceAccount)
  secretKey: ""
  existingSecret: "" # with the keys access-key and secret-key

serviceAccount: # of the control plane; only the master gets a token, for autoscaling
  create: true
  name: ""
  annotations: {}

# Any other setting of docs/config.md, for all roles. Secrets belong in extraEnv, with valueFrom.
config: {}

# Check the configuration with the new image before an install or upgrade changes anything.
preflight:
  enabled: true

# Defaults of the six control roles. A role may override each key except enabled: maps are merged,
# the extra* lists are appended, and tolerations are replaced.
control:
  enabled: true # false: a release of cubelets only; see cubelet.masterUrl
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  resources: {requests: {cpu: 50m, memory: 96Mi}}
  probes:
    startup: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 300}
    readiness: {periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3}
    liveness: {periodSeconds: 15, timeoutSeconds: 10, failureThreshold: 6}
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}} # a role whose data directory is on the volume is always recreated
  disruptionBudget: {enabled: true, maxUnavailable: 1} # for a role with several replicas
  drainSeconds: 5 # a stopping pod serves for this long, while the Service stops sending to it
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

master:
  replicas: 1 # more need mysql
  externalUrl: "" # at which cubelets outside this cluster reach the master; all hosts then download from it
  service: {type: ClusterIP, port: 8089, annotations: {}}

templatecenter:
  replicas: 1 # more need mysql, and s3 or a ReadWriteMany volume
  service: {type: ClusterIP, port: 8090, annotations: {}}

cloud:
  enabled: true
  replicas: 1 # more need mysql and s3
  service: {type: ClusterIP, port: 8091, annotations: {}}

controller:
  enabled: true
  replicas: 1 # one is active

e2b:
  enabled: true
  replicas: 1
  service: {type: ClusterIP, port: 3000, annotations: {}}

proxy:
  enabled: true
  replicas: 1
  domain: localhost # sandboxes are served as PORT-ID.domain, and the E2B API as api.domain
  service: {type: ClusterIP, port: 3002, annotations: {}}
  tls: # the certificate for *.domain; by default the cluster's authority issues it
    existingSecret: ""
    certManager: {issuerName: "", issuerKind: ClusterIssuer}

cubelet:
  enabled: true
  masterUrl: "" # with control.enabled false
  nodeSelector: {} # empty: paddock.dev/compute=true, unless affinity has a required node affinity
  tolerations:
    - {key: paddock.dev/compute, operator: Exists, effect: NoSchedule}
  affinity: {}
  priorityClassName: "" # empty: system-node-critical, unless cluster.detectNetworks is false
  podAnnotations: {}
  podLabels: {}
  resources: {requests: {cpu: 100m, memory: 128Mi}} # limits also bound the capacity for sandboxes
  capacity: {cpuMilli: 0, memoryMiB: 0} # for sandboxes, before overcommit; 0: the pod's limit, or the whole node
  probes:
    startup: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 300}
    readiness: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 5}
    liveness: {periodSeconds: 15, timeoutSeconds: 10, failureThreshold: 6}
  updateStrategy: {type: RollingUpdate, maxUnavailable: 1} # or OnDelete
  hostNetwork: true # must stay true
  dataDir: /var/lib/paddock # on the node; 20% of its disk stay free, unless config.cubelet.min_free_disk_percent is set
  subnet: 10.231.0.0/16 # for sandboxes; the same on every node
  nameServers: [] # for sandboxes; empty: the node's
  microvm:
    enabled: false # also offer the driver microvm; x86-64 only
    accel: kvm # needs /dev/kvm on every compute node; tcg emulates, which is no security boundary
  port: 9999
  metricsPort: 9998
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# For node upgrades, Cluster Autoscaler and Karpenter; see docs/guides/autoscaling.md.
autoscaling:
  # Keep a node until its host is drained. This adds a namespace and a ClusterRole. true, false, or auto, which
  # is true unless cluster.detectNetworks is false or the service account is "default".
  protectNodes: auto
  enabled: false # also request nodes for waiting creates, and give idle ones back
  minHosts: 1 # at least 1
  idleAfter: 10m # drain a host that has run no sandbox for this long; 0s: never

ingress:
  enabled: false
  className: ""
  annotations: {}
  apiHost: "" # for the master and the web console
  workspaceHost: "" # for the Workspace API
  proxy: true # *.proxy.domain, unless that is localhost
  tlsSecret: "" # a certificate for all of these hosts

serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

tests:
  image: "" # if set, helm test also builds a template from this image and runs a sandbox; it needs sh and sleep
