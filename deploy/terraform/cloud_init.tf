# Inputs reach a machine only as YAML values, file contents and list arguments, never as shell text.
locals {
  staging    = "/run/paddock-install"
  master_url = var.control_address == null ? var.master_url : "https://${var.control_address}:8089"

  # The shared join token names no CA, so a compute machine needs the certificate to recognize its master.
  ca_file     = "/etc/paddock/cluster-ca.crt"
  ca_key_file = "/etc/paddock/cluster-ca.key"
  has_ca      = nonsensitive(var.cluster_ca != null)

  control_config = {
    auth          = { api_key = var.secrets.api_key, host_token = var.secrets.host_token, callback_token = var.secrets.callback_token }
    workspace_api = { for name in ["encryption_key", "previous_encryption_key"] : name => var.secrets[name] if var.secrets[name] != "" }
    tls           = merge({ join_token = var.secrets.join_token }, local.has_ca ? { ca_file = local.ca_file, ca_key_file = local.ca_key_file } : {})
    proxy         = { domain = var.domain }
    cubelet       = { subnet = var.sandbox_subnet }
    database = var.mysql == null ? {} : {
      dsn      = "mysql://${var.mysql.user}@tcp(${var.mysql.host}:${var.mysql.port})/${var.mysql.database}${var.mysql.tls ? "?tls=true" : ""}"
      password = var.mysql.password
    }
    redis = var.redis == null ? {} : { url = var.redis.url, password = var.redis.password }
    artifact_store = merge([for s3 in [var.s3] : {
      backend = "s3"
      s3 = merge(try(var.settings.artifact_store.s3, {}), {
        endpoint   = s3.endpoint, bucket = s3.bucket, region = s3.region, use_path_style = s3.path_style,
        access_key = s3.access_key, secret_key = s3.secret_key, instance_role = s3.access_key == "",
      })
    } if s3 != null]...)
  }

  # A compute machine gets the join token and no other secret.
  compute_settings = { for name, section in var.settings : name => section if contains(["cubelet", "log", "telemetry"], name) }
  compute_config = { for name, pool in var.compute_pools : name => {
    tls     = { enabled = true, ca_file = local.ca_file }
    cubelet = { subnet = var.sandbox_subnet, zone = pool.zone, labels = [for key, value in pool.labels : "${key}=${value}"] }
    # A host follows download links to this endpoint even if its address is private.
    artifact_store = var.s3 == null ? {} : { s3 = { endpoint = var.s3.endpoint, bucket = var.s3.bucket } }
  } }

  machines = merge(
    { for address in compact([var.control_address]) : "control" => {
      config   = local.control_config
      settings = var.settings
      files    = {}
      kept     = local.has_ca ? { (local.ca_file) = var.cluster_ca.certificate, (local.ca_key_file) = var.cluster_ca.key } : {}
      args     = concat(["--host-ip", address], var.control_runs_sandboxes ? [] : ["--roles", "master,templatecenter,proxy,e2b,cloud,controller"])
      disks    = []
    } },
    { for name, pool in var.compute_pools : "compute/${name}" => {
      config   = local.compute_config[name]
      settings = local.compute_settings
      files    = { "join-token" = var.secrets.join_token }
      kept     = local.has_ca ? { (local.ca_file) = var.cluster_ca.certificate } : {}
      args     = ["--join", local.master_url, "--token-file", "${local.staging}/join-token"]
      disks    = compact([pool.data_disk])
    } if local.master_url != null },
  )

  package_files = var.package == null ? {} : {
    "download.curl"  = "url = \"${var.package.url}\"\n"
    "package.sha256" = "${lower(var.package.sha256)}  paddock.${regex("^[^?]+\\.(deb|rpm)", var.package.url)[0]}\n"
  }

  cloud_init = { for name, m in local.machines : name => "#cloud-config\n${yamlencode(merge(
    {
      write_files = concat([for path, content in m.kept : { path = path, permissions = "0600", content = content }], [for file, content in merge(m.files, local.package_files, {
        "install.sh" = file("${path.module}/install.sh")
        "paddock.yaml" = yamlencode({
          for section, values in { for s in setunion(keys(m.settings), keys(m.config)) : s => merge(try(m.settings[s], {}), try(m.config[s], {})) } :
          section => values if length(values) > 0
        })
      }) : { path = "${local.staging}/${file}", permissions = "0600", content = content }])
      runcmd = [concat(["sh", "${local.staging}/install.sh"], m.args)]
    },
    [for device in m.disks : {
      fs_setup = [{ device = device, filesystem = "ext4", partition = "none", overwrite = false }]
      mounts   = [[device, "/var/lib/paddock", "ext4", "defaults", "0", "2"]]
    }]...
  ))}" }
}

output "control_cloud_init" {
  description = "User data of the control machine; null without control_address."
  value       = lookup(local.cloud_init, "control", null)
  sensitive   = true
}

output "compute_cloud_init" {
  description = "User data for each of compute_pools; empty without control_address or master_url."
  value       = { for name, text in local.cloud_init : trimprefix(name, "compute/") => text if name != "control" }
  sensitive   = true
}

output "master_url" {
  description = "The address for PADDOCK_ADDRESS."
  value       = local.master_url
}
