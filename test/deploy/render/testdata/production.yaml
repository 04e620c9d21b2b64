global:
  imageRegistry: mirror.example.com/team
image:
  tag: "1.2.3"
  pullSecrets: [own-pull]
cluster:
  domain: corp.local
  networks: [10.0.0.0/16]
auth:
  existingSecret: own-auth
tls:
  existingSecret: own-ca
  publicSecret: own-public
mysql:
  host: db.example.com
  existingSecret: own-mysql
  caSecret: own-mysql-ca
redis:
  url: rediss+sentinel://a.example.com:26379,b.example.com:26379/main/0
  existingSecret: own-redis
  caSecret: own-redis-ca
s3:
  bucket: paddock
  endpoint: https://s3.example.com
  existingSecret: own-s3
config:
  log:
    format: json
  templatecenter:
    image_limits:
      entries: 3000000
  cubelet:
    max_sandboxes: 100
control:
  nodeSelector:
    pool: control
  extraEnv:
    - name: PADDOCK_LOG_LEVEL
      value: warn
master:
  replicas: 2
  externalUrl: https://master.example.com:8089
  service:
    type: LoadBalancer
    loadBalancerSourceRanges: [10.0.0.0/16]
  extraEnv:
    - name: PADDOCK_SWEEP_INTERVAL
      value: 3s
templatecenter:
  replicas: 2
  disruptionBudget:
    enabled: false
cloud:
  replicas: 2
proxy:
  domain: sandbox.example.com
  tls:
    certManager:
      issuerName: letsencrypt
cubelet:
  nodeSelector:
    pool: compute
  capacity:
    memoryMiB: 2097152
  nameServers: [10.0.0.2]
  updateStrategy:
    type: OnDelete
ingress:
  enabled: true
  className: nginx
  apiHost: paddock.example.com
  tlsSecret: own-ingress
serviceMonitor:
  enabled: true
  labels:
    release: prometheus
