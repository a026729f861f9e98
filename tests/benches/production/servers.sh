# shellcheck shell=bash
# The servers of `run`: two private cores with TLS, their plugins and sidecars, and nginx.

# shellcheck source=tests/compat/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../compat/lib.sh"

declare -A programs=() ports=([released]=7100 [current]=7200 [nginx]=7300)
backend=$host:7400
credentials=reader:$(head -c 12 /dev/urandom | sha256)
export SSL_CERT_FILE=tls.pem CURL_CA_BUNDLE=tls.pem

url() { echo "https://$host:${ports[$1]}"; }
as_user() { http --config <(echo "user = $credentials") "$@"; }
as_administrator() { GOSSAMER_ADDRESS=$(url "$1") GOSSAMER_TOKEN_FILE=$1/core/admin.token "${programs[$1]}" "${@:2}"; }

# optimised_program REVISION [PROGRAM]: prints the path of the program, which is built unless it is named.
optimised_program() {
    local source=$target/production-$1
    if [ -z "$2" ]; then
        mkdir -p "$source"
        git -C "$repository" archive "$1" | tar -xC "$source"
        cargo build --release --locked --manifest-path "$source/Cargo.toml" --target-dir "$source/target" >&2
    fi
    realpath -e "${2:-$source/target/release/gossamer}"
}

make_credentials() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.pem -subj /CN=bench \
        -addext "subjectAltName=IP:$host" -addext basicConstraints=CA:FALSE 2>/dev/null
    AUTHORIZATION="Basic $(printf %s "$credentials" | base64 -w0)"
    export AUTHORIZATION
}

# start_private_core NAME [WRAPPER]
start_private_core() {
    local port=${ports[$1]}
    cat >"$1.toml" <<END
mesh = "bench"
data = "$scratch/$1/core"
listen = "$host:$port"
mesh_listen = "$host:$((port + 1))"
cluster.listen = "$host:$((port + 2))"
tls = { certificate = "$scratch/tls.pem", key = "$scratch/tls.key" }
END
    # The first releases have users and rules only in files.
    if [ "$1" = released ]; then
        [ -e accounts ] ||
            "${programs[$1]}" user add "${credentials%:*}" --accounts accounts --password-file - <<<"${credentials#*:}" >/dev/null
        printf '%s\n' '[access]' "accounts = '$scratch/accounts'" \
            'rules = [{ principals = ["authenticated"], repositories = ["**"], actions = ["*"] }]' >>"$1.toml"
    fi
    local is_new=true
    [ ! -e "$1/core" ] || is_new=false
    start "$1-core" "${@:2}" "${programs[$1]}" core --config "$1.toml"
    eventually http "$(url "$1")/readyz"
    if [ "$1" = current ] && $is_new; then
        as_administrator "$1" user create "${credentials%:*}" --password-file - <<<"${credentials#*:}" >/dev/null
        as_administrator "$1" rule set all --principals authenticated --repositories '**' --rights '*' >/dev/null
    fi
}

# join NAME PLUGIN COMMAND...: starts a node that has no data yet.
join() {
    rm -rf "${scratch:?}/$1/$2"
    as_administrator "$1" token create --plugin "$2" --media-types 'application/vnd.*' >"$1-$2.token" 2>/dev/null
    start "$1-$2" env GOSSAMER_LISTEN="$host:0" GOSSAMER_BIND="$host:0" \
        "${@:3}" --data "$1/$2" --join-file "$1-$2.token"
}

# start_static NAME [WRAPPER]
start_static() {
    join "$1" static "${@:2}" "${programs[$1]}" plugin run static
    eventually as_user "$(url "$1")/artifacts/static/"
}

# start_sidecar NAME PLUGIN [RULE]
start_sidecar() {
    jq -n --arg name "$2" '{$name, command: ["true"], mesh: {version: "1.0.0", policy: "\($name).rego"}}' >"$2.json"
    cat >"$2.rego" <<'END'
package router

import rego.v1

default output := {"repository": "", "redirect_url": "", "found": false}

output := {"repository": repository, "redirect_url": "", "found": true} if {
	[_, repository] := regex.find_all_string_submatch_n(`^/(artifacts/[a-z]+/[a-z0-9]+)/.+$`, input.path, 1)[0]
}
END
    echo "${3:-}" >>"$2.rego"
    join "$1" "$2" "${programs[$1]}" sidecar --manifest "$2.json" --address "$backend"
    eventually as_user "$(url "$1")/artifacts/$2/r/0"
}

# serve_with_nginx NAME WORKERS SERVER_DIRECTIVES
serve_with_nginx() {
    cat >"$1.conf" <<END
daemon off; pid $1.pid; error_log stderr; worker_processes $2;
events {}
http {
    access_log off; keepalive_requests 1000000;
    client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
    upstream backend { server $backend; keepalive 64; keepalive_requests 1000000; }
    server { $3 }
}
END
    # Workers would outlive a master that is killed. This way the shell is killed, and the master told to stop.
    start "$1" sh -c "setpriv --pdeathsig TERM nginx -p '$scratch' -c $1.conf & wait"
}

# One serves the files below `www` and is a proxy for the other, which is the sidecars' program too.
start_nginx() {
    serve_with_nginx backend 1 "listen $backend; return 200 $(printf %01024d 0);"
    serve_with_nginx nginx auto "listen $host:${ports[nginx]} ssl; ssl_protocols TLSv1.3;
        ssl_certificate tls.pem; ssl_certificate_key tls.key; root www; dav_methods PUT; client_max_body_size 0;
        location ~ ^/artifacts/(notes|routed)/ { proxy_pass http://backend; proxy_http_version 1.1; proxy_set_header Connection ''; }"
    eventually http "$(url nginx)/artifacts/notes/r/0"
}
