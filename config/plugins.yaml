# Plugins to install on a machine. Every key is here.
#
#   gossamer plugin install -c plugins.yaml          install them, as plugins.lock pins them
#   gossamer plugin install -c plugins.yaml --update look up again what the sources have, and pin that
#   gossamer plugin diff -c plugins.yaml             show what would change
#
# Keep this file and plugins.lock, which `install` writes beside it, under version control. To roll back, check out
# older versions of both and install again. Paths are relative to this file.

plugins:
  # Where to install them. Default: ~/.optimus/plugins, where Optimus and `gossamer plugin discover` look.
  install_location: /var/lib/gossamer/plugins

  # Where plugins come from. A provider can have many plugins.
  providers:
    # A web server. `auth` names the variable (env:NAME) or file (file:PATH) with a token or user:password; a secret
    # itself is refused here.
    - type: url
      name: releases
      url: https://plugins.example.org/releases
      auth: env:PLUGINS_TOKEN

    # A directory of this machine, or a shared one.
    - type: file
      name: local
      url: ./dist

    # A bucket of Amazon S3, or with `url` of another server with its protocol. `service_account` is a file like
    # ~/.aws/credentials: in base64, or as env:NAME or file:PATH. Its profile is AWS_PROFILE, `default` or the first.
    # `ambient` uses the credentials of the environment, of the user's ~/.aws/credentials or of the machine. Without it,
    # requests are anonymous, for public buckets.
    - type: s3
      name: team-s3
      bucket: team-plugins
      region: eu-central-1
      url: https://s3.example.org
      service_account: file:/etc/gossamer/aws-credentials

    # A bucket of Google Cloud Storage. `service_account` is the JSON key of one, in the same ways.
    - type: gcs
      name: team-gcs
      bucket: team-plugins
      service_account: ambient

    # A git repository, with the `git` program. `auth` is for https.
    - type: git
      name: scripts
      url: https://git.example.org/data/plugins.git
      auth: env:GIT_TOKEN

    # Go modules, built with the `go` program. `url` is a module proxy (https, http or file), by default the machine's
    # GOPROXY. `auth` is for https. `timeout` is for one platform's build with its downloads. Default: 15m.
    - type: go
      name: modules
      url: https://registry.example.org/artifacts/go/shop
      auth: env:MODULES_TOKEN
      timeout: 15m

    # An OCI registry, such as that of a core. A plugin is an artifact with one layer, as `oras push` makes it; an index
    # can have one for each platform.
    - type: oci
      name: mesh
      url: http://127.0.0.1:5000

  # What to install. `output` is the name of the plugin, `path` is below the provider's URL or bucket.
  # For the type `url` it is part of a URL: `?` begins a query, and a `#` in a name is written `%23`.
  plugins:
    # A tar.gz, a zip, or a program as it is. In paths, {os}, {arch} and {version} are replaced: linux, amd64, 1.4.0.
    - provider: releases
      output: bq
      path: bq/optimus-task-bq_{version}_{os}_{arch}.tar.gz
      config:
        version: 1.4.0
        # Platforms to pin besides the one of this machine, so that one lock serves all.
        platforms: [linux/amd64, linux/arm64, darwin/arm64]

    - provider: local
      output: notes
      path: notes.zip
      config: {}

    - provider: team-s3
      output: transport
      path: etl/transport.tar.gz

    - provider: team-gcs
      output: sensor
      path: sensor_{os}_{arch}.zip

    # A file or a directory of the repository; `.` is all of it. `ref` is a branch, tag or commit, by default that of
    # HEAD. The lock pins the commit.
    - provider: scripts
      output: cleanup
      path: plugins/cleanup
      config:
        version: 2.1.0
        ref: v{version}

    # The import path of a main package. It is built at what follows an @ or at `ref`, or else at `version`, or else at
    # the latest version. The lock pins the module's version and that of Go.
    - provider: modules
      output: task-neo
      path: example.org/plugins/task/neo
      config:
        version: 0.2.0

    # repository:tag or repository@digest.
    - provider: mesh
      output: greeter
      path: plugins/greeter:{version}
      config:
        version: 0.3.0
