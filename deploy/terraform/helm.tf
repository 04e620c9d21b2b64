locals {
  private_annotations = {
    aws = {
      "service.beta.kubernetes.io/aws-load-balancer-scheme"   = "internal"
      "service.beta.kubernetes.io/aws-load-balancer-internal" = "true"
    }
    azure = { "service.beta.kubernetes.io/azure-load-balancer-internal" = "true" }
    gcp   = { "networking.gke.io/load-balancer-type" = "Internal" }
    other = {}
  }
  public_annotations = { aws = { "service.beta.kubernetes.io/aws-load-balancer-scheme" = "internet-facing" } }

  service = merge([for lb in [var.kubernetes.load_balancer] : {
    service = {
      type        = "LoadBalancer"
      annotations = merge(lb.public ? try(local.public_annotations[lb.cloud], {}) : local.private_annotations[lb.cloud], lb.annotations)
    }
  } if lb != null]...)
  replicas = { for role in ["master", "templatecenter", "cloud", "controller", "e2b", "proxy"] : role => { replicas = lookup(var.kubernetes.replicas, role, 1) } }

  helm_values = merge(
    local.replicas,
    {
      global      = { imageRegistry = var.kubernetes.image_registry }
      image       = { tag = var.kubernetes.image_tag }
      cluster     = { networks = var.networks }
      persistence = { storageClass = var.kubernetes.storage_class }
      config      = var.settings
      auth = {
        apiKey        = var.secrets.api_key, hostToken = var.secrets.host_token, callbackToken = var.secrets.callback_token,
        encryptionKey = var.secrets.encryption_key, previousEncryptionKey = var.secrets.previous_encryption_key, joinToken = var.secrets.join_token,
      }
      master  = merge(local.replicas.master, local.service, { externalUrl = var.master_url == null ? "" : var.master_url })
      proxy   = merge(local.replicas.proxy, local.service, { domain = var.domain })
      cubelet = { subnet = var.sandbox_subnet, nodeSelector = var.kubernetes.compute_node_selector }
    },
    merge([for m in [var.mysql] : {
      mysql = { host = m.host, port = m.port, database = m.database, user = m.user, password = m.password, parameters = m.tls ? "tls=true" : "" }
    } if m != null]...),
    merge([for ca in [var.cluster_ca] : { tls = { caCert = ca.certificate, caKey = ca.key } } if try(ca.key, "") != ""]...),
    merge([for r in [var.redis] : { redis = r } if r != null]...),
    merge([for s in [var.s3] : {
      s3 = { endpoint = s.endpoint, bucket = s.bucket, region = s.region, pathStyle = s.path_style, accessKey = s.access_key, secretKey = s.secret_key }
    } if s != null]...),
  )
}

output "helm_values" {
  description = "A values file for deploy/helm/paddock."
  value       = yamlencode(local.helm_values)
  sensitive   = true
}
