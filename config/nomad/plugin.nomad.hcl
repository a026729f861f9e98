# The instances of one plugin, which join with Nomad's workload identity. Nomad takes no variable for the id of a job:
#   sed s/NAME/static/ plugin.nomad.hcl | nomad job run -var cores=… -var ca=ca.crt -
#   sed s/NAME/notes/ plugin.nomad.hcl | nomad job run -var cores=… -var ca=ca.crt -var directory=notes -
# To scale it: `nomad job scale gossamer-notes 10`. To upgrade it, run the job again with -preserve-counts.

variable "cores" {
  description = "As for the cores."
  type        = string
}

variable "ca" {
  description = "The file with the certificate of the mesh's root."
  type        = string
}

variable "directory" {
  description = "For a sidecar: the directory with plugin.json, the policy and a script. Its files go into the job."
  default     = ""
}

variable "count" {
  default = 2
}

variable "gossamer" {
  default = "/usr/bin/gossamer"
}

variable "user" {
  default = "gossamer"
}

job "gossamer-NAME" {
  group "plugin" {
    count = var.count

    network {
      port "requests" {}
      port "gossip" {}
      port "health" {}
    }

    service {
      name     = "gossamer-NAME"
      provider = "nomad"
      port     = "health"

      check {
        type     = "http"
        path     = "/readyz"
        interval = "1s"
        timeout  = "5s"
      }
    }

    # A new instance is ready before the first old one drains.
    update {
      canary           = 1
      auto_promote     = true
      auto_revert      = true
      min_healthy_time = "2s"
    }

    task "plugin" {
      driver       = "raw_exec"
      user         = var.user
      kill_signal  = "SIGTERM"
      kill_timeout = "30s"

      config {
        command = var.gossamer
        args    = var.directory == "" ? ["plugin", "run", "NAME"] : ["sidecar", "--manifest", "local/plugin/plugin.json"]
      }

      identity {
        name = "mesh"
        aud  = ["gossamer"]
        ttl  = "1h"
        file = true
      }

      env {
        GOSSAMER_CORES               = var.cores
        GOSSAMER_WORKLOAD_TOKEN_FILE = "${NOMAD_SECRETS_DIR}/nomad_mesh.jwt"
        GOSSAMER_MESH_CA_FILE        = "${NOMAD_TASK_DIR}/ca.crt"
        GOSSAMER_DATA                = "${NOMAD_ALLOC_DIR}/data/gossamer"
        GOSSAMER_LISTEN              = "${NOMAD_ADDR_requests}"
        GOSSAMER_BIND                = "${NOMAD_ADDR_gossip}"
        GOSSAMER_HEALTH              = "${NOMAD_ADDR_health}"
      }

      template {
        destination = "local/ca.crt"
        data        = file(var.ca)
      }

      dynamic "template" {
        for_each = var.directory == "" ? [] : fileset(var.directory, "*")

        content {
          destination = "local/plugin/${template.value}"
          data        = "{{ base64Decode \"${base64encode(file("${var.directory}/${template.value}"))}\" }}"
          perms       = "755"
        }
      }

      resources {
        cpu    = 100
        memory = 256
      }
    }
  }
}
