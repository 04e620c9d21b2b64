variables {
  secrets = {
    api_key        = "e2b_0123456789abcdef"
    host_token     = "host-token-0123456789"
    callback_token = "callback-token-0123456789"
    encryption_key = "encryption-key-0123456789abcdef01"
    join_token     = "join-token-0123456789"
  }
  cluster_ca = { certificate = "BEGIN CERTIFICATE", key = "the CA's PRIVATE KEY" }
}

run "only_helm_values_without_an_address" {
  command = plan

  assert {
    condition     = output.control_cloud_init == null && length(output.compute_cloud_init) == 0
    error_message = "There is cloud-init for machines that have no master."
  }
  assert {
    condition     = yamldecode(output.helm_values).auth.callbackToken == var.secrets.callback_token
    error_message = "The callback token is not wired."
  }
  assert {
    condition     = !can(yamldecode(output.helm_values).mysql) && !can(yamldecode(output.helm_values).master.service)
    error_message = "The defaults have a database or a load balancer."
  }
}

run "machines" {
  command = plan

  variables {
    control_address        = "10.0.0.10"
    control_runs_sandboxes = false
    package                = { url = "https://files.example.com/paddock.rpm?signature=a.deb", sha256 = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789ABCDEF" }
    mysql                  = { host = "db.example.com", password = "a\"b'c\n$(reboot) #: {{ d }}" }
    s3                     = { endpoint = "https://s3.example.com", bucket = "artifacts", access_key = "access-key", secret_key = "bucket-secret" }
    settings               = { log = { format = "json" }, cubelet = { max_sandboxes = 10 }, artifact_store = { s3 = { presign = false } } }
    compute_pools          = { a = { zone = "a", labels = { disk = "ssd" }, data_disk = "/dev/vdb" }, b = {} }
  }

  assert {
    condition     = startswith(output.control_cloud_init, "#cloud-config\n")
    error_message = "cloud-init needs its header."
  }
  assert {
    condition = alltrue([for f in yamldecode(output.control_cloud_init).write_files : alltrue([
      yamldecode(f.content).database.password == var.mysql.password,
      yamldecode(f.content).auth.callback_token == var.secrets.callback_token,
      yamldecode(f.content).artifact_store.s3.presign == false,
      yamldecode(f.content).artifact_store.s3.bucket == "artifacts",
    ]) if endswith(f.path, "/paddock.yaml")]) && strcontains(output.control_cloud_init, "/paddock.yaml")
    error_message = "The control machine's configuration differs from the inputs."
  }
  assert {
    condition     = join(" ", yamldecode(output.control_cloud_init).runcmd[0]) == "sh /run/paddock-install/install.sh --host-ip 10.0.0.10 --roles master,templatecenter,proxy,e2b,cloud,controller"
    error_message = "The control machine runs another command."
  }
  assert {
    condition     = join(" ", yamldecode(output.compute_cloud_init.b).runcmd[0]) == "sh /run/paddock-install/install.sh --join https://10.0.0.10:8089 --token-file /run/paddock-install/join-token"
    error_message = "A compute machine runs another command."
  }
  assert {
    condition     = strcontains(output.control_cloud_init, "abcdef  paddock.rpm")
    error_message = "The checksum names another file."
  }
  assert {
    condition = !anytrue([
      for secret in [var.secrets.api_key, var.secrets.host_token, var.secrets.callback_token, var.secrets.encryption_key, "reboot", "bucket-secret", "PRIVATE KEY"] :
      strcontains(output.compute_cloud_init.a, secret)
    ])
    error_message = "A compute machine receives a secret of the control plane."
  }
  assert {
    condition     = yamldecode(output.compute_cloud_init.a).fs_setup[0].overwrite == false && !can(yamldecode(output.compute_cloud_init.b).fs_setup)
    error_message = "A disk is formatted that should not be."
  }
}

run "compute_machines_need_the_ca" {
  command = plan

  variables {
    control_address = "10.0.0.10"
    cluster_ca      = null
  }

  expect_failures = [var.cluster_ca]
}

run "load_balancers_are_private_by_default" {
  command = plan

  variables {
    master_url = "https://paddock.internal.example.com:8089"
    kubernetes = { load_balancer = { cloud = "gcp" } }
  }

  assert {
    condition     = alltrue([for role in ["master", "proxy"] : yamldecode(output.helm_values)[role].service.annotations["networking.gke.io/load-balancer-type"] == "Internal"])
    error_message = "A load balancer is public."
  }
  assert {
    condition     = !can(yamldecode(output.helm_values).templatecenter.service)
    error_message = "The template center is exposed."
  }
  assert {
    condition     = yamldecode(output.helm_values).tls.caCert == var.cluster_ca.certificate
    error_message = "The chart and the machines have different CAs."
  }
  assert {
    condition     = yamldecode(output.helm_values).master.externalUrl == var.master_url && contains(yamldecode(output.compute_cloud_init.default).runcmd[0], var.master_url)
    error_message = "Machines do not join the cluster's master."
  }
}

run "bad_values_are_rejected" {
  command = plan

  variables {
    secrets         = { api_key = "key", host_token = "", callback_token = "", encryption_key = "", join_token = "" }
    control_address = "10.0.0.10; reboot"
    domain          = "*.example.com"
    networks        = ["10.0.0.0"]
    package         = { url = "https://example.com/a.deb\"\noutput = \"/etc/passwd", sha256 = "" }
    mysql           = { host = "db.example.com", password = "CHANGE_ME" }
    redis           = { url = "redis://:secret@redis.example.com" }
    s3              = { endpoint = "s3.example.com", bucket = "artifacts" }
    settings        = { level = "debug" }
    compute_pools   = { a = { data_disk = "/dev/vdb; reboot" } }
  }

  expect_failures = [var.secrets, var.control_address, var.domain, var.networks, var.package, var.mysql, var.redis, var.s3, var.settings, var.compute_pools]
}

run "overlapping_subnet_and_unshared_replicas_are_rejected" {
  command = plan

  variables {
    networks   = ["10.0.0.0/8"]
    mysql      = { host = "db.example.com", password = "0123456789" }
    kubernetes = { replicas = { templatecenter = 2 } }
  }

  expect_failures = [var.sandbox_subnet, var.kubernetes]
}

run "address_in_the_subnet_and_unknown_load_balancer_are_rejected" {
  command = plan

  variables {
    control_address = "10.231.4.4"
    kubernetes      = { load_balancer = { cloud = "other" } }
  }

  expect_failures = [var.sandbox_subnet, var.kubernetes]
}
