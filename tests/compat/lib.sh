# shellcheck shell=bash
# Shared by the scripts here and benchmarks: the released program, a scratch directory, and servers on a loopback address.

set -euo pipefail
shopt -s inherit_errexit

# The releases by their commits, the oldest first. The first two call themselves 0.1.0, and the others are 0.2.0 to 0.4.0.
releases=(c51f357 0f43d0e 1c2fe342 5813b53d ac0fd97b)
# The one that `released_program` builds: by default the first.
commit=${GOSSAMER_RELEASE:-${releases[0]}}
repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
target=$(realpath -m "${CARGO_TARGET_DIR:-$repository/target}")
# An address of this run alone, so that its ports can be fixed.
host=127.$((64 + ($$ >> 16))).$(($$ >> 8 & 255)).$(($$ & 255))
declare -A pids=()
export no_proxy='*' NO_PROXY='*'

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

need() {
    local program
    for program in curl jq pg_config weed rpmbuild zip "$@"; do
        command -v "$program" >/dev/null || fail "$program is not installed"
    done
}

# export_release DIRECTORY: writes the release's source with this tree's profiles, which end both manifests. They optimise
# far less, and let the release use the dependencies that this tree has compiled.
export_release() {
    rm -rf "$1"
    mkdir -p "$1"
    # With the times of the commit, cargo would take the crates of another release for fresh ones of this.
    git -C "$repository" archive "$commit" | tar -x --touch -C "$1"
    sed -i '/^\[profile/,$d' "$1/Cargo.toml"
    sed -n '/^\[profile/,$p' "$repository/Cargo.toml" >>"$1/Cargo.toml"
}

# Prints the path of the released program, which is built once unless GOSSAMER_RELEASED names it.
released_program() {
    local releases_target=$target/released
    local program=${GOSSAMER_RELEASED:-$releases_target/$commit/gossamer}
    if [ -z "${GOSSAMER_RELEASED:-}" ] && [ ! -x "$program" ]; then
        export_release "$releases_target/source"
        cargo build --locked --manifest-path "$releases_target/source/Cargo.toml" --target-dir "$releases_target" >&2
        install -D "$releases_target/debug/gossamer" "$program"
    fi
    realpath -e "$program"
}

# version_of PROGRAM
version_of() { "$1" --version | grep -oP '\d+\.\d+\.\d+' | head -n 1; }

enter_scratch() {
    scratch=$(mktemp -d)
    chmod 755 "$scratch"
    cd "$scratch"
    mkdir logs
    trap clean_up EXIT
    trap "exit 1" INT TERM
}

clean_up() {
    local status=$?
    set +e
    { kill -KILL "${pids[@]}"; wait; } 2>/dev/null
    [ ! -d "$scratch/pg" ] || postgres pg_ctl -D "$scratch/pg/data" -m immediate stop >/dev/null
    if [ $status = 0 ]; then rm -rf "$scratch"; else echo "The logs are in $scratch/logs." >&2; fi
}

# start NAME COMMAND...
start() {
    "${@:2}" >>"$scratch/logs/$1" 2>&1 &
    pids[$1]=$!
}

# finish NAME: waits for a process to exit without an error.
finish() {
    wait "${pids[$1]}" || fail "$1 exited with $?"
    unset "pids[$1]"
}

stop() {
    kill "${pids[$1]}"
    finish "$1"
}

# The process and all below it.
family() {
    local child
    echo "$1"
    for child in $(pgrep -P "$1"); do family "$child"; done
}

eventually() {
    local deadline=$((SECONDS + 180))
    until "$@" >"$scratch/logs/last-attempt" 2>&1; do
        [ $SECONDS -lt $deadline ] || fail "timed out: $*: $(cat "$scratch/logs/last-attempt")"
        sleep 1
    done
}

http() { curl --silent --show-error --fail-with-body --globoff --max-time 120 "$@"; }

# holds URL FILTER [CURL_OPTION...]: whether the JSON at the URL satisfies a jq filter.
holds() { http "$1" "${@:3}" | jq -e "$2"; }

sha256() { sha256sum | cut -d' ' -f1; }

# === stores ===

postgres() {
    local as=()
    [ "$(id -u)" != 0 ] || as=(setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups)
    "${as[@]}" "$(pg_config --bindir)/$1" "${@:2}"
}

# Starts PostgreSQL and SeaweedFS. Sets `database` and `bucket`, their URLs.
start_stores() {
    mkdir -m 777 pg weed
    postgres initdb --no-sync -A trust -U gossamer -E UTF8 --locale=C -D pg/data >/dev/null
    postgres pg_ctl -D pg/data -l pg/log -w -o "-h $host -p 7432 -k '' -c fsync=off" start >/dev/null
    database="postgresql://gossamer@$host:7432/postgres?sslmode=disable"
    # SeaweedFS names sockets in /tmp after its ports, so these differ between runs, too.
    local port=$((8000 + $$ % 250 * 8))
    # Requests are not signed, because `record` sets the clock of the core back.
    echo '{"identities":[{"name":"anonymous","actions":["Admin","Read","Write","List"]}]}' >weed/s3.json
    start weed weed -logtostderr server -dir="$scratch/weed" -ip="$host" -ip.bind="$host" \
        -master.telemetry=false -master.peers=none -master.volumeSizeLimitMB=64 -volume.max=30 \
        -s3.config="$scratch/weed/s3.json" \
        -s3 -s3.port=$port -s3.port.grpc=$((port + 1)) -s3.port.iceberg=0 -s3.localSocket="$scratch/weed/s3" \
        -master.port=$((port + 2)) -master.port.grpc=$((port + 3)) \
        -volume.port=$((port + 4)) -volume.port.grpc=$((port + 5)) \
        -filer.port=$((port + 6)) -filer.port.grpc=$((port + 7)) -filer.localSocket="$scratch/weed/filer"
    bucket=http://$host:$port/artifacts
    eventually has_bucket
    eventually http -X PUT -H 'Content-Type: text/plain' -d ready "$bucket/probe"
}

