terraform {
  required_version = ">= 1.9"
}

variable "secrets" {
  description = "Paddock's shared secrets. Keep them stable. previous_encryption_key is set only during a rotation of encryption_key."
  type        = object({ api_key = string, host_token = string, callback_token = string, encryption_key = string, join_token = string, previous_encryption_key = optional(string, "") })
  sensitive   = true
  nullable    = false

  validation {
    condition     = can(regex("^e2b_[0-9a-f]{16,}$", var.secrets.api_key))
    error_message = "secrets.api_key must be e2b_ followed by at least 16 lowercase hex digits."
  }
  validation {
    condition     = alltrue([for s in [var.secrets.host_token, var.secrets.callback_token, var.secrets.join_token] : can(regex("^[!-~]{16,}$", s))])
    error_message = "secrets.host_token, callback_token and join_token must each be at least 16 ASCII characters without whitespace."
  }
  validation {
    condition     = can(regex("^[!-~]{32,}$", var.secrets.encryption_key))
    error_message = "secrets.encryption_key must be at least 32 ASCII characters without whitespace."
  }
  validation {
    condition     = length(distinct(values(var.secrets))) == 6
    error_message = "The secrets must differ, because roles receive only those that they need."
  }
}

variable "mysql" {
  description = "MySQL or MariaDB. null: SQLite."
  type        = object({ host = string, port = optional(number, 3306), database = optional(string, "paddock"), user = optional(string, "paddock"), password = string, tls = optional(bool, false) })
  sensitive   = true
  default     = null

  validation {
    condition     = var.mysql == null ? true : can(regex("^[A-Za-z0-9._-]+$", var.mysql.host)) && can(regex("^[1-9][0-9]*$", var.mysql.port)) && var.mysql.port <= 65535
    error_message = "mysql.host must be a name or an IPv4 address without a port, and mysql.port 1 to 65535."
  }
  validation {
    condition     = var.mysql == null ? true : can(regex("^[A-Za-z0-9_-]{1,64}$", var.mysql.database)) && can(regex("^[A-Za-z0-9_.@-]{1,80}$", var.mysql.user))
    error_message = "mysql.database and mysql.user must consist of letters, digits, '_' and '-'; the user may also have '.' and '@'."
  }
  validation {
    condition     = var.mysql == null ? true : try(length(var.mysql.password) > 0, false) && !can(regex("(?i)^((change|replace)[-_ ]?me.*|password|secret|todo|x+|<.*>)$", var.mysql.password))
    error_message = "mysql.password must not be empty or a placeholder."
  }
}

variable "redis" {
  description = "Redis. null: none."
  type        = object({ url = string, password = optional(string, "") })
  sensitive   = true
  default     = null

  validation {
    condition     = var.redis == null ? true : can(regex("^rediss?(\\+sentinel)?://([^:@/\\s]+@)?[^@\\s]+$", var.redis.url))
    error_message = "redis.url must be a redis://, rediss:// or redis+sentinel:// URL without a password, which belongs in redis.password."
  }
}

variable "s3" {
  description = "The bucket for artifacts and Revisions. null: a directory. Without keys, the machine's or pod's identity is used."
  type = object({
    endpoint   = string, bucket = string, region = optional(string, ""), path_style = optional(bool, true),
    access_key = optional(string, ""), secret_key = optional(string, ""),
  })
  sensitive = true
  default   = null

  validation {
    condition     = var.s3 == null ? true : can(regex("^https?://[^\\s@/?#]+/?$", var.s3.endpoint))
    error_message = "s3.endpoint must be an http:// or https:// URL without a path."
  }
  validation {
    condition     = var.s3 == null ? true : can(regex("^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$", var.s3.bucket))
    error_message = "s3.bucket must be 3 to 63 lowercase letters, digits, '.' and '-'."
  }
  validation {
    condition     = var.s3 == null ? true : (var.s3.access_key == "") == (var.s3.secret_key == "")
    error_message = "s3.access_key and s3.secret_key must be set together."
  }
}

