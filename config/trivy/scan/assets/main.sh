#!/bin/sh
# Scans one image, and attaches the signed result to it.
set -eu

# Both programs find the run's login here.
export DOCKER_CONFIG="$JOB_DIR"
login=$(printf 'run:%s' "$GOSSAMER_REGISTRY_PASSWORD" | base64 | tr -d '\n')
printf '{"auths": {"%s": {"auth": "%s"} } }' "${GOSSAMER_REGISTRY#http://}" "$login" >"$DOCKER_CONFIG/config.json"

# Signatures and a build's attestations can have the config of an image.
name=${GOSSAMER_ARTIFACT#*/}
printf 'Authorization: Basic %s\n' "$login" |
  curl -fsS -H @- -o manifest.json "$GOSSAMER_REGISTRY/v2/${name%@*}/manifests/${name#*@}"
if ! grep -q '\.image\.[a-z0-9.]*tar' manifest.json && grep -Eq 'vnd\.(dev\.cosign|dsse|in-toto)' manifest.json; then
  echo "It has no file system to scan."
  exit
fi

# Two scans at once cannot share a cache on disk. Guards need all severities, and no package name may leave the site.
trivy image --cache-backend memory --disable-telemetry --skip-version-check --image-src remote \
  --scanners vuln --offline-scan --list-all-pkgs=false --format cosign-vuln --output scan.json "$GOSSAMER_ARTIFACT"
cosign attest --yes --key env://SCANNER_KEY --use-signing-config=false --tlog-upload=false --allow-http-registry \
  --type vuln --predicate scan.json "$GOSSAMER_ARTIFACT"