has_bucket() { http --head "$bucket" || http -X PUT "$bucket"; }

stores_config() {
    cat <<END
[registry.postgres]
url = "$database"
[registry.objects]
url = "s3://artifacts/mesh"
[registry.objects.options]
endpoint = "${bucket%/*}"
allow_http = "true"
region = "us-east-1"
access_key_id = "compat"
secret_access_key = "compat"
skip_signature = "true"
END
}

# Serves the directory `www` as an upstream for mirrors. Sets `tree`, its URL.
start_rsync() {
    mkdir -p www
    printf '%s\n' 'use chroot = no' 'munge symlinks = no' 'log file = /dev/stderr' '[www]' "path = $scratch/www" >rsyncd.conf
    start rsync rsync --daemon --no-detach --address "$host" --port 7873 --config rsyncd.conf </dev/null
    tree=rsync://$host:7873/www
    eventually rsync "$tree/"
}

# === nodes ===

core_url() { echo "http://$host:70${1}0"; }

# core_config NUMBER
core_config() {
    cat <<END
mesh = "compat"
data = "core-$1"
listen = "$host:70${1}0"
mesh_listen = "$host:70${1}1"
cluster.listen = "$host:70${1}2"
access.mode = "open"
END
}

# start_core PROGRAM NUMBER
start_core() {
    start "core-$2" "$1" core --config "core-$2.toml" --join-file "core-$2.token"
    eventually http "$(core_url "$2")/readyz"
}

# start_plugin PROGRAM PLUGIN NUMBER. Only its first start has a token.
start_plugin() {
    local name=$2-$3 address
    address=$host:$((next_port++))
    [ -d "$name" ] || "$1" token create --plugin "$2" --media-types 'application/vnd.*' >"$name.token" 2>/dev/null
    start "$name" env GOSSAMER_LISTEN="$address" GOSSAMER_BIND="$address" GOSSAMER_EGRESS_ALLOW="$host" \
        "$1" plugin run "$2" --data "$name" --join-file "$name.token"
    eventually holds "$GOSSAMER_ADDRESS/api/v1/plugins" \
        "any(.plugins[].instances[]; .service == \"$address\" and .state == \"admitted\")"
    rm -f "$name.token"
}
next_port=7100
GOSSAMER_ADDRESS=$(core_url 1)
export GOSSAMER_ADDRESS

# === artifacts ===

# push_blob URL MEDIA_TYPE TEXT, where the URL is that of a repository. Prints the descriptor.
push_blob() {
    local digest
    digest=sha256:$(printf %s "$3" | sha256)
    http -H 'Content-Type: application/octet-stream' --data-binary "$3" "$1/blobs/uploads/?digest=$digest" >&2 &&
        echo "{\"mediaType\":\"$2\",\"digest\":\"$digest\",\"size\":${#3}}"
}

manifest_type=application/vnd.oci.image.manifest.v1+json

# push_image URL TAG TEXT [MORE_JSON]
push_image() {
    local blob
    blob=$(push_blob "$1" application/vnd.compat "$3") &&
        http -X PUT -H "Content-Type: $manifest_type" "$1/manifests/$2" \
            -d "{\"schemaVersion\":2,\"mediaType\":\"$manifest_type\",\"config\":$blob,\"layers\":[$blob]${4:-}}"
}

# make_rpm NAME: writes noarch/NAME-1-1.noarch.rpm in the scratch directory.
make_rpm() {
    printf '%s\n' "Name: $1" 'Version: 1' 'Release: 1' 'Summary: sample' 'License: MIT' 'BuildArch: noarch' \
        %description %files >"$scratch/sample.spec"
    rpmbuild --quiet -bb -D "_topdir $scratch/rpm" -D "_dbpath $scratch/rpm/db" -D "_rpmdir $scratch" \
        -D '_buildhost compat' "$scratch/sample.spec"
}

# push_wheel URL VERSION
push_wheel() {
    local info=sample-$2.dist-info wheel=$scratch/wheels/sample-$2-py3-none-any.whl
    mkdir -p "$scratch/wheels/$info"
    (
        cd "$scratch/wheels"
        printf '%s\n' 'Metadata-Version: 2.1' 'Name: sample' "Version: $2" 'Requires-Python: >=3.9' >"$info/METADATA"
        printf '%s\n' 'Wheel-Version: 1.0' 'Root-Is-Purelib: true' 'Tag: py3-none-any' >"$info/WHEEL"
        printf '%s,,\n' "$info/"{METADATA,WHEEL,RECORD} >"$info/RECORD"
        zip -qX "$wheel" "$info"/*
    )
    http -F :action=file_upload -F name=sample -F "version=$2" -F "content=@$wheel" "$1/"
}

# make_project NAME: writes a project whose job `check` prints the tag of each push to team/watched.
make_project() {
    mkdir -p "$scratch/$1/check"
    echo "project: { name: $1 }" >"$scratch/$1/optimus.yaml"
    cat >"$scratch/$1/optimus-plugin-echo.yaml" <<'END'
{ name: echo, plugintype: task, manifest: { command: [sh, -c, 'echo "$TEXT$GOSSAMER_TAG"; [ "$TEXT" != fail ]'] } }
END
    cat >"$scratch/$1/check/job.yaml" <<'END'
version: 1
name: check
owner: compat@example.org
on: { repositories: [team/watched] }
task: { name: echo, config: { TEXT: "checked " } }
END
}