variable "domain" {
  description = "Sandboxes are served as PORT-ID.domain, and the E2B API as api.domain."
  type        = string
  default     = "localhost"
  nullable    = false

  validation {
    condition     = can(regex("^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$", var.domain))
    error_message = "domain must be a lowercase domain name, such as sandbox.example.com."
  }
}

variable "networks" {
  description = "IPv4 ranges that sandbox_subnet must not overlap, such as the VPC's and the cluster's."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for n in var.networks : can(cidrnetmask(n))])
    error_message = "networks must be IPv4 ranges, such as 10.0.0.0/16."
  }
}

variable "sandbox_subnet" {
  description = "The range of sandbox addresses, the same on every host."
  type        = string
  default     = "10.231.0.0/16"
  nullable    = false

  validation {
    condition     = can(regex("^[0-9.]+/(1[6-9]|2[0-4])$", var.sandbox_subnet)) && try(cidrsubnet(var.sandbox_subnet, 0, 0) == var.sandbox_subnet, false)
    error_message = "sandbox_subnet must be an IPv4 network of /16 to /24, such as 10.231.0.0/16."
  }
  # Two ranges overlap if they agree in the bits of the shorter prefix.
  validation {
    condition = !anytrue([
      for n in concat(var.networks, var.control_address == null ? [] : ["${var.control_address}/32"]) : try(length(distinct([
        for r in [n, var.sandbox_subnet] : cidrhost("${split("/", r)[0]}/${min(split("/", n)[1], split("/", var.sandbox_subnet)[1])}", 0)
      ])) == 1, false)
    ])
    error_message = "sandbox_subnet must not overlap networks or contain control_address."
  }
}

variable "settings" {
  description = "Other settings of docs/config.md, by section, such as { log = { format = \"json\" } }."
  type        = any
  default     = {}
  nullable    = false

  validation {
    condition     = can([for name, section in var.settings : [keys(var.settings), keys(section)]])
    error_message = "settings must map section names to objects, such as { log = { format = \"json\" } }."
  }
}

variable "control_address" {
  description = "The private IPv4 address of the control machine. null: control_cloud_init is null."
  type        = string
  default     = null

  validation {
    condition     = var.control_address == null ? true : try(cidrhost("${var.control_address}/32", 0) == var.control_address, false) && can(cidrnetmask("${var.control_address}/32")) && var.control_address != "0.0.0.0"
    error_message = "control_address must be an IPv4 address, such as 10.0.0.10."
  }
}

variable "control_runs_sandboxes" {
  description = "Whether the control machine is also a host."
  type        = bool
  default     = true
  nullable    = false
}

variable "master_url" {
  description = "Where machines reach a master that runs on Kubernetes. null: port 8089 of control_address."
  type        = string
  default     = null

  validation {
    condition     = var.master_url == null ? true : can(regex("^https://[A-Za-z0-9.-]+(:[0-9]{1,5})?$", var.master_url)) && var.control_address == null
    error_message = "master_url must be https://HOST or https://HOST:PORT, and cannot be combined with control_address."
  }
}

variable "cluster_ca" {
  description = "The cluster's CA as PEM, from `paddock certs ca`. Compute machines get only the certificate. With the key, the chart uses this CA too; without, it must be the one that the chart has."
  type        = object({ certificate = string, key = optional(string, "") })
  default     = null
  sensitive   = true

  validation {
    condition     = var.cluster_ca != null || length(var.compute_pools) == 0 || (var.control_address == null && var.master_url == null)
    error_message = "cluster_ca is required for compute machines; without any, set compute_pools = {}."
  }
  validation {
    condition = var.cluster_ca == null ? true : (
      strcontains(var.cluster_ca.certificate, "BEGIN CERTIFICATE") && !strcontains(var.cluster_ca.certificate, "PRIVATE KEY") &&
      (var.control_address == null || strcontains(var.cluster_ca.key, "PRIVATE KEY"))
    )
    error_message = "cluster_ca.certificate must be a PEM certificate without its key, and control_address needs cluster_ca.key."
  }
}

