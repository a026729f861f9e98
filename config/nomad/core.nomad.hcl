# Cores on Nomad clients that have `gossamer` installed. docs/operating/nomad.md explains the steps:
#   nomad var put nomad/jobs/gossamer ca_certificate=@ca.crt ca_key=@ca.key admin_token=@admin.token
#   nomad job run -var cores=gossamer-mesh.service.consul -var nomad=https://nomad.example.org:4646 \
#     -var 'plugins={static=[], notes=["application/vnd.notes.*"]}' core.nomad.hcl

variable "cores" {
  description = "A DNS name that stands for the cores, or the address of the only one."
  type        = string
}

variable "nomad" {
  description = "`server.oidc_issuer` of Nomad."
  type        = string
}

variable "plugins" {
  description = "Who may join: the job gossamer-NAME of this namespace as the plugin NAME, with these media types."
  type        = map(list(string))
  default     = { static = [], yum = [], pypi = [] }
}

variable "count" {
  description = "More than one need [registry.postgres] and [registry.objects] in `settings`."
  default     = 1
}

variable "settings" {
  description = "Further tables of core.toml."
  default     = ""
}

variable "data" {
  description = "The directory on the client. Without PostgreSQL and a bucket it has the registry: set `node` too."
  default     = "/var/lib/gossamer"
}

variable "node" {
  description = "A regular expression for the names of the clients that may run a core."
  default     = "."
}

variable "gossamer" {
  default = "/usr/bin/gossamer"
}

variable "user" {
  default = "gossamer"
}

job "gossamer" {
  constraint {
    attribute = "${node.unique.name}"
    regexp    = var.node
  }

  group "core" {
    count = var.count

    network {
      port "clients" { static = 5000 }
      port "plugins" { static = 5001 }
      port "gossip" { static = 5002 }
    }

    service {
      name     = "gossamer"
      provider = "nomad"
      port     = "clients"

      check {
        type     = "http"
        path     = "/readyz?reads"
        interval = "2s"
        timeout  = "5s"
      }
    }

    update {
      min_healthy_time = "2s"
    }

    task "core" {
      driver       = "raw_exec"
      user         = var.user
      kill_signal  = "SIGTERM"
      kill_timeout = "30s"

      config {
        command = var.gossamer
        args    = ["core", "--config", "${NOMAD_TASK_DIR}/core.toml"]
      }

      template {
        destination = "local/core.toml"
        data        = <<-EOT
          mesh = "gossamer"
          data = ${jsonencode(var.data)}
          listen = "0.0.0.0:5000"
          grace_ms = 20000
          cluster.advertise = "{{ env "NOMAD_ADDR_gossip" }}"
          cluster.seeds = ["${var.cores}:5002"]
          ca.certificate = "{{ env "NOMAD_SECRETS_DIR" }}/ca_certificate"
          ca.key = "{{ env "NOMAD_SECRETS_DIR" }}/ca_key"

          [[join.issuers]]
          name = "nomad"
          issuer = ${jsonencode(var.nomad)}
          audience = ["gossamer"]
          %{for name, types in var.plugins}
          [[join.rules]]
          issuer = "nomad"
          require = { nomad_namespace = "{{ env "NOMAD_NAMESPACE" }}", nomad_job_id = "gossamer-${name}" }
          plugin = "${name}"
          media_types = ${jsonencode(types)}
          %{endfor}
          # Last, so that `settings` may begin with keys of this table.
          [access]
          admin_token_file = "{{ env "NOMAD_SECRETS_DIR" }}/admin_token"
          ${var.settings}
        EOT
      }

      dynamic "template" {
        for_each = ["ca_certificate", "ca_key", "admin_token"]

        content {
          destination = "secrets/${template.value}"
          data        = "{{ with nomadVar \"nomad/jobs/gossamer\" }}{{ .${template.value} }}{{ end }}"
        }
      }

      resources {
        cpu    = 500
        memory = 1024
      }
    }
  }
}
