# Every value, with its default. docs/operating/kubernetes.md explains the chart.

# Built from config/Containerfile, and pushed to a registry that the cluster can reach.
image: gossamer:0.5.0
imagePullSecrets: []

# The name of the mesh, which cannot be changed later.
mesh: gossamer

# Secrets that a hook creates if they are missing, unless you name your own.
caSecret: "" # the root of the mesh: tls.crt and tls.key
adminSecret: "" # the administrator's token, and the temporary password of the first user, admin: token and password

# How cores check the service accounts of plugins. `kubectl get --raw /.well-known/openid-configuration` shows the issuer.
kubernetes:
  issuer: https://kubernetes.default.svc.cluster.local
  jwks: https://kubernetes.default.svc/openid/v1/jwks

# Where all pods run.
nodeSelector: {}
tolerations: []
affinity: {}

# `core`, `applyJob`, `backup`, each plugin and each sidecar also take these, written as in a pod:
#   env, envFrom, volumes, volumeMounts, resources     for a sidecar, those of its program
#   nodeSelector, tolerations, affinity                instead of those above
#   podAnnotations

ingress:
  host: "" # registry.example.org; without it there is no Ingress
  className: ""
  tlsSecret: "" # unless the controller has a certificate for the host
  annotations: {} # besides those with which ingress-nginx passes on uploads of any size, unbuffered

core:
  # More than one need `postgres` and `objects`.
  replicas: 1
  # The volume of a core that lacks either of them.
  storage: { size: 50Gi, className: "" }
  postgres:
    url: "" # postgresql://gossamer@db.example.org/gossamer
    secret: "" # with the key `password`
    caSecret: "" # with the key `ca.crt`, unless a public authority vouches for the server
  objects:
    url: "" # s3://artifacts/gossamer
    options: {} # { region: eu-central-1 }
    secret: "" # with the key `options`: lines such as `access_key_id = …`
  tlsSecret: "" # for clients: tls.crt and tls.key
  publicUrl: "" # by default https:// and ingress.host
  trustedProxies: [] # the networks of the ingress controller: [10.42.0.0/16]
  metricsPort: 0 # a port of the pods for /metrics, instead of that for clients
  # The table [access] of core.toml, such as `issuers`. Users and rules are in `apply`.
  access: {}
  # Further keys and tables of core.toml, such as grace_ms, [gateway] or [[nats]].
  config: ""
  service: { type: ClusterIP, port: 5000 }
  serviceAccountAnnotations: {}
  resources: { requests: { cpu: 250m, memory: 256Mi } }

# What a file of `gossamer apply` has. A Job applies it after each installation and upgrade.
apply: {}
#   users: [{ name: ada, groups: [dev], password_hash: "$2y$…" }]
#   teams: [{ name: shop, members: { group/dev: developer } }]
#   rules: [{ name: public, principals: [anonymous], repositories: ["**"], actions: [pull] }]
#   repositories: [{ name: pypi/public, upstream: { url: "https://pypi.org/simple/" } }]
#   webhooks: [{ name: ci, url: "https://ci.example.org/hooks" }]
applyJob:
  flags: [] # --yes also undoes changes made by other means, and --prune deletes what `apply` does not name
  address: "" # by default the Service; with core.tlsSecret, a URL whose host is in the certificate

# A CronJob, for cores with `postgres` and `objects`. Its pod also gets the variables and volumes of the cores.
backup:
  schedule: "" # "17 3 * * *"; without it there is no CronJob
  timeZone: ""
  claim: "" # a PersistentVolumeClaim of yours, which gets the directory `gossamer`
  url: "" # or s3://backups/gossamer, with AWS_* in `env` or `envFrom`
  keep: 7

# The bundled plugins. Like sidecars, each takes `replicas` and `serviceAccountAnnotations`; null removes it.
plugins:
  static: { replicas: 2 }
  yum: { replicas: 2 }
  pypi: { replicas: 2 }
  # npm: { replicas: 2 }
  # maven: { replicas: 2 }
  # apt: { replicas: 2 }
  # nuget: { replicas: 2 }
  # gems: { replicas: 2 }
  # helm: { replicas: 2 }
  # cargo: { replicas: 2 }
  # go: { replicas: 2 }
  # mirror: { replicas: 2 }
  # ostree: { replicas: 2 }
  # jobs: { replicas: 2 }
  # advisories: { replicas: 1 }

# Programs in any language, each with a sidecar.
sidecars: {}
#   notes:
#     image: registry.example.org/notes:1.0.0
#     command: []          # by default the image's
#     port: 8080           # the program listens on 127.0.0.1, and finds the port in PORT
#     replicas: 2
#     env: []
#     resources: {}
#     mesh:                # as in a manifest
#       version: 1.0.0
#       media_types: [application/vnd.notes.v1]
#       events: /events
#     policy: ""           # Rego: --set-file sidecars.notes.policy=policy.rego