variable "package" {
  description = "Where machines download the .deb or .rpm. null: their image has it installed."
  type        = object({ url = string, sha256 = string })
  default     = null

  validation {
    condition     = var.package == null ? true : can(regex("^https?://[^\\s\"\\\\?]+\\.(deb|rpm)(\\?[^\\s\"\\\\]*)?$", var.package.url))
    error_message = "package.url must be the http:// or https:// URL of a .deb or .rpm file."
  }
  validation {
    condition     = var.package == null ? true : can(regex("^[0-9a-fA-F]{64}$", var.package.sha256))
    error_message = "package.sha256 must be 64 hex digits, as in dist/SHA256SUMS."
  }
}

variable "compute_pools" {
  description = "Groups of compute machines that share a cloud-init. data_disk is a block device for /var/lib/paddock; it is formatted if it is blank."
  type        = map(object({ zone = optional(string, ""), labels = optional(map(string), {}), data_disk = optional(string) }))
  default     = { default = {} }
  nullable    = false

  validation {
    condition = alltrue(flatten([for pool in values(var.compute_pools) : [
      for text in concat([pool.zone], values(pool.labels)) : can(regex("^([A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?)?$", text))
    ]]))
    error_message = "A zone or label value in compute_pools must be at most 63 letters, digits, '-', '_' and '.'."
  }
  validation {
    condition     = alltrue(flatten([for pool in values(var.compute_pools) : [for key in keys(pool.labels) : can(regex("^([a-z0-9.-]+/)?[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$", key))]]))
    error_message = "A label key in compute_pools must have Kubernetes label syntax."
  }
  validation {
    condition     = alltrue([for pool in values(var.compute_pools) : pool.data_disk == null || can(regex("^/dev/[A-Za-z0-9_:./-]+$", pool.data_disk))])
    error_message = "data_disk in compute_pools must be a device, such as /dev/disk/by-id/virtio-data."
  }
}

variable "kubernetes" {
  description = "Values for the Helm chart. Without load_balancer, all Services are ClusterIP."
  type = object({
    image_registry        = optional(string, "")
    image_tag             = optional(string, "")
    replicas              = optional(map(number), {})
    storage_class         = optional(string, "")
    compute_node_selector = optional(map(string), {})
    load_balancer         = optional(object({ cloud = string, public = optional(bool, false), annotations = optional(map(string), {}) }))
  })
  default  = {}
  nullable = false

  validation {
    condition     = alltrue([for role, n in var.kubernetes.replicas : contains(["master", "templatecenter", "cloud", "controller", "e2b", "proxy"], role) && can(regex("^[1-9][0-9]?$", n))])
    error_message = "kubernetes.replicas must map master, templatecenter, cloud, controller, e2b or proxy to 1 to 99."
  }
  validation {
    condition     = var.mysql != null || alltrue([for role in ["master", "templatecenter", "cloud"] : lookup(var.kubernetes.replicas, role, 1) == 1])
    error_message = "kubernetes.replicas: several masters, template centers or cloud pods need mysql."
  }
  validation {
    condition     = var.s3 != null || alltrue([for role in ["templatecenter", "cloud"] : lookup(var.kubernetes.replicas, role, 1) == 1])
    error_message = "kubernetes.replicas: several template centers or cloud pods need s3."
  }
  validation {
    condition     = contains(["aws", "azure", "gcp", "other"], try(var.kubernetes.load_balancer.cloud, "other"))
    error_message = "kubernetes.load_balancer.cloud must be aws, azure, gcp or other."
  }
  validation {
    condition     = try(var.kubernetes.load_balancer.cloud != "other" || var.kubernetes.load_balancer.public || length(var.kubernetes.load_balancer.annotations) > 0, true)
    error_message = "kubernetes.load_balancer: for the cloud \"other\", set the annotations that make a load balancer private, or public = true."
  }
}
