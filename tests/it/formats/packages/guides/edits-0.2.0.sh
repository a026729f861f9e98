# shellcheck shell=bash
# The steps of the guides of 0.2.0 that edit what `init` writes. They were released, so never adapt them.

# A first private registry
(umask 077; openssl rand -hex 16 >ada.password)
gossamer init depot --host registry.example.org --plugins static,npm,pypi --user ada --password-file ada.password
(umask 077; openssl rand -hex 16 >bob.password)
gossamer user create bob --group dev --accounts depot/accounts --password-file bob.password
rule='{ principals = ["group/dev"], repositories = ["team/**", "artifacts/*/team/**"], actions = ["pull", "push"] }'
sed -i "s|^rules = \[|&\n  $rule,\n  |" depot/core.toml
gossamer config check depot/core.toml

# Caching public packages for CI
cat >>depot/core.toml <<'END'

[[caches]]
prefix = "hub"
url = "https://mirror.example.org"
default_namespace = "library"
END
rule='{ principals = ["robot/ci"], repositories = ["hub/**", "artifacts/*/team/**"], actions = ["pull"] }'
sed -i "s|^rules = \[|&\n  $rule,|" depot/core.toml
gossamer config check depot/core.toml

# Allowing only signed images
cp admission.rego depot
cosign generate-key-pair --output-key-prefix release
cp release.pub depot
rule='{ principals = ["group/dev", "group/signers"], repositories = ["prod/**"], actions = ["pull", "push"] }'
sed -i "s|^rules = \[|&\n  $rule,|" depot/core.toml
cat >>depot/core.toml <<END

[admission]
policy = "$PWD/depot/admission.rego"
keys = { release = "$PWD/depot/release.pub" }
END
gossamer config check depot/core.toml
