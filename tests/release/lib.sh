# shellcheck shell=bash
# Read by the scripts that run containers. Gives them namespaces and a podman of their own, and the image.
# GOSSAMER names the program, and GOSSAMER_BASE_ROOT a tarball of a Debian root, which stands in for the base image.

if [ -z "${GOSSAMER_IN_NAMESPACES:-}" ]; then
  GOSSAMER=$(realpath "$GOSSAMER")
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  "$(dirname "$0")/../../.ci/site" "$work/html" 2>"$work/site.log" || { cat "$work/site.log"; exit 1; }
  # Whatever it starts ends with it.
  GOSSAMER_IN_NAMESPACES=$work unshare --net --mount --pid --fork --mount-proc --kill-child catatonit -- "$0" "$@"
  exit
fi

checkout=$(realpath "$(dirname "$0")/../..")
work=$GOSSAMER_IN_NAMESPACES
cd "$work" || exit
image=gossamer:$("$GOSSAMER" version | cut -d' ' -f2)
unset "${!GOSSAMER_IN@}" GOSSAMER_TOKEN GOSSAMER_ADDRESS {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY "${!npm_config_@}" "${!NPM_CONFIG_@}"
export HOME=$work XDG_CONFIG_HOME=$work/.config REGISTRY_AUTH_FILE=$work/auth.json
export CONTAINERS_CONF=$work/containers.conf CONTAINERS_STORAGE_CONF=$work/storage.conf

say() { printf -- '-- %s (at %d s)\n' "$*" "$SECONDS"; }
fail() { echo "FAILED: $*" >&2; exit 1; }
same() { [ "$1" = "$2" ] || fail "got '$1', and not '$2'"; }
eventually() {
  local deadline=$((SECONDS + 180))
  until "$@" >last 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || fail "$*: $(cat last)"
    sleep 0.5
  done
}
# Usage: printed PAGE NUMBER. That block of commands on one of the manual's pages for operators.
printed() {
  awk -v wanted="$2" '/^```/ { is_in = /^```sh/ && ++number == wanted; next } is_in { print; has_any = 1 }
    END { exit !has_any }' "$checkout/docs/operating/$1.md"
}
has_logged() { [[ $(podman logs "$1" 2>&1) = *"$2"* ]]; }
show_logs() {
  local status=$? name
  [ "$status" = 0 ] || for name in $(podman ps --all --format '{{.Names}}'); do
    echo "== $name"
    podman logs --tail 30 "$name" 2>&1 | cut -c1-300
  done
  podman rm --all --force --time 0 &>/dev/null || true
}
trap show_logs EXIT

echo {} >auth.json
ip link set lo up
mount -t tmpfs none /run
mount -t tmpfs none /dev/shm
mkdir -p /var/lib/containers
mount -t tmpfs none /var/lib/containers
echo 'nameserver 127.0.0.1' >resolv.conf
mount --bind resolv.conf "$(realpath /etc/resolv.conf)"
# crun refuses machines with control groups of both versions, and podman's default limits are too high for some.
cat >containers.conf <<END
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
static_dir = "$work/libpod"
volume_path = "$work/volumes"
[network]
network_backend = "netavark"
network_config_dir = "$work/networks"
END
printf '[storage]\ndriver = "overlay"\ngraphroot = "%s"\nrunroot = "/run/storage"\n' "$work/storage" >storage.conf

say "building $image"
mkdir -p context/empty
strip -o context/gossamer "$GOSSAMER"
cp /etc/ssl/certs/ca-certificates.crt context
mv html context
podman import --quiet "$GOSSAMER_BASE_ROOT" localhost/base >/dev/null
podman build --quiet --pull-never --network none --file "$checkout/config/Containerfile" --tag "$image" \
  --build-arg PROGRAM=given --build-arg BASE=localhost/base context >/dev/null

# Changes the temporary password of admin to that in the file `password`, and publishes a file with it.
echo a-long-password >password
first_login() {
  local url=$1 temporary=$2
  same "$(curl -s -o /dev/null -w '%{http_code}' "$url/v2/")" 401
  "$GOSSAMER" login "$url" --user admin --password-file <(echo "$temporary") --new-password-file password
  "$GOSSAMER" team create shop
  eventually "$GOSSAMER" push static --repo shop password
  same "$("$GOSSAMER" doctor --output json | jq '[.findings[] | select(.cause | test("default"))] | length')" 0
}
